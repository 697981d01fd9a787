//! Compares a repeated run with its row and its samples in the archive.

use std::collections::BTreeSet;

use super::archived::Archived;
use super::are_same;
use crate::metrics::parts;
use crate::metrics::row::RunRecord;
use crate::run::loaded::Loaded;
use crate::store::Store;

impl Archived {
    /// The first thing in which a repeated run differs from the run `id`. `parts` has the archive's samples.
    pub fn difference(
        &self,
        id: &str,
        now: Option<&RunRecord>,
        loaded: &Loaded,
        parts: &Store,
    ) -> Option<String> {
        let Some(now) = now else { return Some("the run has no result now".to_owned()) };
        let status = now.status.to_string();
        for (column, value, what) in [
            ("recording", now.recording.as_deref(), "a different recording"),
            ("results", now.results.as_deref(), "different samples or random numbers"),
            ("status", Some(&status[..]), &format!("it exits with status {status}")[..]),
            ("program", Some(&now.program[..]), "it loads different Lua files"),
        ] {
            if self.cell(id, column).unwrap_or_default() != value.unwrap_or_default() {
                return Some(what.to_owned());
            }
        }
        let then = self.figures(id);
        let names: BTreeSet<&str> =
            then.keys().copied().chain(now.figures.keys().map(String::as_str)).collect();
        for name in names {
            let (then, now) = (then.get(name).copied(), now.figures.get(name).copied());
            if !are_same(then, now) {
                let text = |value: Option<f64>| value.map_or("none".to_owned(), |value| value.to_string());
                return Some(format!("`{name}` is {} instead of {}", text(now), text(then)));
            }
        }
        let (then, now) = (parts.run(id), loaded.store.run(&now.id));
        // A CDF over nodes divides by the number of instances in this table, and the metrics of a site add up its rows.
        let instances = [&then, &now].map(|folder| parts::instances(folder));
        if !matches!(instances, [Ok(then), Ok(now)] if then == now) {
            return Some(format!("different rows in {}.gz", parts::INSTANCES));
        }
        let differs = |name: &&str| {
            let rows = [&then, &now].map(|folder| parts::repeated_rows(folder, name));
            !matches!(rows, [Ok(then), Ok(now)] if then == now)
        };
        parts::REPEATED.into_iter().find(differs).map(|name| format!("different rows in {name}.gz"))
    }
}
