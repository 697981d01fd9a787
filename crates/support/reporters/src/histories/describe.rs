//! Describes the operations of a history that contradict each other.

use splay_history::{History, Level, Model, Operation, OperationKind, Outcome, Violation, show, show_key};

/// Greatest number of operations in a list.
pub(super) const MAX_OPERATIONS: usize = 12;

/// The same for the operations of a named anomaly, which its reasons refer to.
pub(super) const MAX_LABELLED: usize = 50;

/// Greatest length of a value in a message.
const SHOWN_CHARACTERS: usize = 100;

/// `format` gives an operation's line, which should include [`call_and_result`].
pub fn describe_violation(
    history: &History,
    level: Level,
    why: &Violation,
    format: impl Fn(&Operation) -> String,
) -> String {
    let (model, total) = (history.model(), history.operations().count());
    let anomaly = why.anomaly.map_or(String::new(), |anomaly| format!(": {anomaly}"));
    let is_transactional = matches!(model, Model::Append | Model::Registers);
    let mut explanation = if level != Level::Linearizable {
        format!("the history breaks the level `{}`{anomaly}", level.name())
    } else if is_transactional {
        format!("no serial order explains the {total} transactions{anomaly}")
    } else {
        let part =
            why.part.as_ref().map_or(String::new(), |part| format!(" of {}", shortened(&show_key(part))));
        format!("the {}{part} is not linearizable ({total} operations)", model.name())
    };
    let mut list = |title: &str, operations: &[Operation], has_labels: bool| {
        if !operations.is_empty() {
            explanation.push_str(title);
            for (operation, number) in operations.iter().zip(1..) {
                let label = if has_labels { format!("T{number}: ") } else { String::new() };
                explanation.push_str(&format!("\n    {label}{}", format(operation)));
            }
        }
    };
    if lists_contradiction(why) {
        let (listed, others) = why.contradiction.split_at(why.contradiction.len().min(MAX_LABELLED));
        list("\n  no order explains these:", listed, has_labels(model, why));
        if !others.is_empty() {
            explanation.push_str(&format!("\n    and {} more", others.len()));
        }
        explanation
            .extend(why.reasons.iter().take(MAX_LABELLED).map(|reason| format!("\n  because {reason}")));
        if let Some(caveat) = why.caveat {
            explanation.push_str(&format!("\n  note: {caveat}"));
        }
        return explanation;
    }
    let last = &why.explained[why.explained.len().saturating_sub(MAX_OPERATIONS)..];
    list("\n  the last that can be explained:", last, false);
    list("\n  none of these fits:", &why.unexplained[..why.unexplained.len().min(MAX_OPERATIONS)], false);
    explanation
}

/// Whether the message lists the contradicting operations. If they are too many, it says where the search got stuck.
pub(super) fn lists_contradiction(why: &Violation) -> bool {
    why.contradiction.len() <= MAX_OPERATIONS || why.anomaly.is_some()
}

/// Whether that list calls its operations `T1`, `T2` and so on.
pub(super) fn has_labels(model: Model, why: &Violation) -> bool {
    matches!(model, Model::Append | Model::Registers) || why.anomaly.is_some()
}

/// Formats an operation: `put(x, 1) -> ok`.
pub fn call_and_result(operation: &Operation) -> String {
    let mut arguments: Vec<String> = operation.arguments.iter().map(|value| shown(value)).collect();
    if let Some(key) = operation.key() {
        arguments[0] = shortened(&show_key(key));
    }
    let result = match &operation.outcome {
        Outcome::Ok(results) if results.is_empty() && operation.kind == OperationKind::Dequeue => {
            "nil".to_owned()
        }
        Outcome::Ok(results) if results.is_empty() => "ok".to_owned(),
        Outcome::Ok(results) => results.iter().map(|value| shown(value)).collect::<Vec<_>>().join(", "),
        Outcome::Unknown => "unknown".to_owned(),
        Outcome::Failed => "failed".to_owned(),
    };
    format!("{}({}) -> {result}", operation.kind.name(), arguments.join(", "))
}

fn shown(value: &[u8]) -> String {
    shortened(&show(value))
}

fn shortened(text: &str) -> String {
    let offset = |characters| text.char_indices().nth(characters).map_or(0, |(at, _)| at);
    match text.chars().count().checked_sub(SHOWN_CHARACTERS) {
        None | Some(0) => text.to_owned(),
        // It's the end of a list that says which appends a read has seen.
        Some(excess) if text.starts_with('{') => {
            let head = SHOWN_CHARACTERS / 4;
            format!("{}...{}", &text[..offset(head)], &text[offset(head + excess)..])
        }
        Some(_) => format!("{}...", &text[..offset(SHOWN_CHARACTERS)]),
    }
}
