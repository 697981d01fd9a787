//! Collects the data of a page while the simulation runs: it observes the network, watches the states of the instances,
//! and receives the events of the run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Serialize;
use serde_json::Value as Json;
use splay_model::view::View;
use splay_plot::{InstanceView, Overlay, ring_positions};
use splay_simulator::observer::{Observation, Observer};
use splay_simulator::recording::EntryKind;
use splay_simulator::simulation::{nodes, position};

use super::connections::Connections;
use super::messages::{Columns, Messages};
use super::states::{State, States};
use super::watcher::Shown;
use crate::failure::{Failure, print_status};
use crate::report::event::{Ending, Event, EventKind};
use crate::report::options::{Options, shell_line};
use crate::report::payload::address;
use crate::report::reporter::{Reporter, ReporterError};
use crate::report::run_state::RunState;
use crate::shipped::without_folder;

/// Further lines of output are left out.
const MAX_LINES: usize = 5_000;

/// Everything that a page needs of a run.
#[derive(Default)]
struct Collected {
    messages: Messages,
    connections: Connections,
    /// By position.
    states: BTreeMap<u32, States>,
    /// By position: starts and ends in microseconds.
    alive: BTreeMap<u32, Vec<(u64, Option<u64>)>>,
    /// By position: identifiers on a ring.
    places: BTreeMap<u32, View>,
    /// Kinds of links between instances, which are fields of the states.
    links: BTreeSet<String>,
    events: Vec<Event>,
    lines: usize,
    words: Option<Json>,
    /// The run is being stopped: later ends are not part of the event summary.
    is_stopping: bool,
    violated: Option<u64>,
}

/// Collects the data of a run's page.
#[derive(Clone, Default)]
pub struct ViewerRecorder(Arc<Mutex<Collected>>);

/// What the page says about a run besides its data.
#[derive(Debug, Clone)]
pub struct PageHead<'a> {
    pub options: &'a Options,
    /// Distinguishes the runs of a page with several.
    pub title: Option<&'a str>,
    /// The fault script.
    pub faults: String,
    /// The page can ask `splay replay` about the run.
    pub served: bool,
    /// Words of the file beside the program. Those of its `view` come first.
    pub words: Option<Json>,
}

impl PageHead<'_> {
    pub fn new(options: &Options) -> PageHead<'_> {
        let faults = options.faults.as_ref().and_then(|path| std::fs::read_to_string(path).ok());
        PageHead {
            options,
            title: None,
            faults: faults.unwrap_or_default(),
            served: false,
            words: words_beside(&options.app),
        }
    }
}

/// Reads the words of a page from the file beside a program: `raft/words.json` beside `raft.lua`.
fn words_beside(program: &Path) -> Option<Json> {
    let path = program.with_extension("").join("words.json");
    let text = std::fs::read(&path).ok()?;
    let words = serde_json::from_slice(&text);
    // The page is right without them.
    words
        .inspect_err(|error| {
            print_status(&format!("{}: {error}: the trace viewer ignores it", path.display()))
        })
        .ok()
}

/// Receives the events of the run for its page.
pub struct ViewerEvents(ViewerRecorder);

/// The data of a page: see docs/reference/page.md.
#[derive(Serialize)]
struct PageData<'a> {
    format: u32,
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    title: Option<&'a str>,
    served: bool,
    command: String,
    seed: u64,
    /// Hash of the recording.
    hash: String,
    /// The fault script.
    faults: &'a str,
    nodes: u32,
    /// End of the run in microseconds, as all times.
    end: u64,
    /// The part of the run that the page shows; `None`: all.
    span: Option<(u64, u64)>,
    /// Time of the first violation.
    violated: Option<u64>,
    alive: Vec<Vec<(u64, Option<u64>)>>,
    /// Positions on the ring from 0 to 1; `None`: the overlay is no ring.
    ring: Option<Vec<Option<f64>>>,
    /// Fields of the states that name other instances.
    links: &'a BTreeSet<String>,
    words: Option<&'a Json>,
    events: Vec<&'a Event>,
    messages: Columns,
    connections: &'a Connections,
    states: Vec<Vec<(u64, BTreeMap<String, Json>)>>,
}

impl ViewerRecorder {
    fn lock(&self) -> MutexGuard<'_, Collected> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the observer of the network.
    pub fn observer(&self) -> Observer {
        let page = self.clone();
        Box::new(move |observation| page.lock().observe(observation))
    }

    /// Returns the reporter that receives the events.
    pub fn events(&self) -> ViewerEvents {
        ViewerEvents(self.clone())
    }

    /// Adds what an instance shows from a time on, and the change of its state.
    pub(super) fn add_state(&self, at: Duration, number: u32, shown: Shown, change: State) {
        let mut page = self.lock();
        page.words = page.words.take().or(shown.words);
        page.places.extend(shown.place.map(|place| (number, place)));
        page.links.extend(shown.links);
        page.states.entry(number).or_default().add(at.as_micros() as u64, change);
    }

    /// Returns the data of a run with this hash that ended at this time, as JSON.
    pub fn data(&self, head: &PageHead<'_>, (hash, end): (u128, Duration)) -> String {
        let (collected, options) = (self.lock(), head.options);
        let end = end.as_micros() as u64;
        let span =
            collected.messages.span(collected.violated.is_some()).map(|(from, to)| (from, to.min(end)));
        let shown = span.unwrap_or((0, u64::MAX));
        let positions = 1..=options.instances;
        let of = |states: &States| states.between(shown);
        let data = PageData {
            format: 1,
            name: &options.name,
            title: head.title,
            served: head.served,
            command: shell_line(&options.command_line),
            seed: options.seed,
            hash: format!("{hash:032x}"),
            faults: &head.faults,
            nodes: options.instances,
            end,
            span,
            violated: collected.violated,
            alive: positions.clone().map(|n| collected.alive.get(&n).cloned().unwrap_or_default()).collect(),
            ring: collected.ring(options),
            links: &collected.links,
            words: collected.words.as_ref().or(head.words.as_ref()),
            events: collected.events.iter().collect(),
            messages: collected.messages.columns(collected.violated.is_some()),
            connections: &collected.connections,
            states: positions.map(|n| collected.states.get(&n).map(of).unwrap_or_default()).collect(),
        };
        without_folder(serde_json::to_string(&data).expect("plain data always has a JSON form"))
    }

    /// Writes the page of a run with this hash that ended at this time.
    pub fn write(&self, path: &Path, options: &Options, run: (u128, Duration)) -> Result<(), Failure> {
        super::write_page(path, &options.name, &self.data(&PageHead::new(options), run))
    }
}

impl Collected {
    fn observe(&mut self, observation: Observation<'_>) {
        match observation {
            Observation::Packet(packet) => self.messages.add(&packet),
            Observation::Step(step) => self.messages.causes.step(step),
            Observation::Closed { at, from, to, .. } => self.connections.close(at, (from, to)),
            Observation::Entry { at, kind: EntryKind::Connection, parts: [b"c", ends, ..], .. } => {
                let (from, rest) = address(ends);
                if let (Some(from), (Some(to), _)) = (from, address(rest)) {
                    self.connections.open(at, (position(from.ip()), position(to.ip())), (from, to));
                }
            }
            Observation::Entry { kind: EntryKind::Stream, parts: [ends, payload], .. } => {
                let (from, rest) = address(ends);
                if let (Some(from), (Some(to), _)) = (from, address(rest)) {
                    self.connections.send((from, to), payload.len());
                }
            }
            Observation::Entry { .. } | Observation::Exposed(_) => {}
        }
    }

    fn ring(&self, options: &Options) -> Option<Vec<Option<f64>>> {
        let nodes = nodes(options.instances, options.first_port);
        let instance = |(number, node): (u32, splay_model::Node)| InstanceView {
            instance: number,
            ip: node.ip,
            port: node.port,
            view: self.places.get(&number).cloned().unwrap_or_default(),
            ..InstanceView::default()
        };
        let nodes = (1..).zip(nodes).map(instance).collect();
        ring_positions(&Overlay { app: options.name.clone(), instances: options.instances, nodes })
    }
}

impl Reporter for ViewerEvents {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        let mut page = self.0.lock();
        let at = event.at.as_micros() as u64;
        match &event.what {
            EventKind::Started { instance } => page.alive.entry(*instance).or_default().push((at, None)),
            // A node that has finished keeps its last state on the page.
            EventKind::Ended { ending: Ending::Finished | Ending::Exit { status: 0 }, .. } => {}
            EventKind::Ended { instance, .. } if !page.is_stopping => {
                if let Some((_, end)) = page.alive.get_mut(instance).and_then(|lives| lives.last_mut()) {
                    *end = Some(at);
                }
            }
            EventKind::Stopping { .. } => page.is_stopping = true,
            EventKind::Output { .. } => {
                page.lines += 1;
                if page.lines <= MAX_LINES {
                    page.events.push(event.clone());
                }
            }
            EventKind::Violated { .. } => {
                page.violated.get_or_insert(at);
                page.events.push(event.clone());
            }
            EventKind::ThreadDied { .. } | EventKind::Fault { .. } | EventKind::Churn { .. } => {
                page.events.push(event.clone());
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, _run_state: &RunState) -> Result<(), ReporterError> {
        Ok(())
    }
}
