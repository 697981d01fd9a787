//! One program for all integration tests: a program for each file would take minutes to link.

mod drain;
mod evaluating;
mod host;
mod hosting;
mod lualib;
mod protocols;
mod sandbox;
mod servers;
mod shares;
mod side_by_side;
mod views;

use splay_lualib as _;
