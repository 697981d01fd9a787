//! The prompt of `splay replay --until`. The simulation is paused, on an OS thread of its own.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use splay_model::quantity::{duration_text, positive_duration};
use splay_runtime::host::{Completion, EvaluationOutcome, OutputStream};
use splay_simulator::Simulation;

use super::evaluate::evaluate;
use super::inspect;
use super::rerun::{Setup, run_to};
use crate::failure::{Failure, STATUS_BROKEN};
use crate::prompt::{self, EVENT_QUEUE_LENGTH, Session, SessionEvent};
use crate::sim::compare::{STATUS_DIFFERS, describe_difference};
use crate::sim::recording::Header;

const HELP: [&str; 10] = [
    ":instance N   look at instance N from now on",
    ":globals      the globals of its application",
    ":threads      its threads, what each waits for, where, and with which local variables",
    ":exposed      the state that global checks see (check.expose)",
    ":timers       its timers",
    ":sockets      its sockets",
    ":flight       packets in flight to or from it; `:flight all`: all packets",
    ":go TIME      advance virtual time by TIME, such as :go 1s",
    ":time         the virtual time",
    "Anything else is Lua, evaluated in the instance.",
];

enum ConsoleRequest {
    Line(String),
    Complete { line: String, answer: Sender<Completion> },
}

/// The session of the prompt.
struct Console {
    requests: Sender<ConsoleRequest>,
}

impl Session for Console {
    fn evaluate(&self, code: String) {
        // If the simulation is gone, the prompt has received its end.
        let _ = self.requests.send(ConsoleRequest::Line(code));
    }

    fn cancel(&self) {
        // Only `:go` takes long, and it must finish.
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
    let body = move || {
        let (mut simulation, _scratch) = match setup.begin() {
            Ok(begun) => begun,
            Err(failure) => return drop(ready.send(Err(failure))),
        };
        let ran = run_to(&mut simulation, until);
        let _ = ready.send(ran.map(|()| (simulation.now(), difference(&simulation))));
        let paused = PausedSimulation { simulation, instance, events, evaluations: 0, limit: until };
        paused.serve(&received);
    };
    std::thread::Builder::new().name("simulation".to_owned()).spawn(body).map_err(Failure::Worker)?;
    let broke = || Failure::Worker(std::io::Error::other("the simulation crashed"));
    let (now, difference) = became_ready.recv().map_err(|_| broke())??;
    if let Some(text) = difference {
        crate::failure::print_status(&header.explain(&text));
        return Ok(ExitCode::from(STATUS_DIFFERS));
    }
    if !code.is_empty() {
        return prompt::evaluate_all(&Console { requests }, received_events, code);
    }
    let banner = format!(
        "instance {instance} of {} of {} at {} of virtual time; :help lists commands, Ctrl-D leaves",
        header.instances,
        header.name,
        duration_text(now)
    );
    prompt::run_prompt(Arc::new(Console { requests }), received_events, &banner)
}

/// Describes the difference between run and recording.
fn difference(simulation: &Simulation) -> Option<String> {
    let recorder = simulation.recorder();
    let recorder = recorder.borrow();
    recorder.difference().map(|difference| describe_difference(difference, ["recorded", "now"]))
}

/// A paused simulation.
struct PausedSimulation {
    simulation: Simulation,
    instance: u32,
    events: Sender<SessionEvent>,
    evaluations: u64,
    /// Virtual time at which it is paused.
    limit: Duration,
}

impl PausedSimulation {
    fn serve(mut self, received: &Receiver<ConsoleRequest>) {
        for ask in received {
            let served = match ask {
                ConsoleRequest::Complete { line, answer } => {
                    drop(answer.send(self.simulation.worker().complete(self.instance, &line)));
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
        let lines: Result<Vec<String>, String> = match name {
            "help" => Ok(HELP.map(str::to_owned).to_vec()),
            "time" => Ok(vec![duration_text(self.simulation.now())]),
            "instance" => match rest.parse::<u32>() {
                Ok(number) if (1..=self.simulation.instances()).contains(&number) => {
                    self.instance = number;
                    Ok(Vec::new())
                }
                _ => Err(format!("there are instances 1 to {}", self.simulation.instances())),
            },
            "globals" => {
                self.evaluate(inspect::GLOBALS);
                return Ok(());
            }
            "threads" => inspect::threads(&mut self.simulation, instance).map_or_else(gone, Ok),
            "exposed" => Ok(inspect::exposed(&mut self.simulation, instance)),
            "timers" => inspect::timers(&mut self.simulation, instance).map_or_else(gone, Ok),
            "sockets" => Ok(inspect::sockets(&mut self.simulation, instance)),
            "flight" if rest == "all" => Ok(inspect::flight(&mut self.simulation, None)),
            "flight" => Ok(inspect::flight(&mut self.simulation, Some(instance))),
            "go" => match positive_duration(rest) {
                Err(error) => Err(format!(":go TIME: {error}")),
                Ok(time) => {
                    self.limit = self.simulation.now() + time;
                    run_to(&mut self.simulation, self.limit)?;
                    difference(&self.simulation).map_or(Ok(()), Err).map(|()| Vec::new())
                }
            },
            _ => Err(format!("no command :{name}; :help lists them")),
        };
        match lines {
            Ok(lines) => {
                self.print_lines(lines);
                self.end_evaluation(EvaluationOutcome::Values(Vec::new()));
            }
            Err(error) => self.end_evaluation(EvaluationOutcome::Error(error)),
        }
        Ok(())
    }

    fn evaluate(&mut self, code: &str) {
        self.evaluations += 1;
        let print = |stream, line| drop(self.events.send(SessionEvent::Line { stream, line }));
        let outcome = evaluate(&mut self.simulation, self.instance, self.evaluations, code, print);
        self.end_evaluation(outcome);
    }
}
