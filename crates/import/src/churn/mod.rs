//! Measurements of the uptime of real machines.

pub mod availability;
mod columns;
mod fields;
mod observation;
mod times;

#[cfg(test)]
mod measurement_tests;
