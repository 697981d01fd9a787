//! Repeats a run in this process, and collects its messages, its steps and the flow of its data.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_drivers::disk::FileLoss;
use splay_drivers::driver::{Cause, Step};
use splay_engines::sim::folders::InstanceFolders;
use splay_engines::sim::options;
use splay_engines::sim::spec::SimSpec;
use splay_model::script::Script;
use splay_runtime::program::Program;
use splay_runtime::vm::inspection::data_flow::{
    self, Activation, DataFlow, Effect, FailedCall, Point, Read, SourceLine, Trigger, Violation, Write,
};
use splay_simulator::causes::{Causes, PacketNumber};
use splay_simulator::dissect::calls::{Calls, Content};
use splay_simulator::observer::{ConnectionId, Observation, Packet};
use splay_simulator::recording::hash;
use splay_simulator::steps::NodeStep;
use splay_simulator::{EPOCH, SimulationConfig};

use crate::monitor::{FaultPeriod, FoundViolation, Judgement, observe};

/// Index of an activation in [`Trace::flow`].
pub type EventId = usize;

/// A run that can be repeated.
pub struct Rerun<'a> {
    pub spec: &'a SimSpec,
    pub program: &'a Arc<Program>,
    pub judgement: Judgement,
}

#[derive(Debug)]
pub struct Message {
    pub packet: PacketNumber,
    pub from: u32,
    pub to: u32,
    pub sent: Duration,
    /// For a retransmission, the time of the first attempt.
    pub first_sent: Duration,
    /// `None`: it is lost.
    pub arrives: Option<Duration>,
    /// A fault has lost, delayed, duplicated or changed it.
    pub is_faulted: bool,
    /// `None`: it is a datagram.
    pub connection: Option<ConnectionId>,
    pub content: Content,
    /// The step that sent it; for a retransmission, that of the first attempt.
    pub origin: Option<Cause>,
    /// The instructions of all programs before it was first sent.
    instruction: u32,
    /// For an answer: the first packet of its call, and the step that received the call.
    pub call: Option<PacketNumber>,
    call_receipt: Option<Cause>,
}

impl Message {
    /// Its function, and whether it is an answer.
    pub fn kind(&self) -> (&str, bool) {
        (&self.content.function, self.content.is_answer)
    }

    /// Whether a fault has lost it during this one.
    pub fn is_lost_in(&self, fault: &FaultPeriod) -> bool {
        let is_during = fault.from <= self.sent && fault.to.is_none_or(|to| self.sent <= to);
        self.is_faulted && self.arrives.is_none() && is_during
    }
}

/// A timer or the receipt of a message.
#[derive(Debug, Clone, Copy)]
struct TracedStep {
    node: u32,
    at: Duration,
    is_timer: bool,
    message: Option<PacketNumber>,
    /// An earlier step has received the same packet.
    is_duplicate: bool,
}

/// Everything that happened in a run. Times count from its start.
#[derive(Debug, Default)]
pub struct Trace {
    pub found: Option<FoundViolation>,
    pub faults: Vec<FaultPeriod>,
    /// What crashes have taken from files, each with its time and its node.
    pub losses: Vec<(Duration, u32, FileLoss)>,
    /// All packets; the first has the number 1.
    pub messages: Vec<Message>,
    /// Each step has an activation here, even if it ran no code of the program.
    pub flow: DataFlow,
    steps: HashMap<Cause, TracedStep>,
    events: HashMap<(u32, Cause), EventId>,
    /// The events that begin where a call has failed, by the step that they continue.
    failures: HashMap<(u32, Cause), Vec<EventId>>,
    /// The packets that were received more than once.
    pub duplicated: HashSet<PacketNumber>,
    /// The steps that have sent a message.
    sending_steps: HashSet<Cause>,
}

/// Observes the network for a trace.
#[derive(Default)]
struct Tracing {
    trace: Trace,
    causes: Causes,
    calls: Calls,
    /// By sender, receiver and hash of the payload: the last such packet.
    payloads: HashMap<(u32, u32, u128), PacketNumber>,
    /// By number of a call: its first packet, and the first step that received it.
    call_steps: HashMap<u32, (PacketNumber, Option<Cause>)>,
    received: HashSet<PacketNumber>,
}

/// Steps have times of this precision.
pub fn whole_microseconds(time: Duration) -> Duration {
    Duration::from_micros(time.as_micros() as u64)
}

/// The end of an event, which depends on all its reads.
pub fn end_of(event: EventId) -> Point {
    Point { activation: event as u32, instruction: u32::MAX }
}

impl Rerun<'_> {
    /// The faults of the run.
    pub fn script(&self) -> Result<Script, Failure> {
        Ok(options::scenario(self.spec)?.faults().cloned().unwrap_or_default())
    }

    /// Configures the run, or one with other faults. The folders must outlive it.
    pub fn configure(&self, faults: Option<Script>) -> Result<(SimulationConfig, InstanceFolders), Failure> {
        let mut scenario = options::scenario(self.spec)?;
        if let Some(script) = faults {
            scenario = scenario.with_faults(PathBuf::from("found.faults"), script);
        }
        let (files, network) = (InstanceFolders::temporary("explain")?, options::network(self.spec)?);
        Ok((options::configuration(self.spec, &scenario, self.program.clone(), network, &files)?, files))
    }

    /// Executes the run with the flow of its data.
    pub fn trace(&self) -> Result<Trace, Failure> {
        let (config, _files) = self.configure(None)?;
        let (trace, flow) = data_flow::trace(|| self.follow(SimulationConfig { jit: Some(false), ..config }));
        Ok(trace?.with_flow(flow))
    }

    /// Executes a run without the flow of its data.
    pub fn follow(&self, config: SimulationConfig) -> Result<Trace, Failure> {
        let tracing = Rc::new(RefCell::new(Tracing::default()));
        let observer = tracing.clone();
        let limit = self.spec.common.deadline();
        let outcome = observe::<()>(config, limit, self.judgement, true, None, |simulation| {
            simulation.follow_steps();
            simulation.recorder().borrow_mut().set_observer(Box::new(move |observation| match observation {
                Observation::Packet(packet) => observer.borrow_mut().add_packet(&packet),
                Observation::Step(step) => observer.borrow_mut().add_step(step),
                Observation::FileLoss { at, node, loss } => {
                    let at = whole_microseconds(Duration::from_nanos(at));
                    observer.borrow_mut().trace.losses.push((at, node, loss.clone()));
                }
                _ => {}
            }));
        })?;
        let faults = outcome.detail.map_or(Vec::new(), |detail| detail.faults);
        tracing.borrow_mut().add_losses_of_crashes(&faults);
        Ok(Trace { found: outcome.found, faults, ..tracing.take().trace })
    }
}

impl Tracing {
    /// The network delivers a packet to a node that is down, or that has lost the connection in a crash. No program receives it.
    fn add_losses_of_crashes(&mut self, faults: &[FaultPeriod]) {
        let mut first_uses = HashMap::new();
        for message in &mut self.trace.messages {
            let first_use =
                message.connection.map(|connection| *first_uses.entry(connection).or_insert(message.sent));
            let Some(arrives) = message.arrives.filter(|_| !self.received.contains(&message.packet)) else {
                continue;
            };
            let needed_since = first_use.unwrap_or(arrives);
            let is_fatal = |fault: &FaultPeriod| {
                fault.is_crash
                    && fault.nodes.contains(&message.to)
                    && fault.from <= arrives
                    && fault.to.is_none_or(|to| whole_microseconds(needed_since) <= to)
            };
            if faults.iter().any(is_fatal) {
                (message.arrives, message.is_faulted) = (None, true);
            }
        }
    }

    fn add_packet(&mut self, packet: &Packet<'_>) {
        let (found, content) = (self.causes.packet(packet), self.calls.content(packet));
        let earlier = self.payloads.insert((packet.from, packet.to, hash(packet.bytes)), found.number);
        let earlier = earlier.filter(|_| found.step.is_none());
        let (first, answered) = match content.call {
            Some(call) if content.is_answer => (earlier, self.call_steps.get(&call).copied()),
            Some(call) => (Some(self.call_steps.entry(call).or_insert((found.number, None)).0), None),
            None => (earlier, None),
        };
        let first = first.filter(|first| *first != found.number).map(|first| self.trace.message(first));
        let (origin, instruction) =
            first.map_or((found.step, data_flow::instructions()), |first| (first.origin, first.instruction));
        let sent = Duration::from_nanos(packet.left);
        let first_sent = first.map_or(sent, |first| first.first_sent);
        self.trace.sending_steps.extend(origin);
        self.trace.messages.push(Message {
            packet: found.number,
            from: packet.from,
            to: packet.to,
            sent,
            first_sent,
            arrives: packet.arrives.map(Duration::from_nanos),
            is_faulted: packet.faulted,
            connection: packet.connection,
            content,
            origin,
            instruction,
            call: answered.map(|(call, _)| call),
            call_receipt: answered.and_then(|(_, receipt)| receipt),
        });
    }

    fn add_step(&mut self, step: &NodeStep<'_>) {
        let received = self.causes.step(step);
        let message = match step.step {
            Step::Timer => None,
            // A duplicate has no packet of its own.
            Step::Receive(from, bytes) => {
                received.or_else(|| self.payloads.get(&(from, step.node, hash(bytes))).copied())
            }
            _ => return,
        };
        let content =
            message.map(|packet| &self.trace.message(packet).content).filter(|content| !content.is_answer);
        if let Some((_, receipt)) = content.and_then(|content| self.call_steps.get_mut(&content.call?)) {
            receipt.get_or_insert(step.cause);
        }
        let is_timer = step.step == Step::Timer;
        let is_duplicate = message.is_some_and(|packet| !self.received.insert(packet));
        self.trace.duplicated.extend(message.filter(|_| is_duplicate));
        let traced = TracedStep { node: step.node, at: step.at, is_timer, message, is_duplicate };
        self.trace.steps.insert(step.cause, traced);
    }
}

impl Trace {
    fn with_flow(mut self, mut flow: DataFlow) -> Trace {
        let since_start = |at: &mut Duration| *at = whole_microseconds(at.saturating_sub(EPOCH));
        self.faults.iter_mut().for_each(|fault| fault.from = whole_microseconds(fault.from));
        flow.exposures.iter_mut().for_each(|exposure| since_start(&mut exposure.at));
        flow.operations.iter_mut().for_each(|operation| since_start(&mut operation.at));
        for (id, activation) in flow.activations.iter_mut().enumerate() {
            since_start(&mut activation.at);
            activation.continued.iter_mut().for_each(since_start);
            let Trigger::Step(cause) = activation.trigger else { continue };
            match activation.failed_call {
                Some(_) => self.failures.entry((activation.instance, cause)).or_default().push(id),
                None => _ = self.events.insert((activation.instance, cause), id),
            }
        }
        let mut steps: Vec<_> = self.steps.iter().collect();
        steps.sort_by_key(|(cause, _)| **cause);
        for (&cause, &TracedStep { node, at, .. }) in steps {
            self.events.entry((node, cause)).or_insert_with(|| {
                flow.activations.push(Activation::new(node, at, Trigger::Step(cause)));
                flow.activations.len() - 1
            });
        }
        Trace { flow, ..self }
    }

    pub fn message(&self, packet: PacketNumber) -> &Message {
        &self.messages[packet as usize - 1]
    }

    /// The time at which a retransmission brings a lost message of a connection.
    pub fn later_arrival(&self, lost: &Message) -> Option<Duration> {
        let way = (Some(lost.connection?), lost.from);
        let later = self.messages[lost.packet as usize..].iter();
        later
            .filter(|other| (other.connection, other.from) == way && other.content == lost.content)
            .find_map(|other| other.arrives)
    }

    pub fn event(&self, id: EventId) -> &Activation {
        &self.flow.activations[id]
    }

    fn step(&self, id: EventId) -> Option<&TracedStep> {
        let Activation { instance, trigger: Trigger::Step(cause), failed_call: None, .. } = self.event(id)
        else {
            return None;
        };
        self.steps.get(cause).filter(|step| step.node == *instance)
    }

    /// The message whose receipt the event is.
    pub fn received(&self, id: EventId) -> Option<&Message> {
        Some(self.message(self.step(id)?.message?))
    }

    pub fn write(&self, index: u32) -> &Write {
        &self.flow.writes[index as usize]
    }

    /// Such as `raft.lua:17`.
    pub fn place(&self, line: SourceLine) -> String {
        format!("{}:{}", self.flow.files[line.file as usize], line.number)
    }

    /// Such as ` (raft.lua:17)`; empty if the line is unknown.
    pub fn place_of(&self, effect: &Effect) -> String {
        effect.line.map_or(String::new(), |line| format!(" ({})", self.place(line)))
    }

    /// The point that wrote the value of a read.
    pub fn writer(&self, read: &Read) -> Point {
        self.flow.writes[read.write as usize].point
    }

    /// The name of the variable or field of a read; empty: it has none.
    pub fn variable(&self, read: &Read) -> &str {
        self.flow.writes[read.write as usize].variable.as_deref().unwrap_or_default()
    }

    /// The violation as its program has found it.
    pub fn check_of(&self, found: &FoundViolation) -> Option<&Violation> {
        // Faults may have excused earlier ones.
        let is_due = |violation: &Violation| {
            let event = self.event(violation.point.activation as usize);
            event.at >= whole_microseconds(found.at) && Some(event.instance) == found.instance
        };
        let mut named = self.flow.violations.iter().filter(|violation| violation.name == found.name);
        named.clone().find(|violation| is_due(violation)).or_else(|| named.next_back())
    }

    pub fn is_timer(&self, id: EventId) -> bool {
        self.step(id).is_some_and(|step| step.is_timer)
    }

    /// Whether the event is a further receipt of a packet.
    pub fn is_duplicate(&self, id: EventId) -> bool {
        self.step(id).is_some_and(|step| step.is_duplicate)
    }

    pub fn has_sent(&self, id: EventId) -> bool {
        matches!(self.event(id).trigger, Trigger::Step(cause) if self.sending_steps.contains(&cause))
    }

    pub fn failed_call(&self, id: EventId) -> Option<&FailedCall> {
        self.event(id).failed_call.as_ref()
    }

    /// The points of its sender from which a message follows.
    pub fn senders(&self, message: &Message) -> impl Iterator<Item = Point> {
        let steps = [message.origin, message.call_receipt].into_iter().flatten();
        let events = steps.filter_map(|cause| {
            let is_earlier = |id: &&EventId| {
                self.failed_call(**id).is_some_and(|failed| failed.instruction < message.instruction)
            };
            let step = (message.from, cause);
            self.failures
                .get(&step)
                .and_then(|failures| failures.iter().rfind(is_earlier))
                .or(self.events.get(&step))
        });
        events.map(|&event| Point { activation: event as u32, instruction: message.instruction })
    }

    /// The last timers, receipts, starts and failed calls of a node up to a time, the latest first. They share one microsecond.
    pub fn last_events(&self, node: u32, until: Duration) -> Vec<EventId> {
        let is_candidate = |id: &EventId| {
            let event = self.event(*id);
            let is_real = matches!(event.trigger, Trigger::Start(_))
                || self.step(*id).is_some()
                || event.failed_call.is_some();
            event.instance == node && event.at <= until && is_real
        };
        let mut events: Vec<EventId> = (0..self.flow.activations.len()).filter(is_candidate).collect();
        let last = events.iter().map(|&id| self.event(id).last_run(until)).max();
        events.retain(|&id| Some(self.event(id).last_run(until)) == last);
        events.sort_by_key(|&id| std::cmp::Reverse(self.order(id)));
        events
    }

    /// The end of a node's last event up to a time.
    pub fn last_point(&self, node: u32, until: Duration) -> Option<Point> {
        self.last_events(node, until).first().copied().map(end_of)
    }

    /// The last message that a node has received up to a time.
    pub fn last_receipt(&self, node: u32, until: Duration) -> Option<EventId> {
        let is_receipt = |id: &EventId| {
            self.received(*id).is_some_and(|message| message.to == node && !message.content.is_upkeep())
        };
        (0..self.flow.activations.len())
            .filter(is_receipt)
            .filter(|&id| self.event(id).at <= until)
            .max_by_key(|&id| self.order(id))
    }

    /// Sorts events as they happened.
    pub fn order(&self, id: EventId) -> (Duration, Cause, u32) {
        let event = self.event(id);
        let cause = if let Trigger::Step(cause) = event.trigger { cause } else { 0 };
        (event.at, cause, event.failed_call.as_ref().map_or(0, |failed| failed.instruction))
    }
}
