//! One program for all integration tests: a program for each file would take minutes to link.

mod accounts;
mod bounds;
mod certificate;
mod command;
mod connections;
mod full_disk;
mod harness;
mod hostile;
mod jobs;
mod keys;
mod load;
mod operators;
mod overlay;
mod postgres;
mod private;
mod released;
mod reports;
mod restart;
mod results;
mod retention;
mod sessions;
mod standby;
mod storage;
mod submissions;
mod takeover;
mod upkeep;
