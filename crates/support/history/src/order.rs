//! Decides the operations on one part of an object: by patterns, or else with a search.

use crate::contradiction::smallest;
use crate::patterns::{Finding, patterns};
use crate::search::{DeadEnd, OutOfBudget, Search};
use crate::{Model, Operation, Violation};

/// Looks for an order that explains the operations. Takes the steps of the search from `left`. Returns `None` if there is
/// one.
pub(crate) fn find_order(
    model: Model,
    operations: &[&Operation],
    left: &mut u64,
) -> Result<Option<Violation>, OutOfBudget> {
    let owned = |list: Vec<&Operation>| list.into_iter().cloned().collect::<Vec<Operation>>();
    match patterns(model, operations) {
        Finding::Fine => return Ok(None),
        Finding::Violated(wrong) => {
            let contradiction = match model {
                Model::Register | Model::Map => owned(smallest(model, &wrong)),
                _ => owned(wrong),
            };
            return Ok(Some(Violation {
                unexplained: contradiction.clone(),
                contradiction,
                ..Violation::default()
            }));
        }
        Finding::Unknown => {}
    }
    let found = Search::new(model, operations.to_vec()).run(left)?;
    Ok(found.map(|DeadEnd { explained, unexplained }| {
        let contradiction = owned(smallest(model, operations));
        Violation { explained, unexplained, contradiction, ..Violation::default() }
    }))
}
