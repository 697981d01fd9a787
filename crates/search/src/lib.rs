//! Searches for bugs in simulations: [`hunt`] with random and targeted faults, [`explore`] with every order of messages.

pub mod explore;
pub mod hunt;
