//! Moves a repeated run from one event to another. An event is a message, a timer, or the start or end of a node. The run pauses only
//! between two instants, when all nodes wait. It goes back by starting again.

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_drivers::driver::Step;
use splay_model::message_kind;
use splay_runtime::host::EventKind;
use splay_simulator::Simulation;
use splay_simulator::dissect::calls::Calls;
use splay_simulator::observer::{Observation, Packet};
use splay_simulator::recording::EntryKind;
use splay_simulator::simulation::Progress;
use splay_simulator::steps::NodeStep;

use super::cancellation::{Cancellation, Target};
use super::rerun::{Setup, run_to, stopped_early};
use crate::sim::folders::InstanceFolders;

/// The run pauses at most this long after an instant. A shorter time would cut a pass of the driver short, and change the run.
const TICK: Duration = Duration::from_micros(1);

/// The kind of the events of timers.
const TIMER: &str = "timer";

pub struct NodeEvent {
    at: Duration,
    pub node: u32,
    kind: String,
    text: String,
}

impl fmt::Display for NodeEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.6} s  {}", self.at.as_secs_f64(), self.text)
    }
}

impl NodeEvent {
    fn of_entry(at: u64, kind: EntryKind, node: u32) -> Option<NodeEvent> {
        let kind = match kind {
            EntryKind::Started => "start",
            EntryKind::Ended => "end",
            _ => return None,
        };
        Some(NodeEvent {
            at: Duration::from_micros(at / 1000),
            node,
            kind: kind.to_owned(),
            text: format!("{kind} of {node}"),
        })
    }

    fn of(step: &NodeStep<'_>, calls: &mut Calls) -> Option<NodeEvent> {
        let &NodeStep { at, node, connection, .. } = step;
        let (kind, text) = match step.step {
            Step::Timer => (TIMER.to_owned(), format!("timer of {node}")),
            Step::Receive(from, bytes) => {
                let packet =
                    Packet { left: 0, from, to: node, arrives: None, faulted: false, connection, bytes };
                let content = Some(calls.content(&packet)).filter(|content| !content.is_upkeep())?;
                (content.function.replace(':', "."), format!("{from} > {node}  {content}"))
            }
            _ => return None,
        };
        Some(NodeEvent { at, node, kind, text })
    }
}

/// The events at which a step ends.
#[derive(Default)]
pub struct EventFilter {
    node: Option<u32>,
    kind: Option<String>,
}

impl EventFilter {
    /// Reads a node, a kind, both or nothing.
    pub fn parse(text: &str, nodes: u32) -> Result<EventFilter, String> {
        let mut filter = EventFilter::default();
        for word in text.split_whitespace() {
            let is_second = match word.parse() {
                Ok(node) if (1..=nodes).contains(&node) => filter.node.replace(node).is_some(),
                _ if word.starts_with(|first: char| first.is_ascii_digit()) => {
                    return Err(format!("`{word}` is not an instance number from 1 to {nodes}"));
                }
                _ => filter.kind.replace(word.replace(':', ".")).is_some(),
            };
            if is_second {
                return Err("give at most one instance and one kind, such as `3 vote`".to_owned());
            }
        }
        Ok(filter)
    }

    pub fn selects(&self, event: &NodeEvent) -> bool {
        self.node.is_none_or(|node| node == event.node)
            && self.kind.as_ref().is_none_or(|kind| message_kind::selects(kind, &event.kind))
    }
}

/// The events that the next step will show.
#[derive(Default)]
struct UnshownEvents {
    /// Earlier ones are not collected.
    since: Duration,
    list: Vec<NodeEvent>,
}

pub struct Stepper {
    setup: Setup,
    /// `None` only while it starts again: the new run must find the memory as the first one did.
    run: Option<(Simulation, InstanceFolders)>,
    events: Rc<RefCell<UnshownEvents>>,
    cancellation: Cancellation,
    /// The message of a command that Ctrl-C has halted. It names the code that was computing.
    interruption: Rc<RefCell<Option<String>>>,
}

impl Stepper {
    pub fn new(setup: Setup, cancellation: Cancellation) -> Result<Stepper, Failure> {
        let mut stepper =
            Stepper { setup, run: None, events: Rc::default(), cancellation, interruption: Rc::default() };
        stepper.restart()?;
        Ok(stepper)
    }

    fn restart(&mut self) -> Result<(), Failure> {
        self.run = None;
        self.events.take();
        let (cancellation, interruption) = (self.cancellation.clone(), self.interruption.clone());
        self.cancellation.set_target(None);
        self.run = Some(self.setup.begin(move |report| {
            if let EventKind::Departure { departure, .. } = &report.what
                && cancellation.has_halted_run()
            {
                interruption.replace(Some(departure.to_string()));
            }
        })?);
        self.begin_command();
        let (events, mut calls) = (self.events.clone(), Calls::default());
        self.simulation().follow_steps();
        self.simulation().recorder().borrow_mut().set_observer(Box::new(move |observation| {
            let UnshownEvents { since, list } = &mut *events.borrow_mut();
            match observation {
                Observation::Entry { at, kind, instance, .. } => {
                    list.extend(NodeEvent::of_entry(at, kind, instance).filter(|event| event.at >= *since));
                }
                Observation::Step(step) if step.at >= *since => list.extend(NodeEvent::of(step, &mut calls)),
                // A later answer has the name of its call.
                Observation::Step(&NodeStep {
                    step: Step::Receive(from, bytes), node, connection, ..
                }) => {
                    calls.read(from, node, connection, bytes);
                }
                _ => {}
            }
        }));
        Ok(())
    }

    pub fn simulation(&mut self) -> &mut Simulation {
        &mut self.run.as_mut().expect("a failed start ends the prompt").0
    }

    pub fn is_cancelled(&self) -> bool {
        self.cancellation.is_requested()
    }

    /// Lets Ctrl-C halt the run, and returns its time.
    pub fn begin_command(&mut self) -> Duration {
        let halt = self.simulation().worker().halt();
        self.cancellation.set_target(Some(Target::Run(halt)));
        self.simulation().now()
    }

    /// A halted run has lost a thread, so it goes back to `start`. Returns the message for the user in that case.
    pub fn end_command(&mut self, start: Duration) -> Result<Option<String>, Failure> {
        loop {
            self.cancellation.reset();
            if !self.simulation().worker().is_halted() {
                return Ok(self.interruption.take());
            }
            self.interruption.borrow_mut().get_or_insert_with(|| "interrupted".to_owned());
            self.restart()?;
            self.go_to(start)?;
        }
    }

    /// The time at which the recorded run was stopped, if this one has gone on beyond it.
    pub fn passed_end(&mut self) -> Option<Duration> {
        let recorder = self.simulation().recorder();
        let recorder = recorder.borrow();
        let stop = recorder.difference().filter(|difference| stopped_early(difference))?.earlier.as_ref()?;
        Some(Duration::from_nanos(stop.at))
    }

    /// Goes to a later or an earlier time.
    pub fn go_to(&mut self, time: Duration) -> Result<(), Failure> {
        if time < self.simulation().now() {
            self.restart()?;
        }
        // The messages of that very time arrive with the clock.
        let mut list = self.events.take().list;
        list.retain(|event| event.at >= time);
        self.events.replace(UnshownEvents { since: time, list });
        run_to(self.simulation(), time)
    }

    /// Runs the next instant, and returns its events. `None`: the recorded run is over, or cannot go on.
    pub fn next_instant(&mut self) -> Result<Option<Vec<NodeEvent>>, Failure> {
        self.instant_before(self.setup.limit())
    }

    fn instant_before(&mut self, end: Duration) -> Result<Option<Vec<NodeEvent>>, Failure> {
        let (events, is_cancelled) = (self.events.clone(), self.is_cancelled());
        let simulation = self.simulation();
        if simulation.now() >= end || simulation.differs() || is_cancelled {
            return Ok(None);
        }
        events.borrow_mut().since = Duration::ZERO;
        // A step runs the nodes that are ready, and then advances the clock. After `go_to`, some may be.
        let now = simulation.now();
        let is_due = simulation.unstarted() > 0
            || !events.borrow().list.is_empty()
            || simulation.is_scenario_due()
            || simulation.worker().next_run().is_some_and(|at| at <= now);
        let progress =
            if is_due { Progress::Going } else { simulation.step(end).map_err(Failure::Worker)? };
        let (instant, halt) = (simulation.now(), simulation.worker().halt());
        while simulation.now() == instant && instant < end && !halt.is_requested() {
            if simulation.step(end.min(instant + TICK)).map_err(Failure::Worker)? != Progress::Going {
                break;
            }
        }
        Ok(Some(events.take().list).filter(|events| progress == Progress::Going || !events.is_empty()))
    }

    /// Goes back to the last earlier instant with a selected event, and returns these events. Without one, it stays.
    pub fn back(&mut self, filter: &EventFilter) -> Result<Vec<NodeEvent>, Failure> {
        let start = self.simulation().now();
        let mut last = (start, Vec::new());
        self.restart()?;
        while let Some(mut events) = self.instant_before(start)? {
            events.retain(|event| filter.selects(event));
            let now = self.simulation().now();
            if now < start && !events.is_empty() {
                last = (now, events);
            }
        }
        let (time, events) = if self.is_cancelled() { (start, Vec::new()) } else { last };
        self.go_to(time)?;
        Ok(events)
    }
}
