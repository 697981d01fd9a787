//! The levels below linearizability.

mod bayou;
mod definitions;
mod generated;
mod hermitage;
mod postgres;
mod stores;

use splay_history::{Budget, History, Level, Verdict, check_at};

/// The anomaly that a history has at a level. The check must decide.
fn anomaly(history: &History, level: Level) -> Option<&'static str> {
    match check_at(history, level, Budget::default()) {
        Verdict::Holds => None,
        Verdict::Violated(why) => Some(why.anomaly.unwrap_or_default()),
        Verdict::Undecided => panic!("undecided at {level:?}"),
    }
}
