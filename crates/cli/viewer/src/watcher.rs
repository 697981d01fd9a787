//! Watches the instances of a simulation for its page and for the notes of its recording.
//!
//! The functions of `view` must not wait. They run in a copy of the process, so a run has the same recording
//! with and without the viewer. The copy changes no file. It reads files from the program's position, and
//! does not see bytes that are still in a buffer. Its writes to open files are dropped, and its pipes are
//! empty. It cannot create, rename or remove a file. Where the kernel has seccomp, it cannot start a program
//! either.
//!
//! A snapshot takes a millisecond or two, so their number is limited. With 100 and 1,000 instances,
//! the first 3,000 and 300 miss no state. Later ones have intervals of 0.17 % and 1.7 % of the
//! elapsed time. If at least 2 % of the nodes start or stop at once, two further snapshots enclose that
//! instant, up to 20 times.
//!
//! Two kinds of runs would spend most of their time on snapshots, so they get fewer. A snapshot of large exposed tables counts
//! as several. And with thousands of instances, each has to run a number of times between two snapshots.
//!
//! The notes of a recording without `--page` have at most a sixth of these snapshots. An instance that ends
//! between two snapshots keeps its last `view`, but the values that it exposed at the earlier snapshot.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use splay_model::view::View;
use splay_report::status::print_status;
use splay_runtime::vm::Instance;
use splay_runtime::worker::{LookPlan, Reading, StateWatcher};
use splay_simulator::Simulation;
use splay_simulator::network::SharedRecorder;

use super::ViewerRecorder;
use super::states::{State, difference, node_fields, plain_json, state_of};

/// Snapshots of a trace viewer that miss no state. Each forks the process, which takes about a millisecond ...
const EXACT_SNAPSHOTS: u32 = 3_000;

/// ... up to this number of instances. Larger runs have fewer snapshots.
const CHEAP_INSTANCES: u32 = 100;

/// A recording without a page has fewer, by this factor.
const RECORDING_DIVISOR: u32 = 6;

/// Later snapshots are apart by this number of times the elapsed time, divided by the number of exact ones.
const SPACING: u32 = 5;

/// The counts of a page are apart by at most the elapsed time, divided by this number.
const MIN_PAGE_DIVISOR: u32 = 20;

/// Reading this much exposed data costs about as much as the rest of a snapshot.
const BYTES_PER_SNAPSHOT: usize = 1_000;

/// Above this number of instances, snapshots are apart by up to `RUNS_PER_READING` runs of each instance. Reading a state
/// costs about as much as that.
const MANY_INSTANCES: u32 = 2_500;
const RUNS_PER_READING: u64 = 25;

/// A snapshot that takes longer ends the watch.
const MAX_SECONDS: u32 = 30;

/// The instances begin within this time, a few in each microsecond. A page has their first states from 0 on.
const STARTUP: Duration = Duration::from_millis(50);

/// What an instance shows at one time. Most instances show the same as before, so only the change leaves the copy.
#[derive(Default, Serialize, Deserialize)]
pub struct Shown {
    pub change: State,
    /// The fields of its view that place it on a ring.
    pub place: Option<View>,
    /// Kinds of its links, which are fields of the state.
    pub links: BTreeSet<String>,
    /// The other fields that name nodes.
    pub node_fields: BTreeSet<String>,
    pub words: Option<Json>,
}

struct Last {
    state: State,
    place: Option<View>,
}

struct Watcher {
    page: Option<ViewerRecorder>,
    recorder: SharedRecorder,
    /// By position.
    last: Vec<Option<Last>>,
    has_words: bool,
}

/// The snapshots of this number of instances, with a page or without one.
pub fn look_plan(instances: u32, has_page: bool) -> LookPlan {
    let mut exact = EXACT_SNAPSHOTS * CHEAP_INSTANCES / instances.max(CHEAP_INSTANCES);
    let mut divisor = (exact / SPACING).max(MIN_PAGE_DIVISOR);
    let mut runs_apart = 0;
    if instances > MANY_INSTANCES {
        exact = 1;
        runs_apart = RUNS_PER_READING * u64::from(instances);
    }
    if !has_page {
        exact /= RECORDING_DIVISOR;
        divisor = exact / SPACING;
    }
    LookPlan { exact, divisor, bytes_per_look: BYTES_PER_SNAPSHOT, runs_apart, seconds: MAX_SECONDS }
}

/// Follows the states and the causes of messages. Called before the instances start.
pub fn watch(simulation: &mut Simulation, page: Option<&ViewerRecorder>) {
    let plan = look_plan(simulation.instances(), page.is_some());
    let watcher =
        Watcher { page: page.cloned(), recorder: simulation.recorder(), last: Vec::new(), has_words: false };
    if let Some(page) = page {
        simulation.recorder().borrow_mut().set_message_log(page.message_log());
    }
    simulation.follow_steps();
    simulation.worker().watch_states(Box::new(watcher), None, plan);
}

impl StateWatcher for Watcher {
    fn read(&mut self, number: u32, instance: &Instance) -> Reading {
        let (view, exposed) = (instance.view(), instance.exposed_state());
        let words = if self.has_words { None } else { instance.view_words().map(|words| plain_json(&words)) };
        let last = self.last.get(number as usize).and_then(Option::as_ref);
        let had_state = last.is_some_and(|last| !last.state.is_empty());
        if view.is_none() && exposed.is_none() && words.is_none() && !had_state {
            return Reading::default();
        }
        self.has_words |= words.is_some();
        let source_bytes = exposed.as_ref().map_or(0, Vec::len);
        let mut change = state_of(view.as_ref(), exposed.as_deref());
        change.retain(|_, value| !value.is_null());
        if let Some(last) = last {
            change = difference(&last.state, &change);
        }
        let view = view.unwrap_or_default();
        let place = view.id.clone().map(|id| View {
            id: Some(id),
            size: view.size,
            bits: view.bits,
            ..View::default()
        });
        let place = place.filter(|place| last.is_none_or(|last| last.place.as_ref() != Some(place)));
        if had_state && change.is_empty() && place.is_none() && words.is_none() {
            return Reading { state: Vec::new(), source_bytes };
        }
        let node_fields = node_fields(&view).cloned().collect();
        let links =
            view.links.into_iter().flatten().map(|link| link.kind.unwrap_or_else(|| "links".to_owned()));
        let shown = Shown { change, place, links: links.collect(), node_fields, words };
        Reading {
            state: serde_json::to_vec(&shown).expect("plain data always has a JSON form"),
            source_bytes,
        }
    }

    fn receive(&mut self, at: Duration, number: u32, state: &[u8]) {
        let index = number as usize;
        if self.last.len() <= index {
            self.last.resize_with(index + 1, || None);
        }
        let is_initial = at < STARTUP && self.last[index].is_none();
        let last = self.last[index].get_or_insert_with(|| Last { state: State::new(), place: None });
        if state.is_empty() {
            return;
        }
        let shown: Shown = match serde_json::from_slice(state) {
            Ok(shown) => shown,
            Err(error) => return print_status(&format!("a state of instance {number} is missing: {error}")),
        };
        self.has_words |= shown.words.is_some();
        last.state.extend(shown.change.clone());
        last.state.retain(|_, value| !value.is_null());
        if shown.place.is_some() {
            last.place.clone_from(&shown.place);
        }
        if !shown.change.is_empty() {
            let text = serde_json::to_vec(&shown.change).expect("plain data always has a JSON form");
            self.recorder.borrow_mut().note_state(at.as_nanos() as u64, number, &text);
        }
        if let Some(page) = &self.page {
            page.add_state(if is_initial { Duration::ZERO } else { at }, number, shown);
        }
    }

    fn end_look(&mut self, at: Duration, is_complete: bool) {
        self.page.iter().for_each(|page| page.end_look(at, is_complete));
    }

    fn fail(&mut self, error: io::Error) {
        print_status(&format!("later states are missing: `view` or `check.expose` cannot be read: {error}"));
    }
}
