//! Tests the files that users bring, and the commands that read them.

mod churn;
mod encodings;
mod limits;
mod topology;
