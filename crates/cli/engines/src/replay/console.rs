//! The prompt of `splay replay --until`. The simulation is paused, on an OS thread of its own.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use splay_common::failure::{Failure, STATUS_BROKEN, STATUS_DIFFERS};
use splay_model::quantity::{duration_text, positive_duration};
use splay_runtime::host::{Completion, EvaluationOutcome, OutputStream};
use splay_simulator::Simulation;

use super::cancellation::{Cancellation, Target};
use super::evaluate::evaluate;
use super::inspect;
use super::rerun::Setup;
use super::stepper::{EventFilter, NodeEvent, Stepper};
use crate::prompt::{self, EVENT_QUEUE_LENGTH, Session, SessionEvent};
use crate::sim::compare::describe_difference;
use crate::sim::recording::Header;

const HELP: [&str; 14] = [
    ":instance N       switch to instance N",
    ":globals          show the instance's global variables",
    ":threads          show its threads, their local variables and what they're waiting for",
    ":exposed          show the state that global checks see (check.expose)",
    ":timers           list its timers",
    ":sockets          list its sockets",
    ":flight           list its packets in flight, or everyone's with `:flight all`",
    ":go TIME          advance virtual time by TIME, such as :go 1s",
    ":next [N] [KIND]  step to the next message or timer, optionally filtered: :next 3 vote",
    ":back [N] [KIND]  step to the previous one, or rewind with `:back 2s`",
    ":until EXPR       continue until a Lua expression is true in the instance: :until term > 3",
    ":watch EXPR       continue until its value changes",
    ":time             show the virtual time",
    "Anything else is Lua, evaluated in the instance.",
];

/// The lines that a command prints, or its error.
type Answer = Result<Vec<String>, String>;

enum ConsoleRequest {
    Line(String),
    Complete { line: String, answer: Sender<Completion> },
}

/// The session of the prompt.
struct Console {
    requests: Sender<ConsoleRequest>,
    cancellation: Cancellation,
}

impl Session for Console {
    fn evaluate(&self, code: String) {
        // If the simulation is gone, the prompt has received its end.
        let _ = self.requests.send(ConsoleRequest::Line(code));
    }

    fn cancel(&self) {
        self.cancellation.request();
    }

    fn complete(&self, line: &str) -> Completion {
        let (answer, answered) = crossbeam_channel::bounded(1);
        let _ = self.requests.send(ConsoleRequest::Complete { line: line.to_owned(), answer });
        answered.recv().unwrap_or_default()
    }
}

/// Runs the simulation up to `until`, then opens a prompt or evaluates `code`.
pub fn open(
    setup: Setup,
    until: Duration,
    instance: u32,
    header: &Header,
    code: Vec<String>,
) -> Result<ExitCode, Failure> {
    let (requests, received) = crossbeam_channel::unbounded();
    let (events, received_events) = crossbeam_channel::bounded(EVENT_QUEUE_LENGTH);
    let (ready, became_ready) = crossbeam_channel::bounded(1);
    let console = Console { requests, cancellation: Cancellation::default() };
    let cancellation = console.cancellation.clone();
    let body = move || {
        let mut run = match Stepper::new(setup, cancellation.clone()) {
            Ok(run) => run,
            Err(failure) => return drop(ready.send(Err(failure))),
        };
        let ran = run
            .go_to(until)
            .and_then(|()| beyond_end(&mut run).map_or(Ok(()), |text| Err(Failure::Usage(text))));
        let _ = ready.send(ran.map(|()| (run.simulation().now(), difference(run.simulation()))));
        let paused = PausedSimulation { run, instance, events, evaluations: 0, cancellation };
        paused.serve(&received);
    };
    std::thread::Builder::new().name("simulation".to_owned()).spawn(body).map_err(Failure::Worker)?;
    let broke = || Failure::Worker(std::io::Error::other("the simulation crashed"));
    let (now, difference) = became_ready.recv().map_err(|_| broke())??;
    if let Some(text) = difference {
        splay_common::failure::print_status(&super::other_release::explain(&header.version, &text));
        return Ok(ExitCode::from(STATUS_DIFFERS));
    }
    if !code.is_empty() {
        return prompt::evaluate_all(&console, received_events, code);
    }
    let banner = format!(
        "instance {instance} of {} of {} at {} of virtual time; :help lists commands, Ctrl-D exits",
        header.instances,
        header.name,
        duration_text(now)
    );
    prompt::run_prompt(Arc::new(console), received_events, &banner)
}

/// Says so if the run has passed the end of its recording.
fn beyond_end(run: &mut Stepper) -> Option<String> {
    run.passed_end().map(|end| format!("the recorded run ends at {}", duration_text(end)))
}

/// Describes the difference between run and recording.
fn difference(simulation: &Simulation) -> Option<String> {
    let recorder = simulation.recorder();
    let recorder = recorder.borrow();
    recorder.difference().map(|difference| describe_difference(difference, ["recorded", "now"]))
}

/// A paused simulation.
struct PausedSimulation {
    run: Stepper,
    instance: u32,
    events: Sender<SessionEvent>,
    evaluations: u64,
    cancellation: Cancellation,
}

impl PausedSimulation {
    fn serve(mut self, received: &Receiver<ConsoleRequest>) {
        for ask in received {
            self.cancellation.reset();
            let served = match ask {
                ConsoleRequest::Complete { line, answer } => {
                    drop(answer.send(self.run.simulation().worker().complete(self.instance, &line)));
                    Ok(())
                }
                ConsoleRequest::Line(line) => match line.trim().strip_prefix(':') {
                    Some(command) => self.execute(command),
                    None => {
                        self.evaluate(&line);
                        Ok(())
                    }
                },
            };
            if let Err(failure) = served {
                let message = failure.to_string();
                let _ = self.events.send(SessionEvent::Gone { message, status: STATUS_BROKEN });
                return;
            }
        }
    }

    fn print_lines(&self, lines: impl IntoIterator<Item = String>) {
        for line in lines {
            let _ =
                self.events.send(SessionEvent::Line { stream: OutputStream::Out, line: line.into_bytes() });
        }
    }

    fn end_evaluation(&self, outcome: EvaluationOutcome) {
        let _ = self.events.send(SessionEvent::Over(outcome));
    }

    fn execute(&mut self, command: &str) -> Result<(), Failure> {
        let (name, rest) = command.split_once(char::is_whitespace).unwrap_or((command, ""));
        let rest = rest.trim();
        let instance = self.instance;
        let gone = || Err(format!("instance {instance} has ended"));
        let start = self.run.begin_command();
        let lines: Answer = match name {
            "help" => Ok(HELP.map(str::to_owned).to_vec()),
            "time" => {
                Ok(vec![duration_text(Duration::from_micros(self.run.simulation().now().as_micros() as u64))])
            }
            "instance" => match rest.parse::<u32>() {
                Ok(number) if (1..=self.run.simulation().instances()).contains(&number) => {
                    self.instance = number;
                    Ok(Vec::new())
                }
                _ => Err(format!("expected an instance from 1 to {}", self.run.simulation().instances())),
            },
            "globals" => {
                self.evaluate(inspect::GLOBALS);
                return Ok(());
            }
            "threads" => inspect::threads(self.run.simulation(), instance).map_or_else(gone, Ok),
            "exposed" => Ok(inspect::exposed(self.run.simulation(), instance)),
            "timers" => inspect::timers(self.run.simulation(), instance).map_or_else(gone, Ok),
            "sockets" => Ok(inspect::sockets(self.run.simulation(), instance)),
            "flight" if rest == "all" => Ok(inspect::flight(self.run.simulation(), None)),
            "flight" => Ok(inspect::flight(self.run.simulation(), Some(instance))),
            "go" => match positive_duration(rest) {
                Err(error) => Err(format!(":go TIME: {error}")),
                Ok(time) => self.go(|now| now + time)?,
            },
            "next" | "back" => {
                match (EventFilter::parse(rest, self.run.simulation().instances()), positive_duration(rest)) {
                    (Ok(filter), _) if name == "next" => self.next(&filter)?,
                    (Ok(filter), _) => {
                        let events = self.run.back(&filter)?;
                        self.arrive(&events)
                    }
                    (Err(_), Ok(time)) if name == "back" && rest.ends_with(char::is_alphabetic) => {
                        self.go(|now| now.saturating_sub(time))?
                    }
                    (Err(error), _) => Err(error),
                }
            }
            "until" | "watch" if rest.is_empty() => Err(format!(":{name} needs a Lua expression")),
            "until" => self.follow(rest, "the expression never became true", |_, value| {
                !matches!(value, "" | "nil" | "false")
            })?,
            "watch" => self.follow(rest, "the value never changed", |first, value| first != Some(value))?,
            _ => Err(format!("unknown command :{name}; :help lists the commands")),
        };
        match self.run.end_command(start)?.map_or(lines, Err) {
            Ok(lines) => {
                self.print_lines(lines);
                self.end_evaluation(EvaluationOutcome::Values(Vec::new()));
            }
            Err(error) => self.end_evaluation(EvaluationOutcome::Error(error)),
        }
        Ok(())
    }

    fn go(&mut self, from_now: impl FnOnce(Duration) -> Duration) -> Result<Answer, Failure> {
        let start = self.run.simulation().now();
        self.run.go_to(from_now(start))?;
        if let Some(text) = beyond_end(&mut self.run) {
            self.run.go_to(start)?;
            return Ok(Err(text));
        }
        Ok(difference(self.run.simulation()).map_or(Ok(Vec::new()), Err))
    }

    fn next(&mut self, filter: &EventFilter) -> Result<Answer, Failure> {
        let start = self.run.simulation().now();
        while let Some(mut events) = self.run.next_instant()? {
            events.retain(|event| filter.selects(event));
            if !events.is_empty() {
                return Ok(self.arrive(&events));
            }
        }
        self.give_up(start, "no such event")
    }

    /// Shows the events at which a step has ended, and turns to the instance of the last.
    fn arrive(&mut self, events: &[NodeEvent]) -> Answer {
        self.instance = events.last().ok_or("no such event so far")?.node;
        Ok(events.iter().map(NodeEvent::to_string).collect())
    }

    /// Goes on until an expression has a value that `is_reached` accepts. That also gets the first value, if the instance was up.
    fn follow(
        &mut self,
        code: &str,
        missing: &str,
        is_reached: impl Fn(Option<&str>, &str) -> bool,
    ) -> Result<Answer, Failure> {
        let (start, instance) = (self.run.simulation().now(), self.instance);
        // Parentheses refuse a statement, such as `term = 3` for `term == 3`.
        let code = &format!("({code}\n)");
        let first = self.run.simulation().worker().peek(instance, code);
        let (mut value, mut events) = (first.clone(), Vec::new());
        loop {
            match value.take() {
                Some(Err(error)) => return Ok(Err(error)),
                Some(Ok(value)) if is_reached(first.iter().flatten().map(String::as_str).next(), &value) => {
                    return Ok(Ok(events.iter().map(NodeEvent::to_string).chain([value]).collect()));
                }
                _ => {}
            }
            let Some(all) = self.run.next_instant()? else { return self.give_up(start, missing) };
            // An instant without events can have the end of a wait for the disk.
            let may_have_changed = all.is_empty() || all.iter().any(|event| event.node == instance);
            events = all.into_iter().filter(|event| event.node == instance).collect();
            value = may_have_changed.then(|| self.run.simulation().worker().peek(instance, code)).flatten();
        }
    }

    /// Says why a search has ended. If that is the end of the run, it returns to its start, so that a typing error loses nothing.
    fn give_up(&mut self, start: Duration, missing: &str) -> Result<Answer, Failure> {
        let at = duration_text(self.run.simulation().now());
        if self.run.is_cancelled() {
            return Ok(Err(format!("interrupted at {at}")));
        }
        if let Some(text) = difference(self.run.simulation()).filter(|_| self.run.passed_end().is_none()) {
            return Ok(Err(text));
        }
        self.run.go_to(start)?;
        Ok(Err(format!("{missing} before the run ended at {at}")))
    }

    fn evaluate(&mut self, code: &str) {
        self.evaluations += 1;
        let interrupter = self.run.simulation().worker().interrupter(self.instance);
        self.cancellation.set_target(interrupter.map(Target::Evaluation));
        let print = |stream, line| drop(self.events.send(SessionEvent::Line { stream, line }));
        let outcome = evaluate(self.run.simulation(), self.instance, self.evaluations, code, print);
        self.end_evaluation(outcome);
    }
}
