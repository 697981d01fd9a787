//! The timelines of a run's violated histories, for its page.

use serde_json::{Value as Json, json};
use splay_reporters::check_results::Violation;
use splay_reporters::histories::{DrawnOperation, Moment};

/// A program can have a history for each node. The event summary lists the violations of the others.
const MAX_HISTORIES: usize = 3;

/// See `HistoryData` in `data.js`.
pub fn timelines(violations: &[Violation]) -> Vec<Json> {
    let moment = |Moment { at, order }: Moment| json!({ "at": at.as_micros() as u64, "order": order });
    let operation = |operation: &DrawnOperation| {
        json!({
            "node": operation.instance,
            "text": operation.text,
            "called": moment(operation.called),
            "answered": operation.answered.map(moment),
            "isConflicting": operation.is_conflicting,
        })
    };
    let history = |violation: &Violation| {
        let timeline = violation.timeline.as_ref()?;
        let operations: Vec<Json> = timeline.operations.iter().map(operation).collect();
        Some(json!({ "name": violation.name, "total": timeline.total, "operations": operations }))
    };
    violations.iter().filter_map(history).take(MAX_HISTORIES).collect()
}
