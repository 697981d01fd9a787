//! One program for all integration tests: a program for each file would take minutes to link.

mod check;
mod checks;
mod combined_features;
mod experiment;
mod guide;
mod help;
mod hunt;
mod inputs;
mod internet;
mod layers;
mod libraries;
mod lua;
mod offline;
mod payloads;
mod portable;
mod processor;
mod project;
mod released;
mod repository;
mod run;
mod safety;
mod same_results;
mod saturation;
mod scale;
mod services;
mod setup;
mod sim;
mod support;
mod testbed;

use splay_lualib as _;
