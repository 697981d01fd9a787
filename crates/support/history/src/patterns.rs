//! Decides histories without a search, by the known patterns of violations.

mod queue;
mod register;
mod set;

use crate::{Model, Operation};

/// The facts about operations that need no search.
pub(crate) enum Finding<'a> {
    /// Some order explains them.
    Fine,
    /// These operations contradict each other.
    Violated(Vec<&'a Operation>),
    /// Only a search tells.
    Unknown,
}

pub(crate) fn patterns<'a>(model: Model, operations: &[&'a Operation]) -> Finding<'a> {
    match model {
        Model::Register | Model::Map => register::patterns(operations),
        Model::Set => set::patterns(operations),
        Model::Queue => queue::patterns(operations),
        Model::Append | Model::Registers => Finding::Unknown,
    }
}
