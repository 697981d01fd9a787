//! Chooses one mode of execution for all runs of an experiment.
//!
//! By itself, `splay sim` shares one Lua state above a certain size, and `splay run` turns the compiler off. Both change what a
//! program can measure, so a plot over sizes would get a step that the protocol doesn't have. An experiment gives every run the
//! mode of its largest one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use serde::Deserialize;
use splay_engines::input::jit::Jit;
use splay_engines::run::spec::automatic_jit;
use splay_engines::sim::spec::LuaStates;
use splay_model::departure::{Cause, Departure};
use splay_reporters::results::{self, ReadError};

use crate::file::Experiment;
use crate::file::engine::{Engine, Mode};
use crate::file::factor::Role;
use crate::file::task::Task;
use crate::metrics::row::RunRecord;
use crate::run::loaded::Loaded;
use crate::store::plan::{PlannedRun, check_size, combinations};

/// The options that can change the number of instances.
const SIZE_KEYS: [&str; 5] = ["instances", "groups", "churn", "faults", "twins"];

/// The options with which a file varies the mode on purpose.
const MODE_KEYS: [&str; 4] = ["lua_states", "jit", "sandbox", "memory"];

impl Loaded {
    /// Gives each planned run its mode. All levels of the file count, so that `--only` doesn't change it.
    pub fn choose_modes(&mut self) {
        let mut sizes =
            Experiment { seeds: vec![1], factors: self.all_factors.clone(), ..self.experiment.clone() };
        for factor in &mut sizes.factors {
            let is_size = match factor.role {
                Role::Group | Role::Engine | Role::Together => true,
                Role::Option => SIZE_KEYS.contains(&factor.name.as_str()),
                Role::Argument | Role::App => false,
            };
            if !is_size {
                factor.levels.truncate(1);
            }
        }
        let of_file = if check_size(&sizes).is_ok() {
            combinations(&sizes, &self.programs, &|run, options| self.parse_task(run, options))
        } else {
            Vec::new()
        };
        let (mut largest, mut sizes) = (BTreeMap::<Engine, u32>::new(), BTreeMap::new());
        for run in of_file.iter().chain(&self.planned) {
            let size = sizes.entry((run.engine, size_options(run)));
            let size = *size.or_insert_with(|| instances_of(run).unwrap_or_default());
            let most = largest.entry(run.engine).or_default();
            *most = size.max(*most);
        }
        let mut known = BTreeMap::new();
        let mut modes = Vec::new();
        for run in &self.planned {
            let mode = known.entry((run.engine, &run.spellings)).or_insert_with(|| {
                let (mode, options) = (mode_of(run, largest[&run.engine]), size_options(run));
                // With a script, the size depends on the seed.
                let has_script = run.sets("churn") || run.sets("faults");
                let is_implied = !has_script && mode == mode_of(run, sizes[&(run.engine, options)]);
                (mode, is_implied)
            });
            modes.push(*mode);
        }
        for (run, mode) in self.planned.iter_mut().zip(modes) {
            (run.mode, run.implies_mode) = mode;
        }
    }

    /// Warns of stored runs of one engine that ran in different modes.
    pub fn warn_of_modes(
        &self,
        records: &[RunRecord],
        warnings: &mut Vec<Departure>,
    ) -> Result<(), ReadError> {
        let is_varied = |key: &&str| {
            self.experiment.design.levels(key).is_some() && {
                records.iter().any(|record| record.levels.get(*key) != records[0].levels.get(*key))
            }
        };
        if MODE_KEYS.iter().any(is_varied) {
            return Ok(());
        }
        for engine in [Engine::Sim, Engine::Run] {
            let own = records.iter().filter(|record| record.engine == engine && record.succeeded());
            let mut modes = BTreeSet::new();
            for record in own {
                modes.extend(self.stored_mode(record)?);
            }
            if modes.len() > 1 {
                warnings.push(Departure::warning(
                    Cause::Request,
                    format!(
                        "some runs used {}, which can put a step into CPU time and memory; \
                     `splay experiment run` gives all of them one mode",
                        Vec::from_iter(modes).join(" and others ")
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Runs that chose their own mode have it in their options, or the size that it follows from.
    fn stored_mode(&self, record: &RunRecord) -> Result<Option<String>, ReadError> {
        if record.mode.is_some() {
            return Ok(record.mode.clone());
        }
        // Only a warning depends on the mode, so a run without the file simply has none.
        let options = match StoredOptions::read(&self.store.run(&record.id)) {
            Err(error) if error.is_missing() => return Ok(None),
            options => options?,
        };
        if record.engine == Engine::Run {
            let is_on = options.jit.as_bool();
            return Ok(is_on.map(|is_on| Mode::Jit(if is_on { Jit::On } else { Jit::Off }).to_string()));
        }
        if let Some(mode) = options.lua_states {
            return Ok(Some(format!("--lua-states={mode}")));
        }
        let automatic =
            |size| LuaStates::automatic(size, options.sandbox, options.max_memory_bytes.is_some());
        Ok(options.instances.map(|size| Mode::LuaStates(automatic(size)).to_string()))
    }
}

/// What experiments need from a run's options.json, whose fields depend on the engine and the release.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct StoredOptions {
    pub max_memory_bytes: Option<u64>,
    instances: Option<u32>,
    sandbox: bool,
    /// A Boolean only on real sockets.
    jit: serde_json::Value,
    lua_states: Option<String>,
}

impl StoredOptions {
    pub fn read(results: &Path) -> Result<StoredOptions, ReadError> {
        results::read(&results.join("options.json"))
    }
}

/// The size with the first seed. `None`: the run has no modes, or an error that it reports itself.
fn instances_of(run: &PlannedRun) -> Option<u32> {
    let mut run = PlannedRun { seed: 1, ..run.clone() };
    if let Task::Sim(task) = Arc::make_mut(&mut run.task) {
        // It would be refused at a size that gets a shared state only from this module.
        task.spec.engine.garbage = None;
    }
    match run.resolve().ok()? {
        Task::Sim(task) => Some(task.spec.instances),
        Task::Local(task) => Some(task.spec.instances),
        Task::Job(_) | Task::Invalid(_) => None,
    }
}

/// `None`: the file has chosen the mode, or the engine has only one. A file's `auto` asks for each run's own choice.
fn mode_of(run: &PlannedRun, largest: u32) -> Option<Mode> {
    match &*run.task {
        Task::Sim(task) if !run.sets("lua_states") => {
            let common = &task.spec.common;
            Some(Mode::LuaStates(LuaStates::automatic(
                largest,
                common.sandbox,
                common.max_memory_bytes.is_some(),
            )))
        }
        Task::Local(task) if !run.sets("jit") => {
            Some(Mode::Jit(automatic_jit(largest, task.spec.common.sandbox)))
        }
        _ => None,
    }
}

fn size_options(run: &PlannedRun) -> Vec<&str> {
    run.spellings_of(|key| SIZE_KEYS.contains(&key)).collect()
}
