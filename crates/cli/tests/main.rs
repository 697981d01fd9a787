//! One program for all integration tests: a program for each file would take minutes to link.

mod attach;
mod c_module;
mod check;
mod churn;
mod departures;
mod doc;
mod documents;
mod experiment;
mod explore;
mod faults;
mod figures;
mod files;
mod guide;
mod hunt;
mod lua;
mod messages;
mod network;
mod new;
mod plot;
mod reference;
mod released;
mod released_runs;
mod repl;
mod run;
mod run_messages;
mod sandbox;
mod sharing;
mod sim;
mod steps;
mod support;
mod swarm;
mod test;
mod testbed;
mod testbed_mishaps;
mod testbed_terminal;
mod tls;
mod topology;
mod trace;
mod upkeep;
mod valgrind;
mod watching;

// A module for the command of each service, from `crates/services/*/tests/command`.
include!(concat!(env!("OUT_DIR"), "/service_tests.rs"));
