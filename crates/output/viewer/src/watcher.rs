//! Watches the instances of a simulation for its page and for the notes of its recording.
//!
//! The functions of `view` must not wait. They run in a copy of the process, so a run has the same recording
//! with and without the viewer. The copy changes no file. It reads files from the program's position, and
//! does not see bytes that are still in a buffer. Its writes to open files are dropped, and its pipes are
//! empty. It cannot create, rename or remove a file. Where the kernel has seccomp, it cannot start a program
//! either.
//!
//! A snapshot takes a millisecond or two, so their number is limited. With 100, 1,000 and 100,000 instances,
//! the first 3,000, 300 and 3 miss no state. Later ones have intervals of 0.17 %, 1.7 % and 5 % of the
//! elapsed time. If at least 2 % of the nodes start or stop at once, two further snapshots enclose that
//! instant, up to 20 times.
//!
//! The notes of a recording without `--page` have at most a sixth of these snapshots. An instance that ends
//! between two snapshots keeps its last `view`, but the values that it exposed at the earlier snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use splay_model::view::View;
use splay_report::status::print_status;
use splay_runtime::vm::Instance;
use splay_runtime::worker::{LookPlan, StateWatcher};
use splay_simulator::Simulation;
use splay_simulator::network::SharedRecorder;

use super::ViewerRecorder;
use super::states::{State, difference, plain_json, state_of};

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

/// The instances begin within this time, a few in each microsecond. A page has their first states from 0 on.
const STARTUP: Duration = Duration::from_millis(50);

/// Everything that an instance shows at one time.
#[derive(Default, Serialize, Deserialize)]
pub struct Shown {
    state: State,
    /// The fields of its view that place it on a ring.
    pub place: Option<View>,
    /// Kinds of its links, which are fields of the state.
    pub links: BTreeSet<String>,
    pub words: Option<Json>,
}

struct Watcher {
    page: Option<ViewerRecorder>,
    recorder: SharedRecorder,
    /// By position.
    last: BTreeMap<u32, State>,
    has_words: bool,
}

/// The snapshots of a simulation, with a page or without one.
pub fn look_plan(simulation: &Simulation, has_page: bool) -> LookPlan {
    let exact = EXACT_SNAPSHOTS * CHEAP_INSTANCES / simulation.instances().max(CHEAP_INSTANCES);
    if has_page {
        LookPlan { exact, divisor: (exact / SPACING).max(MIN_PAGE_DIVISOR) }
    } else {
        LookPlan { exact: exact / RECORDING_DIVISOR, divisor: exact / RECORDING_DIVISOR / SPACING }
    }
}

/// Follows the states and the causes of messages. Called before the instances start.
pub fn watch(simulation: &mut Simulation, page: Option<&ViewerRecorder>) {
    let plan = look_plan(simulation, page.is_some());
    let watcher = Watcher {
        page: page.cloned(),
        recorder: simulation.recorder(),
        last: BTreeMap::new(),
        has_words: false,
    };
    simulation.follow_steps();
    simulation.worker().watch_states(Box::new(watcher), None, plan);
}

impl StateWatcher for Watcher {
    fn read(&mut self, instance: &Instance) -> Vec<u8> {
        let (view, exposed) = (instance.view(), instance.exposed_state());
        let words = if self.has_words { None } else { instance.view_words().map(|words| plain_json(&words)) };
        if view.is_none() && exposed.is_none() && words.is_none() {
            return Vec::new();
        }
        self.has_words |= words.is_some();
        let state = state_of(view.as_ref(), exposed.as_deref());
        let View { id, size, bits, links, .. } = view.unwrap_or_default();
        let links =
            links.into_iter().flatten().map(|link| link.kind.unwrap_or_else(|| "links".to_owned())).collect();
        let place = id.is_some().then(|| View { id, size, bits, ..View::default() });
        serde_json::to_vec(&Shown { state, place, links, words }).expect("plain data always has a JSON form")
    }

    fn receive(&mut self, at: Duration, number: u32, state: &[u8]) {
        let mut shown: Shown = serde_json::from_slice(state).unwrap_or_default();
        self.has_words |= shown.words.is_some();
        let is_initial = at < STARTUP && !self.last.contains_key(&number);
        let last = self.last.entry(number).or_default();
        let change = difference(last, &shown.state);
        *last = std::mem::take(&mut shown.state);
        if !change.is_empty() {
            let text = serde_json::to_vec(&change).expect("plain data always has a JSON form");
            self.recorder.borrow_mut().note_state(at.as_nanos() as u64, number, &text);
        }
        if let Some(page) = &self.page {
            page.add_state(if is_initial { Duration::ZERO } else { at }, number, shown, change);
        }
    }

    fn end_look(&mut self, at: Duration, is_complete: bool) {
        self.page.iter().for_each(|page| page.end_look(at, is_complete));
    }

    fn fail(&mut self, error: io::Error) {
        print_status(&format!("later states are missing: `view` or `check.expose` cannot be read: {error}"));
    }
}
