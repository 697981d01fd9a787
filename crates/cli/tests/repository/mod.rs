//! Tests the scripts that build and check this repository.

mod check_steps;
mod stray_files;
