//! The options of a run over real sockets, and how they're resolved into a spec.

use std::str::FromStr;
use std::sync::LazyLock;
use std::time::Duration;

use clap::builder::{EnumValueParser, TypedValueParser};
use clap::{Args, ValueEnum};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use splay_common::failure::Failure;
use splay_common::pool::cores;
use splay_model::quantity::{counted, duration_text, positive_duration};
use splay_protocol::submission::PlaceOrder;

use super::args::RunArgs;
use crate::input::churn::ExpandedChurn;
use crate::input::groups::{check_pins, divide};
use crate::input::jit::Jit;
use crate::input::network_options::{EmulatedKeys, LinkOptions};
use crate::input::options::{options, written_as};
use crate::input::scenario::Scenario;
use crate::spec::{Common, DEFAULT_PORT, Engine, RunSpec, Syntax, json};

pub type LocalSpec = RunSpec<Local>;

/// The flags of `splay run`.
pub(crate) static SYNTAX: LazyLock<Syntax<Local>> = LazyLock::new(|| Syntax::of::<RunArgs>("run"));

/// `--jit auto` compiles for up to this many instances. The compiler pays off for long-running code, but its machine code
/// takes memory in each instance.
const MAX_COMPILED_INSTANCES: u32 = 64;

options!(
    // The process that executes the run fills in the defaults, because they depend on its machine.
    #[derive(Debug, Clone, PartialEq, Args, Serialize, Deserialize)]
    pub struct Local {
        /// Assign consecutive ports starting at this one [default: 20000, or the next free ones].
        #[arg(long, value_name = "P", value_parser = clap::value_parser!(u16).range(1..))]
        #[arg(help_heading = "Network", hide_short_help = true)]
        pub first_port: Option<u16>,
        /// Run the instances on W OS threads [default: one per CPU core].
        #[arg(long, value_name = "W", value_parser = clap::value_parser!(u32).range(1..=1024))]
        #[arg(help_heading = "Run", hide_short_help = true)]
        pub workers: Option<u32>,
        /// Turn LuaJIT's compiler on or off.
        ///
        /// `auto` means on for up to 64 instances. With --sandbox it means off, because untrusted code could
        /// exploit a compiler bug. With the compiler off, instances also collect garbage eagerly and fill node
        /// lists on demand, as they do on a testbed. Both affect CPU time and memory, so use the same setting
        /// when comparing runs.
        #[arg(long, value_name = "WHEN", default_value = "auto")]
        #[arg(help_heading = "Run", hide_short_help = true)]
        #[serde(with = "jit_as_boolean")]
        pub jit: Jit,
        #[command(flatten)]
        #[serde(flatten)]
        pub real: RealOptions,
    }
);

options!(
    // The options that apply both on this machine and on a testbed.
    #[derive(Debug, Clone, PartialEq, Args, Serialize, Deserialize)]
    pub struct RealOptions {
        /// Kill any thread that runs this long without yielding (`off` for no limit).
        #[arg(long, value_name = "TIME", default_value = "10s")]
        #[arg(help_heading = "Instances", hide_short_help = true)]
        #[serde(rename = "slice_seconds")]
        pub slice: TimeLimit,
        #[command(flatten)]
        #[serde(flatten, with = "EmulatedKeys")]
        pub links: LinkOptions,
        /// Order in which instances are assigned to the topology's sites.
        #[arg(long, value_name = "ORDER", default_value = "auto", requires = "topology", ignore_case = true)]
        #[arg(value_parser = EnumValueParser::<PlaceKind>::new().map(PlaceOrder::from))]
        #[arg(help_heading = "Network", hide_short_help = true)]
        #[serde(default, skip_serializing_if = "is_auto")]
        pub topology_places: PlaceOrder,
        /// Let other programs and machines call the instances and send them messages.
        ///
        /// Otherwise, only the run's own instances can, and servers listen on loopback unless they name an address.
        #[arg(long, help_heading = "Network", hide_short_help = true)]
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub public: bool,
    }
);

impl Local {
    /// Fills in the defaults for a run of this size on this machine.
    pub fn fill_defaults(&mut self, instances: u32, sandbox: bool) {
        self.first_port.get_or_insert(DEFAULT_PORT);
        self.workers = Some(self.workers.unwrap_or(cores() as u32).min(instances));
        if self.jit == Jit::Auto {
            self.jit = automatic_jit(instances, sandbox);
        }
    }

    pub fn workers(&self) -> u32 {
        self.workers.expect("the defaults are filled in before the run starts")
    }
}

/// What `--jit auto` means over real sockets: [`Jit::On`] or [`Jit::Off`]. It's off in the sandbox, because a faulty compiler
/// could break the isolation.
pub fn automatic_jit(instances: u32, sandbox: bool) -> Jit {
    if instances <= MAX_COMPILED_INSTANCES && !sandbox { Jit::On } else { Jit::Off }
}

impl Engine for Local {
    const KIND: splay_report::Engine = splay_report::Engine::Local;

    fn command_line(spec: &LocalSpec) -> Vec<String> {
        let fill_defaults = |common: &mut Common, engine: &mut Local| {
            common.fill_defaults();
            engine.fill_defaults(spec.instances, common.sandbox);
        };
        SYNTAX.command_line((spec.common.clone(), spec.engine.clone()), fill_defaults, &[])
    }

    fn setting(spec: &LocalSpec) -> String {
        let first = spec.engine.first_port();
        let last = u32::from(first) + spec.instances * u32::from(spec.common.ports_per_instance()) - 1;
        let jit = if spec.engine.jit == Jit::On { "on" } else { "off" };
        format!("ports {first}-{last}, {}, jit {jit}", counted(spec.engine.workers(), "worker"))
    }

    fn fixed_keys() -> serde_json::Value {
        serde_json::json!({})
    }

    fn first_port(&self) -> u16 {
        self.first_port.unwrap_or(DEFAULT_PORT)
    }

    fn topology(&self) -> Option<&str> {
        self.real.links.topology.as_deref()
    }

    fn place_order(&self) -> PlaceOrder {
        self.real.topology_places
    }
}

impl LocalSpec {
    /// Counts the instances, fills in the defaults that are the same on every machine, and rejects options that don't work
    /// together. Returns the scripts, because a pipe can be read only once. Resolving a spec again changes nothing.
    pub(super) fn resolve(&mut self, is_remote: bool) -> Result<Scenario, Failure> {
        self.engine.real.links.resolve_for_sockets()?;
        let scenario = self.load_scenario()?;
        if is_remote {
            scenario.check_testbed()?;
        }
        scenario.check_real(self.common.sandbox || is_remote)?;
        let churn = scenario.churn.as_ref();
        check_size(churn)?;
        let (nodes, groups) = divide(&self.common.groups, self.common.size, churn, u16::MAX.into())?;
        self.set_nodes(nodes, groups);
        if self.common.sandbox || is_remote {
            self.read_header()?;
        }
        self.common.fill_defaults();
        if self.common.churn.is_some() {
            self.common.churn_seed = churn.and_then(ExpandedChurn::seed);
        }
        check_pins(&self.groups, self.engine.topology(), self.engine.place_order())?;
        scenario.with_groups(&self.groups, nodes, &self.site_source())
    }
}

/// Rejects more nodes than there are ports.
fn check_size(churn: Option<&ExpandedChurn>) -> Result<(), Failure> {
    match churn.map(|churn| churn.trace.nodes()).filter(|&nodes| nodes > u32::from(u16::MAX)) {
        Some(nodes) => {
            Err(Failure::Usage(format!("--churn: {nodes} nodes, but a run can have at most 65535")))
        }
        None => Ok(()),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum PlaceKind {
    /// As in a simulation: with fewer instances than sites, the seed draws them.
    Auto,
    /// Instance n is at site n.
    Ordered,
    /// The sites are shuffled using the seed.
    Shuffled,
}

impl From<PlaceKind> for PlaceOrder {
    fn from(kind: PlaceKind) -> Self {
        match kind {
            PlaceKind::Auto => PlaceOrder::Auto,
            PlaceKind::Ordered => PlaceOrder::Ordered,
            PlaceKind::Shuffled => PlaceOrder::Shuffled,
        }
    }
}

fn is_auto(order: &PlaceOrder) -> bool {
    *order == PlaceOrder::Auto
}

/// A time limit, or `off`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeLimit(#[serde(with = "json::optional_seconds")] pub Option<Duration>);

impl FromStr for TimeLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "off" => Ok(TimeLimit(None)),
            _ => positive_duration(text).map(|limit| TimeLimit(Some(limit))),
        }
    }
}

written_as! {
    PlaceOrder => |order| match order {
        PlaceOrder::Auto => "auto",
        PlaceOrder::Ordered => "ordered",
        PlaceOrder::Shuffled => "shuffled",
    }.to_owned();
    TimeLimit => |limit| limit.0.map_or("off".to_owned(), duration_text);
}

/// `auto` is null. It occurs only in the task of a child process, which makes the choice.
mod jit_as_boolean {
    use super::*;

    pub fn serialize<S: Serializer>(jit: &Jit, serializer: S) -> Result<S::Ok, S::Error> {
        (*jit != Jit::Auto).then_some(*jit == Jit::On).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Jit, D::Error> {
        Ok(match Option::deserialize(deserializer)? {
            None => Jit::Auto,
            Some(true) => Jit::On,
            Some(false) => Jit::Off,
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::run::task::RunTask;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        run: RunArgs,
    }

    fn resolve(line: &[&str]) -> Result<LocalSpec, Failure> {
        let words = ["run"].iter().chain(line);
        let mut task = RunTask::of(&Line::try_parse_from(words).expect("well-formed").run);
        task.resolve(false)?;
        let mut spec = task.spec;
        spec.engine.fill_defaults(spec.instances, spec.common.sandbox);
        Ok(spec)
    }

    #[test]
    fn defaults_follow_the_number_of_instances() {
        let one = resolve(&["app.lua"]).unwrap();
        assert_eq!((one.engine.jit, one.engine.workers(), one.common.max_memory_bytes), (Jit::On, 1, None));
        assert_eq!(resolve(&["app.lua", "-n", "5000"]).unwrap().engine.jit, Jit::Off);
        assert_eq!(resolve(&["app.lua", "--sandbox"]).unwrap().common.max_memory_bytes, Some(20 << 20));
        assert_eq!(resolve(&["app.lua", "--list-size", "0"]).unwrap().common.list_size, None);
    }

    #[test]
    fn only_instances_that_exist() {
        let error = resolve(&["app.lua", "-n", "3", "--instance", "2,4"]).unwrap_err();
        assert_eq!(
            error.to_string(),
            "--instance names instance 4, but the run has only 3; -n sets their number"
        );
    }

    #[test]
    fn time_limits() {
        assert_eq!("off".parse(), Ok(TimeLimit(None)));
        assert_eq!("90s".parse(), Ok(TimeLimit(Some(Duration::from_secs(90)))));
        assert!("0s".parse::<TimeLimit>().is_err());
    }
}
