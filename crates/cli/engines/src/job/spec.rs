//! The spec of a run on a testbed, which is either a job of `splay submit` or the only job of `splay run --on`.

use serde::Serialize;
use splay_common::failure::Failure;
use splay_model::Limits;
use splay_protocol::submission::{PlaceOrder, Submission};
use splay_reporters::job_checks::set_check_time;

use super::task::JobTask;
use crate::input::scenario::Scenario;
use crate::run::placed_topology;
use crate::run::spec::{Local, LocalSpec, RealOptions, SYNTAX};
use crate::spec::{Common, Engine, RunSpec};

pub type TestbedSpec = RunSpec<Testbed>;

/// Limit for the Lua heap of an instance with `--on`, where no other user competes for the memory.
const OWN_MACHINES_MEMORY_BYTES: u64 = 256 << 20;

/// A limit that no instance reaches.
pub const UNLIMITED_BYTES: u64 = 1 << 50;

/// The defaults of a job with `--on`, in a single run or a sweep. Nobody shares that testbed, so it needs no quota of traffic.
pub fn job_defaults() -> Submission {
    let limits = Limits {
        max_memory_bytes: OWN_MACHINES_MEMORY_BYTES,
        max_send_bytes: UNLIMITED_BYTES,
        max_receive_bytes: UNLIMITED_BYTES,
        ..Limits::default()
    };
    Submission { limits, max_time: MAX_JOB_SECONDS, etcd: true, ..Submission::default() }
}

/// The longest time that a controller gives a job.
const MAX_JOB_SECONDS: f64 = 100_000_000.0;

#[derive(Debug, Clone, Serialize)]
pub struct Testbed {
    /// The value of `--on`, or the controller's address.
    pub machines: String,
    #[serde(flatten)]
    pub real: RealOptions,
    #[serde(skip)]
    pub submitter: Submitter,
}

/// The command that has made the job.
#[derive(Debug, Clone)]
pub enum Submitter {
    /// `splay run`, with the flags that concern its machines.
    Run {
        machine_flags: Vec<String>,
    },
    Submit(Box<JobTask>),
}

impl TestbedSpec {
    /// Moves a resolved run to the machines of `--on`.
    pub fn on_machines(local: LocalSpec, machines: String, machine_flags: Vec<String>) -> TestbedSpec {
        let engine =
            Testbed { machines, real: local.engine.real, submitter: Submitter::Run { machine_flags } };
        let mut spec = TestbedSpec::new(local.common, engine);
        spec.set_nodes(local.instances, local.groups);
        fill_defaults(&mut spec.common);
        spec
    }

    /// Turns the run into a job. `job` has the defaults, and the options that only a testbed has. If it has churn, the controller
    /// counts the instances.
    pub fn submission(&self, scenario: &Scenario, mut job: Submission) -> Result<Submission, Failure> {
        let (common, real) = (&self.common, &self.engine.real);
        if job.name.is_empty() {
            job.name.clone_from(&self.name);
        }
        if job.churn.is_none() {
            job.instances = self.instances;
            job.churn = scenario.churn.as_ref().map(|churn| churn.trace.to_string());
        }
        job.seed = common.seed;
        job.arguments.clone_from(&common.arguments);
        job.list_type = common.list_type();
        job.list_size = common.list_size.unwrap_or(0);
        job.grace_time = common.grace.as_secs_f64();
        if let Some(limit) = common.time_limit {
            job.max_time = limit.as_secs_f64();
        }
        set_check_time(&mut job, common.check_time);

        // Rounding up keeps a short time from becoming 0.
        let slice = real.slice.0.expect("a job's flags refuse `off`").as_nanos().div_ceil(1_000_000);
        job.limits.slice_milliseconds = u32::try_from(slice).unwrap_or(u32::MAX);
        job.limits.max_memory_bytes = common.max_memory_bytes.unwrap_or(job.limits.max_memory_bytes);
        job.limits.ports = common.ports_per_instance();
        if real.public {
            job.private = Some(false);
        }

        job.add_groups(&self.groups);
        job.emulation.cores = common.cores;
        job.emulation.set_queues(real.links.queues());
        job.topology_places = real.topology_places;
        if let Some(placed) = placed_topology(self, real)? {
            job.topology_places = placed.order;
            job.topology = Some(placed.submit(&mut job.emulation));
        }
        scenario.with_loss(real.links.loss())?.submit_faults(&mut job, self.instances, self.seed())?;
        Ok(job)
    }
}

/// On other machines, instances are in the sandbox without `--sandbox`.
fn fill_defaults(common: &mut Common) {
    common.fill_defaults();
    common.max_memory_bytes.get_or_insert(OWN_MACHINES_MEMORY_BYTES);
    common.sandbox = true;
}

impl Engine for Testbed {
    const KIND: splay_report::Engine = splay_report::Engine::Testbed;

    fn command_line(spec: &TestbedSpec) -> Vec<String> {
        match &spec.engine.submitter {
            Submitter::Run { machine_flags } => {
                let local = Local { real: spec.engine.real.clone(), ..SYNTAX.default_engine().clone() };
                let common = Common { sandbox: false, ..spec.common.clone() };
                SYNTAX.command_line((common, local), |common, _| fill_defaults(common), machine_flags)
            }
            Submitter::Submit(task) => {
                let mut task = task.clone();
                task.flags.set_seed(spec.seed());
                task.command_line()
            }
        }
    }

    fn setting(spec: &TestbedSpec) -> String {
        format!("{}, jit off", spec.engine.machines)
    }

    fn fixed_keys() -> serde_json::Value {
        serde_json::json!({ "first_port": 0, "workers": 0, "jit": false })
    }

    /// Each machine chooses its own ports.
    fn first_port(&self) -> u16 {
        0
    }

    fn topology(&self) -> Option<&str> {
        self.real.links.topology.as_deref()
    }

    fn place_order(&self) -> PlaceOrder {
        self.real.topology_places
    }
}
