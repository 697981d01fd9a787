//! Fills in the options of a run over real sockets.

use std::time::Duration;

use splay_common::failure::Failure;
use splay_common::pool::cores;
use splay_model::Limits;
use splay_model::quantity::duration_text;
use splay_protocol::submission::PlaceOrder;

use super::args::{Jit, RunArgs};
use crate::input::churn::{ExpandedChurn, Origin};
use crate::input::groups::{check_pins, divide};
use crate::spec::{DEFAULT_PORT, RELEASE, RunSpec, SANDBOX_MEMORY_BYTES, check_only};

impl RunSpec {
    /// Fills in defaults and rejects invalid combinations.
    pub fn resolve(args: &RunArgs, churn: Option<&ExpandedChurn>) -> Result<RunSpec, Failure> {
        let (instances, groups) = divide(&args.instance.groups, args.instances, churn, u16::MAX.into())?;
        let topology_places = args.topology_places.into();
        check_pins(&groups, args.topology.as_deref(), topology_places == PlaceOrder::Shuffled)?;
        check_only(args.output.only.as_ref(), instances)?;
        let name = args.app.file_stem().map_or("app".into(), |stem| stem.to_string_lossy());
        let mut spec = RunSpec {
            machines: None,
            twins: Vec::new(),
            groups,
            version: RELEASE.to_owned(),
            files: None,
            command_line: Vec::new(),
            working_directory: std::env::current_dir().ok(),
            app: args.app.clone(),
            name: name.into_owned(),
            instances,
            first_port: args.first_port.unwrap_or(DEFAULT_PORT),
            list_type: args.instance.list_type.into(),
            list_size: args.instance.list_size.filter(|&size| size > 0),
            seed: args.seed(),
            churn: args.scenario.churn.churn.clone(),
            initial_instances: args.initial_instances(),
            faults: args.scenario.faults.clone(),
            churn_seed: churn.and_then(|churn| match churn.origin {
                Origin::Script { seed, .. } => Some(seed),
                Origin::Trace => None,
            }),
            grace: args.scenario.churn.grace,
            time_limit: args.time_limit,
            check_time: args.results.check_time,
            sandbox: args.instance.sandbox,
            topology: args.topology.clone().or_else(|| args.topology_of_latency.clone()),
            topology_places,
            queues: args.queues.queues(),
            workers: args.workers.unwrap_or(cores() as u32).min(instances),
            jit: match args.jit {
                Jit::On => true,
                Jit::Off => false,
                Jit::Auto => Jit::automatic(instances, args.instance.sandbox) == Jit::On,
            },
            slice: args.slice.0,
            max_memory_bytes: args.instance.memory.or(args.instance.sandbox.then_some(SANDBOX_MEMORY_BYTES)),
            plot: args.output.plot.clone(),
            arguments: args.instance.arguments.clone(),
            simulation: None,
        };
        spec.command_line = spec.spell_out();
        Ok(spec)
    }

    /// Changes the ports of all instances.
    pub fn move_to(&mut self, first_port: u16) {
        self.first_port = first_port;
        self.command_line = self.spell_out();
    }

    /// Makes these the options of a run on other machines. `own` has the further options of such a run.
    pub fn move_to_machines(&mut self, machines: String, own: Vec<(&str, String)>) {
        (self.sandbox, self.jit) = (true, false);
        self.machines = Some(machines.clone());
        self.command_line = self.spell_out_with([vec![("--on", machines)], own].concat());
    }

    /// The command line that repeats the run.
    fn spell_out(&self) -> Vec<String> {
        let mut own = Vec::new();
        if self.first_port != DEFAULT_PORT {
            own.push(("--first-port", self.first_port.to_string()));
        }
        if self.workers != self.instances.min(cores() as u32) {
            own.push(("--workers", self.workers.to_string()));
        }
        let jit = if self.jit { Jit::On } else { Jit::Off };
        if jit != Jit::automatic(self.instances, self.sandbox) {
            own.push(("--jit", jit.name().to_owned()));
        }
        self.spell_out_with(own)
    }

    fn spell_out_with(&self, mut own: Vec<(&str, String)>) -> Vec<String> {
        if self.slice != Some(Duration::from_millis(Limits::default().slice_milliseconds.into())) {
            own.push(("--slice", self.slice.map_or("off".to_owned(), duration_text)));
        }
        if let Some(topology) = &self.topology {
            own.push(("--topology", topology.clone()));
            if self.topology_places == PlaceOrder::Shuffled {
                own.push(("--topology-places", "shuffled".to_owned()));
            }
        }
        own.extend(self.queues.packets.map(|packets| ("--queue", packets.to_string())));
        own.extend(self.queues.is_fifo.then(|| ("--queueing", "fifo".to_owned())));
        self.words("run", own)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        run: RunArgs,
    }

    fn resolve(line: &[&str]) -> Result<RunSpec, Failure> {
        let words = ["run"].iter().chain(line);
        RunSpec::resolve(&Line::try_parse_from(words).expect("well-formed").run, None)
    }

    #[test]
    fn command_line_replays_itself() {
        let all = "dir/app.lua -n 5 --list-type random --list-size 3 --for 1m30s --seed 7 --sandbox \
            --workers 2 --jit off --slice 500ms --memory 64MB --topology star:latency=5ms \
            --topology-places shuffled --queue 7 --queueing fifo --plot ring --check-time 1m -- -x it's";
        let all: Vec<&str> = all.split(' ').collect();
        let first = resolve(&all).unwrap();
        let words: Vec<&str> = first.command_line[2..].iter().map(String::as_str).collect();
        assert_eq!(resolve(&words).unwrap(), first);
        assert_eq!(first.name, "app");
        let defaults = resolve(&["app.lua"]).unwrap();
        let words: Vec<&str> = defaults.command_line[2..].iter().map(String::as_str).collect();
        assert_eq!(resolve(&words).unwrap(), defaults);
    }

    #[test]
    fn defaults_follow_the_number_of_instances() {
        let one = resolve(&["app.lua"]).unwrap();
        assert!(one.jit && one.workers == 1 && one.max_memory_bytes.is_none());
        assert!(!resolve(&["app.lua", "-n", "5000"]).unwrap().jit);
        assert_eq!(resolve(&["app.lua", "--sandbox"]).unwrap().max_memory_bytes, Some(20 << 20));
        assert_eq!(resolve(&["app.lua", "--list-size", "0"]).unwrap().list_size, None);
    }

    #[test]
    fn only_instances_that_exist() {
        let error = resolve(&["app.lua", "-n", "3", "--only", "2,4"]).unwrap_err();
        assert_eq!(error.to_string(), "--only names instance 4, but the run has only 3");
    }
}
