//! Collects the data of a page while the simulation runs: it observes the network, watches the states of the instances,
//! and receives the events of the run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value as Json, json};
use splay_model::churn::NodeAction;
use splay_model::view::{RingId, View};
use splay_overlay_svg::{InstanceView, Overlay, ring_positions};
use splay_report::EndReason;
use splay_report::RunDescription;
use splay_report::event::{Event, EventKind};
use splay_report::status::print_status;
use splay_reporters::reporter::{Reporter, ReporterError};
use splay_reporters::run_state::RunState;
use splay_simulator::Simulation;
use splay_simulator::causes::PacketNumber;
use splay_simulator::dissect::payload::address;
use splay_simulator::message_log::{Chains, Columns, MessageLog, Traffic};
use splay_simulator::observer::{Observation, Observer};
use splay_simulator::recording::EntryKind;
use splay_simulator::simulation::{nodes, position};

use super::census::{Census, Counts};
use super::connections::Connections;
use super::events::{Events, FaultPeriod};
use super::explanation::{Explanation, ExplanationLine};
use super::histories::timelines;
use super::states::{self, State, States, difference, state_of};
use super::watcher::Shown;
use super::words::{Words, sources};

/// Of more nodes, a page shows every second, third or further one. Its counts have them all.
const MAX_SHOWN_NODES: u32 = 20_000;

/// Everything that a page needs of a run.
#[derive(Default)]
struct Collected {
    /// The page shows nodes 1, 1 + `stride`, and so on.
    stride: u32,
    shown: BTreeMap<u32, ShownNode>,
    census: Census,
    /// The period of `--from` and `--to` in microseconds, and the packets of an explanation.
    period: Option<RangeInclusive<u64>>,
    wanted: BTreeSet<PacketNumber>,
    connections: Connections,
    events: Events,
    histories: Vec<Json>,
    /// By position: identifiers on a ring.
    places: BTreeMap<u32, View>,
    /// Kinds of links between instances, which are fields of the states.
    links: BTreeSet<String>,
    /// The other fields that name instances.
    node_fields: BTreeSet<String>,
    words: Option<Words>,
    /// The view of the instance that is ending.
    last_view: Option<(u32, State)>,
    /// The run is being stopped: later ends are no crashes.
    is_stopping: bool,
}

#[derive(Default)]
struct ShownNode {
    states: States,
    /// Starts and ends in microseconds.
    lives: Vec<(u64, Option<u64>)>,
    /// Times at which the program has ended by itself, each with its exit status.
    exits: Vec<(u64, i32)>,
    /// The periods for which churn has taken it offline.
    absences: Vec<(u64, Option<u64>)>,
}

/// See `NodeData` in `data.js`.
#[derive(Serialize)]
struct NodeData<'a> {
    number: u32,
    group: Option<&'a str>,
    id: Option<&'a RingId>,
    ring: Option<f64>,
    lives: &'a [(u64, Option<u64>)],
    exits: &'a [(u64, i32)],
    absences: &'a [(u64, Option<u64>)],
    messages: u64,
    changes: &'a States,
}

/// Collects the data of a run's page.
#[derive(Clone)]
pub struct ViewerRecorder(Arc<Mutex<Collected>>);

/// Everything about a run that does not come from the run itself.
#[derive(Debug, Clone)]
pub struct PageHead<'a> {
    pub run: RunDescription,
    /// Distinguishes the runs of a page with several.
    pub title: Option<&'a str>,
    /// The fault script.
    pub faults: String,
    /// The page can ask `splay replay` about the run.
    pub served: bool,
    /// Words of the file beside the program. Those of its `view` come first.
    pub words: Option<Words>,
    pub explanation: Option<&'a Explanation>,
    /// The page has the messages of this period, with their chains.
    pub period: Option<RangeInclusive<Duration>>,
    /// Removes from the page's data the paths that mean nothing on another machine.
    pub hide_paths: fn(String) -> String,
}

/// Receives the events of the run for its page.
pub struct ViewerEvents(ViewerRecorder);

/// The data of a run for its page.
#[derive(Debug, Clone)]
pub struct PageData {
    pub json: String,
    /// Says which details the page leaves out; `None`: it has all.
    pub omissions: Option<String>,
    /// All messages, from which a server takes those that the page lacks.
    pub messages: Arc<Chains>,
}

impl PageData {
    /// Tells the user which details the page leaves out.
    pub fn print_omissions(&self) {
        self.omissions.iter().for_each(|text| print_status(&format!("note: in the trace viewer, {text}")));
    }
}

/// See `RunData` in `data.js`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RunData<'a> {
    name: &'a str,
    title: Option<&'a str>,
    served: bool,
    command: String,
    hash: String,
    script: &'a str,
    size: u32,
    end: u64,
    nodes: Vec<NodeData<'a>>,
    links: &'a BTreeSet<String>,
    node_fields: &'a BTreeSet<String>,
    words: &'a Words,
    census: &'a Counts,
    traffic: &'a Traffic,
    messages: &'a Columns,
    logged: Option<(u64, u64)>,
    period: Option<(u64, u64)>,
    connections: &'a Connections,
    faults: Vec<FaultPeriod>,
    #[serde(flatten)]
    events: &'a Events,
    histories: &'a [Json],
    explanation: Option<Json>,
    omissions: Option<&'a str>,
}

impl ViewerRecorder {
    pub fn new(head: &PageHead<'_>) -> ViewerRecorder {
        let stride = head.run.instances.div_ceil(MAX_SHOWN_NODES).max(1);
        let mut collected = Collected { stride, ..Collected::default() };
        let shown = (1..=head.run.instances).step_by(stride as usize);
        collected.shown = shown.map(|node| (node, ShownNode::default())).collect();
        let lines = head.explanation.iter().flat_map(|explanation| &explanation.lines);
        collected.wanted = lines.flat_map(|line| line.packets.clone()).collect();
        let microseconds = |time: &Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        collected.period =
            head.period.as_ref().map(|period| microseconds(period.start())..=microseconds(period.end()));
        ViewerRecorder(Arc::new(Mutex::new(collected)))
    }

    fn lock(&self) -> MutexGuard<'_, Collected> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn message_log(&self) -> MessageLog {
        let page = self.lock();
        MessageLog::new(page.period.clone(), page.wanted.clone())
    }

    /// Returns the observer of the connections.
    pub fn observer(&self) -> Observer {
        let page = self.clone();
        Box::new(move |observation| {
            if let Observation::Closed { .. }
            | Observation::Entry { kind: EntryKind::Connection | EntryKind::Stream, .. } = observation
            {
                page.lock().observe(observation);
            }
        })
    }

    /// Returns the reporter that receives the events.
    pub fn events(&self) -> ViewerEvents {
        ViewerEvents(self.clone())
    }

    /// Adds what an instance shows from a time on.
    pub(super) fn add_state(&self, at: Duration, number: u32, shown: Shown) {
        let mut page = self.lock();
        match shown.words.filter(|_| page.words.is_none()).map(Words::from_table) {
            Some(Ok(words)) => page.words = Some(words),
            Some(Err(error)) => {
                print_status(&format!(
                    "view.words of instance {number}: {error}; the trace viewer has its own words"
                ));
                page.words = Some(Words::default());
            }
            None => {}
        }
        page.places.extend(shown.place.map(|place| (number, place)));
        page.links.extend(shown.links);
        page.node_fields.extend(shown.node_fields);
        page.census.add_change(at, number, &shown.change);
        if let Some(node) = page.shown.get_mut(&number) {
            node.states.add(at.as_micros() as u64, shown.change);
        }
    }

    /// See [`splay_runtime::worker::StateWatcher::end_look`].
    pub(super) fn end_look(&self, at: Duration, is_complete: bool) {
        self.lock().census.end_look(at, is_complete);
    }

    /// Returns the data of a [watched](super::watch) simulation, which ended at this time.
    pub fn data(&self, head: &PageHead<'_>, simulation: &Simulation, end: Duration) -> PageData {
        let log = simulation.recorder().borrow_mut().take_message_log();
        let chains = Arc::new(Chains::new(log.expect("`watch` has begun the log")));
        let hash = simulation.recorder().borrow().hash();
        let (mut page, run) = (self.lock(), &head.run);
        let is_link = |field: &str| field == "parent" || page.links.contains(field);
        let census = page.census.counts(run.instances, end, is_link);
        let end = end.as_micros() as u64;
        let merged =
            states::merge(page.shown.values_mut().map(|node| &mut node.states).collect(), &census.field, end);
        let messages = chains.page(page.events.is_violated() || head.explanation.is_some());
        let omissions = page.omissions(run.instances, (&chains, &messages), merged, end);
        let ring = page.ring(run);
        let mut nodes = Vec::new();
        for (&number, node) in &page.shown {
            nodes.push(NodeData {
                number,
                group: run.group_of(number),
                id: page.places.get(&number).and_then(|place| place.id.as_ref()),
                ring: ring.as_ref().and_then(|ring| ring[number as usize - 1]),
                lives: &node.lives,
                exits: &node.exits,
                absences: &node.absences,
                messages: chains.total_of(number),
                changes: &node.states,
            });
        }
        let plain = Words::default();
        let words = page.words.as_ref().or(head.words.as_ref()).unwrap_or(&plain);
        page.note_unknown_words(words, &census, chains.traffic(), &run.app);
        let data = RunData {
            name: &run.name,
            title: head.title,
            served: head.served,
            command: run.command.clone(),
            hash: format!("{hash:032x}"),
            script: &head.faults,
            size: run.instances,
            end,
            nodes,
            links: &page.links,
            node_fields: &page.node_fields,
            words,
            census: &census,
            traffic: chains.traffic(),
            messages: &messages,
            logged: chains.limits(),
            period: page.period.as_ref().map(|period| (*period.start(), end.min(*period.end()))),
            connections: &page.connections,
            faults: page.events.faults(run.instances, |node| page.shown.contains_key(&node)),
            events: &page.events,
            histories: &page.histories,
            explanation: head.explanation.map(explanation_data),
            omissions: omissions.as_deref(),
        };
        let json =
            (head.hide_paths)(serde_json::to_string(&data).expect("plain data always has a JSON form"));
        PageData { json, omissions, messages: chains }
    }
}

/// See `Explanation` in `data.js`.
fn explanation_data(explanation: &Explanation) -> Json {
    let line = |ExplanationLine { at, kind, nodes, text, changes, packets }: &ExplanationLine| {
        let at = at.as_micros() as u64;
        json!({ "at": at, "kind": kind, "nodes": nodes, "text": text, "changes": changes, "messages": packets })
    };
    json!({ "lines": explanation.lines.iter().map(line).collect::<Vec<_>>(), "difference": explanation.difference })
}

impl Collected {
    fn observe(&mut self, observation: Observation<'_>) {
        match observation {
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
            _ => {}
        }
    }

    fn ring(&self, run: &RunDescription) -> Option<Vec<Option<f64>>> {
        if self.places.is_empty() {
            return None;
        }
        let nodes = nodes(run.instances, run.first_port);
        let instance = |(number, node): (u32, splay_model::Node)| InstanceView {
            instance: number,
            ip: node.ip,
            port: node.port,
            view: self.places.get(&number).cloned().unwrap_or_default(),
            ..InstanceView::default()
        };
        let nodes = (1..).zip(nodes).map(instance).collect();
        ring_positions(&Overlay { app: run.name.clone(), instances: run.instances, nodes })
    }

    fn set_live(&mut self, at: Duration, number: u32, is_live: bool) {
        self.census.set_live(at, number, is_live);
        let Some(ShownNode { lives, .. }) = self.shown.get_mut(&number) else { return };
        match (is_live, lives.last_mut()) {
            (true, _) => lives.push((at.as_micros() as u64, None)),
            (false, Some((_, end))) => *end = Some(at.as_micros() as u64),
            (false, None) => {}
        }
    }

    fn set_offline(&mut self, at: Duration, number: u32, is_offline: bool) {
        self.census.set_offline(at, number, is_offline);
        let Some(ShownNode { absences, .. }) = self.shown.get_mut(&number) else { return };
        if is_offline {
            absences.push((at.as_micros() as u64, None));
        } else if let Some((_, end)) = absences.last_mut() {
            *end = Some(at.as_micros() as u64);
        }
    }

    fn add_exit(&mut self, event: &Event) {
        let (number, status) = match &event.what {
            EventKind::Ended { instance, ending: EndReason::Finished, .. } => (instance, 0),
            EventKind::Ended { instance, ending: EndReason::Exit(status), .. } => (instance, *status),
            _ => return,
        };
        if status == 0 {
            self.census.add_finish(event.at);
        }
        self.shown
            .get_mut(number)
            .into_iter()
            .for_each(|node| node.exits.push((event.at.as_micros() as u64, status)));
    }

    /// A node that has finished keeps its last state on the page. The watcher may have missed that state.
    fn keep_last_view(&mut self, at: Duration, number: u32) {
        let Some((_, view)) = self.last_view.take().filter(|(of, _)| *of == number) else { return };
        self.census.add_change(at, number, &view);
        if let Some(ShownNode { states, .. }) = self.shown.get_mut(&number) {
            let mut change = difference(&states.last(), &view);
            change.retain(|_, value| !value.is_null());
            states.add(at.as_micros() as u64, change);
        }
    }

    /// A short run need not reach each status or send each message, so the program's source counts too.
    fn note_unknown_words(&self, words: &Words, counts: &Counts, traffic: &Traffic, program: &Path) {
        let note = |text: String| print_status(&format!("note: the words of the trace viewer name {text}"));
        for field in words.fields().filter(|field| self.census.has_states() && !self.census.has_field(field))
        {
            note(format!("the field `{field}`, which no node has had"));
        }
        let sources = sources(program);
        let texts = sources.iter().chain(&counts.values).map(String::as_str);
        for name in words.unknown_names(texts.chain(traffic.kinds()).chain(self.events.fault_kinds())) {
            note(format!("`{name}`, which is neither in the program nor in this run"));
        }
    }

    /// `merged`: changes of states within this number of microseconds have become one.
    fn omissions(
        &self,
        nodes: u32,
        (chains, messages): (&Chains, &Columns),
        merged: Option<u64>,
        end: u64,
    ) -> Option<String> {
        let seconds = |microseconds: u64| format!("{:.3} s", microseconds as f64 / 1e6);
        let (shown, total) = (messages.sent.len() as u64, chains.traffic().total());
        let sample = (shown < total).then(|| {
            let period = match messages.whole {
                Some((from, to)) if to > end => format!("all from {} on, and ", seconds(from)),
                Some((from, to)) => format!("all from {} to {}, and ", seconds(from), seconds(to)),
                None => String::new(),
            };
            format!("{shown} of {total} messages ({period}whole chains; --from and --to choose a period)")
        });
        let logged = chains.limits().map(|(from, to)| {
            format!("no messages before {} or after {}, even in their chains", seconds(from), seconds(to))
        });
        let stride =
            (self.stride > 1).then(|| format!("the states of 1 in {} of the {nodes} nodes", self.stride));
        let gap = self.census.first_gap().filter(|_| self.census.has_states());
        let gap =
            gap.map(|from| format!("only snapshots of states after {}", seconds(from.as_micros() as u64)));
        let merged = merged.map(|interval| format!("one change of a node's fields in {}", seconds(interval)));
        let details =
            [sample, logged, stride, gap, merged, self.connections.omission()].into_iter().flatten();
        let details: Vec<String> = details.chain(self.events.omissions()).collect();
        (!details.is_empty())
            .then(|| format!("counts cover all nodes and the whole run; details have {}", details.join("; ")))
    }
}

impl Reporter for ViewerEvents {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        let mut page = self.0.lock();
        page.events.add(event);
        page.add_exit(event);
        match &event.what {
            EventKind::Started { instance } => page.set_live(event.at, *instance, true),
            EventKind::Stopping { .. } => page.is_stopping = true,
            _ if page.is_stopping => {}
            EventKind::Churn { instance, action: NodeAction::Offline | NodeAction::Vanish, .. } => {
                page.set_offline(event.at, *instance, true);
            }
            EventKind::Churn { instance, action: NodeAction::Online, .. } => {
                page.set_offline(event.at, *instance, false);
            }
            EventKind::Viewed { instance, view } => {
                page.last_view = Some((*instance, state_of(Some(view), None)))
            }
            EventKind::Ended { instance, ending: EndReason::Finished | EndReason::Exit(0), .. } => {
                page.keep_last_view(event.at, *instance);
            }
            EventKind::Ended { instance, .. } => page.set_live(event.at, *instance, false),
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, run_state: &RunState) -> Result<(), ReporterError> {
        let (mut page, violations) = (self.0.lock(), run_state.check_results().violations());
        page.events.backdate(violations);
        page.histories = timelines(violations);
        Ok(())
    }
}
