//! The options that only a simulation has, and how they're resolved into a spec.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use clap::{Args, ValueEnum, ValueHint};
use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_model::processor::CpuModel;
use splay_model::quantity::positive_duration;
use splay_model::seed::Seed;
use splay_simulator::simulation::{MAX_INSTANCES, SLICE};

use super::args::SimArgs;
use super::port::Port;
use super::task::SimTask;
use super::{options, saved_failure};
use crate::input::groups::{check_pins, divide};
use crate::input::jit::Jit;
use crate::input::network_options::NetworkOptions;
use crate::input::options::{choice_name, options, written_as};
use crate::input::scenario::Scenario;
use crate::spec::{Common, Engine, RunSpec, Syntax, json};

pub type SimSpec = RunSpec<Sim>;

options!(
    #[derive(Debug, Clone, PartialEq, Args, Serialize, Deserialize)]
    pub struct Sim {
        #[command(flatten)]
        pub network: NetworkOptions,
        /// Give every instance this port, on its own address. With `auto`, the seed chooses it.
        #[arg(long = "first-port", value_name = "P", default_value = "auto")]
        #[arg(help_heading = "Network", hide_short_help = true)]
        #[serde(flatten)]
        pub port: Port,
        /// Run all instances in one Lua state, or each in its own.
        ///
        /// One state needs much less memory. `auto` chooses it above 64 instances.
        #[arg(long, value_name = "MODE", default_value = "auto")]
        #[arg(help_heading = "Run", hide_short_help = true)]
        pub lua_states: LuaStates,
        /// Collect garbage when it reaches this percentage of live data [default: 220%, but from 8 to 128 MiB of
        /// garbage, and from 40% to 500%; 40% with less than 2 GiB of memory].
        ///
        /// Applies only to a shared Lua state. Higher values use more memory but run faster.
        #[arg(long, value_name = "PERCENT", help_heading = "Run", hide_short_help = true)]
        #[serde(rename = "garbage_percent", skip_serializing_if = "Option::is_none")]
        pub garbage: Option<GarbagePercent>,
        /// Charge virtual time for computation: `off`, or costs such as resume=20us,send=2us,receive=3us,byte=1ns.
        ///
        /// `resume` applies whenever a thread resumes, `send` and `receive` to each message, call and reply, and
        /// `byte` to each byte that a node sends or receives.
        #[arg(long, value_name = "MODEL", default_value = "off")]
        #[arg(help_heading = "Instances", hide_short_help = true)]
        #[serde(flatten, with = "CostKeys")]
        pub cpu_model: CpuModel,
        /// Only `splay sim` has flags for these.
        #[arg(skip)]
        #[serde(flatten)]
        pub rules: SearchRules,
        /// Compile Lua to machine code: `auto`, `on` or `off`. By itself, --jit means on.
        ///
        /// This changes only the speed. `auto` compiles in a large simulation, for as long as that pays off.
        #[arg(long, value_name = "WHEN", default_value = "auto", hide_possible_values = true)]
        #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "on")]
        #[arg(help_heading = "Run", hide_short_help = true)]
        #[serde(flatten, with = "JitKeys")]
        pub jit: Jit,
    }
);

options!(
    // A hunt or an exploration chooses these for each of its runs. The flags let users repeat such a run.
    #[derive(Debug, Clone, Default, PartialEq, Args, Serialize, Deserialize)]
    #[serde(default)]
    pub struct SearchRules {
        /// Order messages and timers according to this schedule from `splay explore`.
        #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
        #[arg(help_heading = "Run", hide_short_help = true)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub schedule: Option<PathBuf>,
        /// Treat the proof.judge verdict as a check that applies after this virtual time, as a hunt does.
        #[arg(long, value_name = "TIME", value_parser = positive_duration)]
        #[arg(help_heading = "Run", hide_short_help = true)]
        #[serde(rename = "judge_after_seconds", with = "json::optional_seconds")]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub judge_after: Option<Duration>,
        /// Continue past a missed check.eventually deadline if a fault or --schedule may have caused it, as a
        /// hunt does.
        #[arg(long, help_heading = "Run", hide_short_help = true)]
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub excuse_deadlines: bool,
    }
);

impl Engine for Sim {
    const KIND: splay_report::Engine = splay_report::Engine::Simulator;

    fn command_line(spec: &SimSpec) -> Vec<String> {
        spec.command_line_with(&[])
    }

    fn setting(_: &SimSpec) -> String {
        "a simulated network".to_owned()
    }

    fn fixed_keys() -> serde_json::Value {
        serde_json::json!({ "workers": 1, "slice_seconds": SLICE.as_secs_f64() })
    }

    fn first_port(&self) -> u16 {
        self.port.number
    }

    fn topology(&self) -> Option<&str> {
        self.network.topology()
    }

    fn schedule(&self) -> Option<&Path> {
        self.rules.schedule.as_deref()
    }

    fn judge_after(&self) -> Option<Duration> {
        self.rules.judge_after
    }
}

impl SimSpec {
    /// The resolved spec of a `splay sim` command.
    pub fn simulated(args: &SimArgs) -> Result<SimSpec, Failure> {
        Ok(SimTask::of(args).resolve()?.spec)
    }

    /// Counts the instances, fills in the defaults, and rejects options that don't work together.
    pub fn resolve(self) -> Result<SimSpec, Failure> {
        Ok(self.resolve_with_scripts()?.0)
    }

    fn resolve_with_scripts(mut self) -> Result<(SimSpec, Scenario), Failure> {
        let Common { churn, faults, .. } = &self.common;
        // Other processes and replays read the files again.
        if let Some(path) = [churn, faults].into_iter().flatten().find(|path| is_pipe(path)) {
            let reason =
                "a simulation reads --churn and --faults again, so it needs a regular file, not a pipe";
            return Err(Failure::Usage(format!("{}: {reason}", path.display())));
        }
        if self.engine.rules.schedule.is_some() && (faults.is_some() || self.shapes_network()) {
            let text = "--schedule decides when messages arrive: faults and network options don't apply";
            return Err(Failure::Usage(text.into()));
        }
        if self.common.sandbox {
            self.read_header()?;
        }
        let scenario = self.count_instances()?;
        if self.common.time_limit.is_none() {
            (self.common.time_limit, self.has_default_limit) = (Some(default_time_limit(&scenario)), true);
        }
        check_pins(&self.groups, self.engine.topology(), self.engine.place_order())?;
        fill_defaults(&mut self.common, &mut self.engine, self.instances);
        self.check_modes()?;
        Ok((self, scenario))
    }

    /// Refuses a [mistaken request](RunSpec::check_request) for a new run. The spec isn't resolved yet.
    pub fn check(&self) -> Result<(), Failure> {
        self.engine.network.check_units()?;
        // A hunt has shortened this run, perhaps under the rules of another release.
        if saved_failure::is_repeated_by(self)? {
            return Ok(());
        }
        self.common.check_lists()?;
        let (spec, scenario) = self.clone().resolve_with_scripts()?;
        let has_bandwidth = || Ok(options::limits_bandwidth(&options::network(&spec)?));
        spec.check_request(&scenario, spec.engine.network.queues(), has_bandwidth)
    }

    /// The same run with another seed and number of nodes. With churn, the script decides the number of nodes instead.
    pub fn varied(&self, seed: Seed, nodes: u32) -> Result<SimSpec, Failure> {
        let mut spec = self.clone();
        spec.common.set_seed(seed);
        spec.engine.port.choose(seed);
        if spec.common.churn.is_none() {
            spec.common.size = nodes;
        }
        spec.count_instances()?;
        Ok(spec)
    }

    /// Whether the user's options or groups give the network any properties. Ask before the spec is resolved.
    pub fn shapes_network(&self) -> bool {
        !self.engine.network.is_default() || self.common.groups.iter().any(|group| group.sets_access())
    }

    /// The command that repeats the run, with `more` words after its flags.
    pub fn command_line_with(&self, more: &[String]) -> Vec<String> {
        static SYNTAX: LazyLock<Syntax<Sim>> = LazyLock::new(|| Syntax::of::<SimArgs>("sim"));
        let time_limit = if self.has_default_limit { None } else { self.common.time_limit };
        let options = (Common { time_limit, ..self.common.clone() }, self.engine.clone());
        SYNTAX.command_line(options, |common, engine| fill_defaults(common, engine, self.instances), more)
    }

    /// Determines the nodes, their groups and their twins. Fails if the faults don't fit them.
    fn count_instances(&mut self) -> Result<Scenario, Failure> {
        let scenario = self.load_scenario()?;
        let (nodes, groups) =
            divide(&self.common.groups, self.common.size, scenario.churn.as_ref(), MAX_INSTANCES)?;
        let scenario = scenario.with_groups(&groups, nodes, &self.site_source())?;
        self.twins = scenario.twins(nodes)?;
        self.set_nodes(nodes, groups);
        scenario.fault_plan(self.instances, self.seed())?;
        Ok(scenario)
    }

    /// Rejects the options that need other Lua states, or the interpreter.
    fn check_modes(&self) -> Result<(), Failure> {
        let refusal = match self.engine.lua_states {
            LuaStates::Shared if self.common.sandbox => {
                "--lua-states shared is not available with --sandbox, which isolates each instance in a Lua state of its own"
            }
            LuaStates::Shared if self.common.max_memory_bytes.is_some() => {
                "--lua-states shared is not available with --memory: instances that share a heap have no limit of their own"
            }
            LuaStates::Separate if self.engine.garbage.is_some() => {
                "--garbage needs a shared Lua state: more than 64 instances or --lua-states shared, without --sandbox and --memory"
            }
            _ if self.engine.jit == Jit::On && self.common.sandbox => "--jit is not available with --sandbox",
            _ => return Ok(()),
        };
        Err(Failure::Usage(refusal.into()))
    }
}

/// Without `--for`, a simulation ends after this time, unless its scripts last longer.
pub(super) const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(3600);

fn default_time_limit(scenario: &Scenario) -> Duration {
    match scenario.stop().filter(|stop| *stop >= DEFAULT_TIME_LIMIT) {
        // The script ends the run itself, and its last nodes may need time to leave gracefully.
        Some(stop) => scenario.end().max(stop + DEFAULT_TIME_LIMIT),
        None => scenario.end().max(DEFAULT_TIME_LIMIT),
    }
}

/// `--jit auto` stays, because the simulator decides during the run.
fn fill_defaults(common: &mut Common, engine: &mut Sim, instances: u32) {
    common.fill_defaults();
    engine.network.fill_defaults();
    engine.port.choose(common.seed());
    if engine.lua_states == LuaStates::Auto {
        engine.lua_states =
            LuaStates::automatic(instances, common.sandbox, common.max_memory_bytes.is_some());
    }
}

/// Whether a path is standard input or another pipe, which can be read only once.
fn is_pipe(path: &Path) -> bool {
    path.as_os_str() == "-" || path.metadata().is_ok_and(|metadata| metadata.file_type().is_fifo())
}

/// The value of `--lua-states`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LuaStates {
    /// Shared if there are more than 64 instances, unless you pass --sandbox or --memory.
    Auto,
    /// One state for all instances, which makes large runs much faster and uses far less memory.
    Shared,
    /// One state per instance, with its own heap, debug hook and ffi types.
    Separate,
}

/// `--lua-states auto` keeps up to this many instances separate. With more, memory and the processor's caches decide the speed.
const MAX_SEPARATE_INSTANCES: u32 = 64;

impl LuaStates {
    /// What `auto` means for a run: [`LuaStates::Shared`] or [`LuaStates::Separate`]. `instances` counts every node that
    /// churn starts, and twins.
    pub fn automatic(instances: u32, sandbox: bool, has_memory_limit: bool) -> LuaStates {
        if instances > MAX_SEPARATE_INSTANCES && !sandbox && !has_memory_limit {
            LuaStates::Shared
        } else {
            LuaStates::Separate
        }
    }
}

/// The value of `--garbage`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GarbagePercent(pub u32);

impl FromStr for GarbagePercent {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let percent = text.strip_suffix('%').and_then(|number| number.trim().parse().ok());
        let percent = percent.filter(|percent| (10..=2000).contains(percent));
        percent.map(GarbagePercent).ok_or("must be from 10% to 2000%, with the percent sign")
    }
}

/// The JSON form of `--cpu-model`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct CostKeys {
    #[serde(with = "json::seconds")]
    resume_cost_seconds: Duration,
    #[serde(with = "json::seconds", skip_serializing_if = "Duration::is_zero")]
    send_cost_seconds: Duration,
    #[serde(with = "json::seconds", skip_serializing_if = "Duration::is_zero")]
    receive_cost_seconds: Duration,
    #[serde(skip_serializing_if = "Option::is_none")]
    byte_cost_seconds: Option<f64>,
}

impl CostKeys {
    fn serialize<S: serde::Serializer>(model: &CpuModel, serializer: S) -> Result<S::Ok, S::Error> {
        let keys = CostKeys {
            resume_cost_seconds: model.resume,
            send_cost_seconds: model.send,
            receive_cost_seconds: model.receive,
            byte_cost_seconds: (model.byte_ps > 0).then(|| model.byte_ps as f64 / 1e12),
        };
        Serialize::serialize(&keys, serializer)
    }

    fn deserialize<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<CpuModel, D::Error> {
        let keys: CostKeys = Deserialize::deserialize(deserializer)?;
        Ok(CpuModel {
            resume: keys.resume_cost_seconds,
            send: keys.send_cost_seconds,
            receive: keys.receive_cost_seconds,
            byte_ps: (keys.byte_cost_seconds.unwrap_or_default() * 1e12).round() as u64,
        })
    }
}

written_as! {
    LuaStates => choice_name;
    GarbagePercent => |percent| format!("{}%", percent.0);
    CpuModel => ToString::to_string;
}

/// The JSON form of `--jit`. Scripts expect a boolean in `jit`, so the third value takes a second key.
#[derive(Serialize, Deserialize)]
struct JitKeys {
    jit: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    jit_off: bool,
}

impl JitKeys {
    fn serialize<S: serde::Serializer>(jit: &Jit, serializer: S) -> Result<S::Ok, S::Error> {
        Serialize::serialize(&JitKeys { jit: *jit == Jit::On, jit_off: *jit == Jit::Off }, serializer)
    }

    fn deserialize<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Jit, D::Error> {
        Ok(match Deserialize::deserialize(deserializer)? {
            JitKeys { jit: true, .. } => Jit::On,
            JitKeys { jit_off: true, .. } => Jit::Off,
            JitKeys { .. } => Jit::Auto,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lua_states_follow_the_size_unless_they_are_chosen() {
        let shares = |line: &str| {
            let words: Vec<&str> = line.split(' ').collect();
            let spec = SimSpec::simulated(&SimArgs::from_words(&words).expect("well-formed"));
            spec.map(|spec| spec.engine.lua_states == LuaStates::Shared).map_err(|error| error.to_string())
        };
        for (line, expected) in [
            ("app.lua -n 64", false),
            ("app.lua -n 65", true),
            ("app.lua -n 65 --sandbox", false),
            ("app.lua -n 65 --memory 1MB", false),
            ("app.lua -n 65 --lua-states separate", false),
            ("app.lua --lua-states shared", true),
        ] {
            assert_eq!(shares(line), Ok(expected), "{line}");
        }
        for (line, option) in [
            ("app.lua --lua-states shared --sandbox", "with --sandbox"),
            ("app.lua --lua-states shared --memory 1MB", "with --memory"),
            ("app.lua -n 65 --lua-states separate --garbage 50%", "--garbage needs"),
        ] {
            assert!(shares(line).unwrap_err().contains(option), "{line}");
        }
    }

    fn unresolved(line: &str) -> SimSpec {
        let words: Vec<&str> = ["app.lua"].into_iter().chain(line.split('|')).collect();
        SimTask::of(&SimArgs::from_words(&words).expect("well-formed")).spec
    }

    #[test]
    fn mistaken_requests_are_refused_but_still_resolve() {
        const LATE: &str = "before any rule of this script takes effect";
        for (line, refusal) in [
            ("-n9|--list-size=3", Some("needs --list-type")),
            ("-n9|--list-size=3|--list-type=head", None),
            ("-n9|--for=30s|--faults=at 1m crash 50%", Some(LATE)),
            ("-n9|--for=30s|--faults=at 30s crash 50%; from 1m to 2m loss 1%", Some(LATE)),
            ("-n9|--for=30s|--faults=at 1m crash 50%; from 29s to 2m loss 1%", None),
            ("-n9|--for=30s|--churn=at 0s set replacement ratio 50%; at 1m leave 1", Some(LATE)),
            ("-n9|--for=30s|--churn=at 1s leave 1|--faults=at 1m crash 1", Some(LATE)),
            ("-n9|--for=30s|--churn=at 1s leave 1; at 1m crash 1", None),
            ("-n9|--for=30s|--churn=at 1m stop", None),
            ("-n9|--churn=at 9s stop|--faults=at 1m crash 1", Some("before the churn's last stop")),
            ("-n9|--faults=at 1s loss 1%; at 2h crash 1", Some("set --for")),
            ("-n9|--churn=at 1s leave 2%", Some("2% of the 9 live nodes rounds to none")),
            ("--groups=a=9|--churn=from 1s to 9s const churn 5% of a", Some("less than one node")),
            ("-n9|--churn=at 1s leave 0%; from 1s to 9s const churn 0%; from 9s to 10s const", None),
            ("-n9|--groups=attackers=2%", Some("rounds to no members")),
            ("-n9|--groups=attackers=0%", None),
            ("--groups=replicas=5,cores=8", Some("after a colon")),
            ("--loss=1", Some("write 1% or 100%")),
            ("--duplicate=1", Some("write 1% or 100%")),
            ("--topology=star:loss=1", Some("write 1% or 100%")),
            ("--loss=100%", None),
            ("--queue=5", Some("links with a bandwidth")),
            ("--queueing=fifo|--groups=home=2:nat", Some("links with a bandwidth")),
            ("--queue=5|--bandwidth=1Mbps", None),
            ("--queue=5|--groups=home=2:up=1Mbps", None),
            ("--queue=5|--topology=star:bandwidth=1Mbps", None),
            ("--queue=5|--faults=at 1s uplink 1Mbps of {1}", None),
        ] {
            let spec = unresolved(line);
            match (spec.check().map_err(|error| error.to_string()), refusal) {
                (Ok(()), None) => {}
                (Err(error), Some(part)) if error.contains(part) => {}
                (outcome, _) => panic!("{line}: {outcome:?}"),
            }
            assert!(spec.resolve().is_ok(), "{line}");
        }
    }

    #[test]
    fn the_default_time_limit_covers_the_scripts() {
        for (line, minutes) in [
            ("-n9", 60),
            ("-n9|--faults=at 5m crash 1", 60),
            ("-n9|--faults=at 59m crash 1 for 10m", 69),
            ("-n9|--churn=from 0s to 2h const churn 100%", 120),
            ("-n9|--churn=at 2h stop", 180),
            ("-n9|--churn=at 2h stop|--for=1h", 60),
        ] {
            let spec = unresolved(line).resolve().unwrap();
            assert_eq!(spec.common.deadline(), Duration::from_mins(minutes), "{line}");
            assert_eq!(spec.command_line().contains(&"--for".to_owned()), line.contains("--for"), "{line}");
        }
    }

    #[test]
    fn churn_rules_mean_the_same_in_either_option() {
        let resolved = |option: &str, script: &str| unresolved(&format!("-n20|{option}={script}")).resolve();
        for (script, instances) in [("at 20s loss 1%; at 30s join 20", 40), ("at 5s leave 50%", 20)] {
            let spec = resolved("--faults", script).unwrap();
            assert_eq!((spec.instances, spec), (instances, resolved("--churn", script).unwrap()));
        }
        assert!(resolved("--faults", "at 0s join 20").unwrap_err().to_string().contains("leave out -n"));
    }

    #[test]
    fn a_bare_jit_flag_does_not_take_the_program_as_its_value() {
        for (line, jit) in [
            (&["app.lua"][..], Jit::Auto),
            (&["--jit", "app.lua"], Jit::On),
            (&["app.lua", "--jit"], Jit::On),
            (&["--jit=off", "app.lua", "--sandbox"], Jit::Off),
        ] {
            let spec = SimSpec::simulated(&SimArgs::from_words(line).unwrap()).unwrap();
            assert_eq!((spec.engine.jit, spec.name.as_str()), (jit, "app"), "{line:?}");
        }
    }
}
