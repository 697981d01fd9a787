//! One program for all integration tests: a program for each file would take minutes to link.

mod changes;
mod command;
mod confinement;
mod daemon;
mod fake;
mod full_disk;
mod limits;
mod machine;
mod moves;
mod native;
mod perimeter;
mod rates;
mod slow_link;
