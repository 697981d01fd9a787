//! Readers of the tables and graphs that other programs write. They return the types of `splay-model`. Pure.

pub mod churn;
pub mod named_columns;
pub mod text;
pub mod topology;
mod words;
