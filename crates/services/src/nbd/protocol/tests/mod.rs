mod client;
mod golden;
mod properties;
