mod faults;
mod sandbox;
