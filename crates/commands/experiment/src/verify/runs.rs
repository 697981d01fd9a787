//! Compares a repeated run with its row and its samples in the archive.

use std::collections::BTreeSet;
use std::path::PathBuf;

use splay_engines::sim::release::has_earlier_links;
use splay_reporters::counted::WIRE_BYTES;
use splay_reporters::summary::Summary;
use splay_reporters::traffic;

use super::archived::Archived;
use super::{Cause, are_same};
use crate::drops::is_drops;
use crate::loaded::Loaded;
use crate::metrics::{self, OF_ENGINE};
use crate::parts::{self, Instance};
use crate::row::RunRecord;
use crate::store::Store;
use crate::traffic::split_group;
use crate::{faults, sessions};

impl Archived {
    /// The first thing in which a repeated run differs from the run `id`, and why. `parts` has the archive's samples.
    pub fn difference(
        &self,
        id: &str,
        now: Option<&RunRecord>,
        loaded: &Loaded,
        parts: &Store,
    ) -> Option<(String, Cause)> {
        let build = self.details(id).map(|run| &run.build);
        let of_release = Cause::OtherRelease(self.release(id).to_owned());
        // Only the build that made a run is bound to repeat it.
        let cause = if build == Some(&loaded.store.build.id) { Cause::Altered } else { of_release.clone() };
        let Some(now) = now else { return Some(("the run has no result now".to_owned(), cause)) };
        if let Some(what) = self.other_execution(id, now) {
            return Some((what, cause));
        }
        if build.is_some() && self.cell(id, "program") != Some(&now.program) {
            // The checksums show whether the files themselves are intact. Another release may choose other ones among them.
            return Some(("it loads different Lua files".to_owned(), cause));
        }
        // The run is the same, so its numbers are too, unless their definitions have been corrected.
        let what = self.other_numbers(id, now, loaded, parts)?;
        // The user's metrics may be computed from a count of writes.
        let [before, after] =
            [self.figures(loaded, id).get("engine.messages"), now.figures.get("engine.messages")]
                .map(|count| count.copied());
        let is_corrected =
            self.has_earlier_model(id) || !self.has_present_counts(id) && !are_same(before, after);
        Some((what, if is_corrected { of_release } else { Cause::Altered }))
    }

    fn other_execution(&self, id: &str, now: &RunRecord) -> Option<String> {
        for (column, value) in [("recording", &now.recording), ("results", &now.results)] {
            // Runs of release 0.1.0 have no hash of their results, whichever release has packed them.
            let is_unknown =
                |cell: &str| column == "results" && cell.is_empty() && self.has_earlier_model(id);
            let then = self.cell(id, column).filter(|cell| !is_unknown(cell));
            if then.is_some() && then != Some(value.as_deref().unwrap_or_default()) {
                let what = if column == "results" {
                    "different samples or random numbers"
                } else {
                    "a different recording"
                };
                return Some(what.to_owned());
            }
        }
        let has_other_status = self.cell(id, "status").is_some_and(|status| status != now.status.to_string());
        has_other_status.then(|| format!("it exits with status {}", now.status))
    }

    fn other_numbers(&self, id: &str, now: &RunRecord, loaded: &Loaded, parts: &Store) -> Option<String> {
        let then = self.figures(loaded, id);
        let names: BTreeSet<&str> =
            then.keys().copied().chain(now.figures.keys().map(String::as_str)).collect();
        let is_of_kind = |name: &str| name.contains("messages:") || name.contains("bytes:");
        let instances = match Summary::read_if_present(&loaded.store.run(&now.id)) {
            Ok(summary) => summary.map(|summary| f64::from(summary.instances)),
            Err(error) => return Some(error.to_string()),
        };
        let had_nodes_down = now.figures.get("engine.live").copied() != instances;
        let has_drops = !has_earlier_links(self.release(id));
        let is_comparable = |name: &&str| {
            // Releases with the earlier model did not count messages by kind, and those before 0.7.0 counted writes.
            let is_uncounted = self.has_earlier_model(id) && is_of_kind(name)
                || !self.has_present_counts(id)
                    && ["messages", WIRE_BYTES]
                        .contains(&split_group(name.trim_start_matches(metrics::ENGINE)).1)
                || !has_drops && is_drops(name.trim_start_matches(metrics::ENGINE));
            // Earlier definitions have fewer metrics, and give a shared name to that of the engine.
            let is_shared = OF_ENGINE.contains(name) && now.figures.contains_key(&format!("{name}.count"));
            // Release 0.1.0 computed other medians.
            let is_other_median = self.index.is_none() && name.ends_with(".median");
            // Up to 0.3.0, metrics divided by all nodes that ever joined, and a throughput was that of one instance.
            let is_corrected =
                had_nodes_down && metrics::is_for_each_node(name) || name.contains("throughput");
            let is_redefined = is_shared || is_other_median || is_corrected;
            !is_uncounted && (self.has_present_definitions() || (then.contains_key(name) && !is_redefined))
        };
        for name in names.into_iter().filter(is_comparable) {
            let (then, now) = (then.get(name).copied(), now.figures.get(name).copied());
            if !are_same(then, now) {
                let text = |value: Option<f64>| value.map_or("none".to_owned(), |value| value.to_string());
                return Some(format!("`{name}` is {} instead of {}", text(now), text(then)));
            }
        }
        // A CDF over nodes divides by the number of instances in this table, and the metrics of a site add up its rows.
        let instances = |folder: PathBuf| {
            let mut rows = parts::instances(&folder);
            if !self.has_present_counts(id) {
                let earlier = |row: &Instance| Instance {
                    number: row.number,
                    starts: row.starts,
                    group: row.group.clone(),
                    ..Instance::default()
                };
                rows = rows.iter().map(earlier).collect();
            }
            rows
        };
        let counts_nodes =
            self.has_present_counts(id) || loaded.experiment.plots.iter().any(|plot| plot.audience.is_some());
        if counts_nodes && instances(parts.run(id)) != instances(loaded.store.run(&now.id)) {
            return Some(format!("different rows in {}.gz", parts::INSTANCES));
        }
        // Runs of releases up to 0.3.0 have no traffic and no groups, also in a later archive.
        let is_present = !parts::repeated_rows(&parts.run(id), traffic::NAME, &[]).is_empty();
        let mut ignored = vec!["run", "cpu_seconds"];
        ignored.extend((!is_present).then_some("group"));
        ignored.extend((!self.has_present_counts(id)).then_some("messages"));
        // Earlier releases recorded no sites. The column is then missing, or empty if later runs share the archive.
        let has_sites = metrics::samples(&parts.run(id)).iter().any(|sample| sample.site.is_some());
        ignored.extend((!has_sites).then_some("site"));
        // Releases up to 0.7.0 kept no sessions.
        let has_sessions = !parts::repeated_rows(&parts.run(id), sessions::NAME, &[]).is_empty();
        let differs = |name: &&&str| {
            let rows = |folder: PathBuf| parts::repeated_rows(&folder, name, &ignored);
            let is_archived = self.index.is_some()
                && (is_present || **name != traffic::NAME)
                && (has_sessions || **name != sessions::NAME)
                && (has_drops || **name != traffic::DROPS_NAME)
                && (self.has_present_counts(id) || ![traffic::WIRE_NAME, faults::NAME].contains(*name));
            is_archived && rows(parts.run(id)) != rows(loaded.store.run(&now.id))
        };
        parts::REPEATED.iter().find(differs).map(|name| format!("different rows in {name}.gz"))
    }
}
