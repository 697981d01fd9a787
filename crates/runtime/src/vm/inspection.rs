//! Looks into an instance for people: the prompt, views for pictures, profiles, and the flow of data that explains a violation.

pub(super) mod backtrace;
pub(super) mod complete;
pub mod data_flow;
pub(super) mod evaluate;
pub(super) mod file_locals;
pub(super) mod functions;
pub(super) mod inspect;
pub(super) mod layers;
pub(crate) mod links;
pub(crate) mod observation;
pub(crate) mod predicate;
pub mod profiler;
pub(super) mod show;
pub(super) mod view;
mod view_state;
