//! Writes the trace of `--trace` for Perfetto: a track for each instance with its lifetime, lines and died
//! threads, tracks beside it with its remote calls, and arrows from callers to callees.
//!
//! The format is Perfetto's protobuf (`perfetto_trace.proto`); a dozen of its fields are used.

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use splay_model::Node;
use splay_report::event::{Event, EventKind};
use splay_report::{CallStep, InstanceNumber, OutputStream};

use crate::protobuf::Message;
use crate::reporter::{Reporter, ReporterError};
use crate::results::WriteError;
use crate::run_state::RunState;

/// Longer names are cut.
const NAME_CHARS: usize = 200;

/// Track of the whole run. Tracks of instances have their numbers.
const RUN_TRACK: u64 = 1 << 40;

/// First track of calls, above those of instances.
const FIRST_CALL_TRACK: u64 = 1 << 41;

/// `TrackEvent.Type`.
#[derive(Debug, Clone, Copy)]
enum Type {
    Begin = 1,
    End = 2,
    Instant = 3,
}

/// Side of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Side {
    Calls,
    Serves,
}

/// Concurrent calls need different tracks.
type Lanes = Vec<Option<u64>>;

/// Caller and number of a call.
type CallId = (InstanceNumber, u64);

pub struct Perfetto {
    path: PathBuf,
    file: BufWriter<File>,
    /// Instance of each address, and of each IP address with a single instance.
    instances: HashMap<SocketAddr, InstanceNumber>,
    hosts: HashMap<IpAddr, Option<InstanceNumber>>,
    lanes: HashMap<(InstanceNumber, Side), Lanes>,
    tracks: HashMap<(InstanceNumber, Side, usize), u64>,
    /// Calls that no instance has served yet, by callee and function.
    unserved: HashMap<(InstanceNumber, u64), VecDeque<CallId>>,
    /// The same by call.
    made: HashMap<CallId, (InstanceNumber, u64)>,
    up: HashMap<InstanceNumber, bool>,
}

impl Perfetto {
    /// Creates a trace of a run with these nodes.
    pub fn create(path: &Path, nodes: &[Node]) -> Result<Perfetto, WriteError> {
        let wrong = |source| WriteError { path: path.to_owned(), source };
        let addresses =
            nodes.iter().filter_map(|node| Some(SocketAddr::new(node.ip.parse().ok()?, node.port)));
        let instances: HashMap<_, _> = addresses.zip(1..).collect();
        let mut hosts = HashMap::new();
        for (address, instance) in &instances {
            hosts.entry(address.ip()).and_modify(|alone| *alone = None).or_insert(Some(*instance));
        }
        let mut trace = Perfetto {
            path: path.to_owned(),
            file: BufWriter::new(File::create(path).map_err(wrong)?),
            instances,
            hosts,
            lanes: HashMap::new(),
            tracks: HashMap::new(),
            unserved: HashMap::new(),
            made: HashMap::new(),
            up: HashMap::new(),
        };
        trace.track(RUN_TRACK, "run", None).map_err(wrong)?;
        Ok(trace)
    }

    /// Adds a `TracePacket`.
    fn packet(&mut self, packet: Message) -> std::io::Result<()> {
        // All packets belong to one sequence.
        let packet = packet.number(10, 1);
        self.file.write_all(&Message::default().bytes(1, &packet.0).0)
    }

    /// Adds a `TrackDescriptor`.
    fn track(&mut self, track: u64, name: &str, parent: Option<u64>) -> std::io::Result<()> {
        let mut descriptor = Message::default().number(1, track).bytes(2, name.as_bytes());
        if let Some(parent) = parent {
            descriptor = descriptor.number(5, parent);
        }
        self.packet(Message::default().bytes(60, &descriptor.0))
    }

    /// Adds a `TrackEvent`; `more` adds fields to it.
    fn event(
        &mut self,
        at: Duration,
        track: u64,
        kind: Type,
        name: &str,
        more: impl FnOnce(Message) -> Message,
    ) -> std::io::Result<()> {
        let mut event = Message::default().number(9, kind as u64).number(11, track);
        if !name.is_empty() {
            let end = name.char_indices().nth(NAME_CHARS).map_or(name.len(), |(end, _)| end);
            event = event.bytes(23, &name.as_bytes()[..end]);
        }
        let at = u64::try_from(at.as_nanos()).unwrap_or(u64::MAX);
        self.packet(Message::default().number(8, at).bytes(11, &more(event).0))
    }

    fn instant(&mut self, at: Duration, track: u64, category: &str, name: &str) -> std::io::Result<()> {
        self.event(at, track, Type::Instant, name, |event| event.bytes(22, category.as_bytes()))
    }

    /// Begins a call on one side and returns its track.
    fn begin(&mut self, instance: InstanceNumber, side: Side, number: u64) -> std::io::Result<u64> {
        let lanes = self.lanes.entry((instance, side)).or_default();
        let free = lanes.iter().position(Option::is_none).unwrap_or(lanes.len());
        if free == lanes.len() {
            lanes.push(None);
        }
        lanes[free] = Some(number);
        if let Some(track) = self.tracks.get(&(instance, side, free)) {
            return Ok(*track);
        }
        let track = FIRST_CALL_TRACK + self.tracks.len() as u64;
        self.tracks.insert((instance, side, free), track);
        let name = if side == Side::Calls { "calls" } else { "serves" };
        self.track(track, &format!("{name} {}", free + 1), Some(instance.into()))?;
        Ok(track)
    }

    /// Ends a call on one side.
    fn end(
        &mut self,
        at: Duration,
        instance: InstanceNumber,
        side: Side,
        number: u64,
        error: Option<&str>,
    ) -> std::io::Result<()> {
        let Some(lanes) = self.lanes.get_mut(&(instance, side)) else { return Ok(()) };
        let Some(lane) = lanes.iter().position(|lane| *lane == Some(number)) else { return Ok(()) };
        lanes[lane] = None;
        let track = self.tracks[&(instance, side, lane)];
        self.event(at, track, Type::End, "", |event| annotated(event, "error", error))
    }

    /// Removes a call that was served or has failed.
    fn forget(&mut self, made: CallId) {
        if let Some(called) = self.made.remove(&made)
            && let Some(waiting) = self.unserved.get_mut(&called)
        {
            waiting.retain(|other| *other != made);
            if waiting.is_empty() {
                self.unserved.remove(&called);
            }
        }
    }

    fn call(
        &mut self,
        at: Duration,
        instance: InstanceNumber,
        number: u64,
        step: &CallStep,
    ) -> std::io::Result<()> {
        match step {
            CallStep::Made { to, name, key } => {
                let track = self.begin(instance, Side::Calls, number)?;
                let callee = to.and_then(|to| {
                    let alone = || self.hosts.get(&to.ip()).copied().flatten();
                    self.instances.get(&to).copied().or_else(alone)
                });
                if let Some(callee) = callee {
                    self.unserved.entry((callee, *key)).or_default().push_back((instance, number));
                    self.made.insert((instance, number), (callee, *key));
                }
                let to = to.map(|to| to.to_string());
                self.event(at, track, Type::Begin, name, |event| {
                    annotated(event.fixed(47, flow(instance, number)), "to", to.as_deref())
                })
            }
            CallStep::Taken { from, name, key } => {
                let track = self.begin(instance, Side::Serves, number)?;
                let caller = from.and_then(|from| self.hosts.get(&from).copied().flatten());
                // Without the caller's address, the oldest call matches.
                let waiting = self.unserved.get(&(instance, *key)).into_iter().flatten();
                let made = waiting.copied().find(|(by, _)| caller.is_none_or(|caller| caller == *by));
                made.iter().for_each(|made| self.forget(*made));
                self.event(at, track, Type::Begin, name, |event| match made {
                    Some((caller, number)) => event.fixed(48, flow(caller, number)),
                    None => event,
                })
            }
            CallStep::Over { error } => {
                self.forget((instance, number));
                self.end(at, instance, Side::Calls, number, error.as_deref())
            }
            CallStep::Served { error } => self.end(at, instance, Side::Serves, number, error.as_deref()),
        }
    }

    fn life(&mut self, at: Duration, instance: InstanceNumber, begins: bool) -> std::io::Result<()> {
        let track = instance.into();
        if !self.up.contains_key(&instance) {
            self.track(track, &format!("instance {instance}"), None)?;
        }
        if self.up.insert(instance, begins) == Some(begins) {
            return Ok(());
        }
        if begins {
            self.event(at, track, Type::Begin, "up", |event| event)
        } else {
            self.event(at, track, Type::End, "", |event| event)
        }
    }

    fn write(&mut self, Event { at, what }: &Event) -> std::io::Result<()> {
        let at = *at;
        let track = |instance: &InstanceNumber| u64::from(*instance);
        match what {
            EventKind::Started { instance } => {
                self.life(at, *instance, true)?;
                self.instant(at, track(instance), "life", "started")
            }
            EventKind::Output { instance, stream, line, .. } => {
                let category = if *stream == OutputStream::Err { "err" } else { "out" };
                self.instant(at, track(instance), category, &String::from_utf8_lossy(line))
            }
            EventKind::ThreadDied { instance, error, .. } => {
                let first = error.lines().next().unwrap_or_default();
                self.instant(at, track(instance), "error", first)
            }
            EventKind::Violated { instance, name, message } => {
                let track = instance.as_ref().map_or(RUN_TRACK, track);
                self.instant(at, track, "error", &format!("violated: {name}: {message}"))
            }
            EventKind::Ended { instance, ending, .. } => {
                for side in [Side::Calls, Side::Serves] {
                    let left = self.lanes.get(&(*instance, side)).cloned().unwrap_or_default();
                    for number in left.into_iter().flatten() {
                        self.end(at, *instance, side, number, Some("the instance ended"))?;
                    }
                }
                self.instant(at, track(instance), "life", &ending.label())?;
                self.life(at, *instance, false)
            }
            EventKind::Fault { fault, over, .. } => {
                let over = if *over { "over: " } else { "" };
                self.instant(at, RUN_TRACK, "fault", &format!("{over}{fault}"))
            }
            EventKind::Stopping { cause } => self.instant(at, RUN_TRACK, "life", &cause.to_string()),
            EventKind::WorkerBroke { error } => self.instant(at, RUN_TRACK, "error", error),
            EventKind::Call { instance, number, step } => self.call(at, *instance, *number, step),
            // The trace has starts and ends of instances already.
            _ => Ok(()),
        }
    }

    fn write_error(&self, source: std::io::Error) -> ReporterError {
        WriteError { path: self.path.clone(), source }.into()
    }
}

/// The identifier of a call's arrow.
fn flow(caller: InstanceNumber, number: u64) -> u64 {
    u64::from(caller) << 40 ^ number
}

/// Adds a `DebugAnnotation`.
fn annotated(event: Message, name: &str, value: Option<&str>) -> Message {
    let Some(value) = value else { return event };
    event.bytes(4, &Message::default().bytes(10, name.as_bytes()).bytes(6, value.as_bytes()).0)
}

impl Reporter for Perfetto {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        self.write(event).map_err(|error| self.write_error(error))
    }

    fn finish(&mut self, _run_state: &RunState) -> Result<(), ReporterError> {
        self.file.flush().map_err(|error| self.write_error(error))
    }
}
