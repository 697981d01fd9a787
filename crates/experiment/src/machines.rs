//! Which machines an experiment's real runs belong to. A simulation gives the same result anywhere, but a real run measures its
//! machines, so their name is part of its identifier.

use std::collections::{BTreeMap, BTreeSet};

use splay_engines::failure::Failure;
use splay_machines::{NetworkArgs, Target};
use splay_model::seed::Seeding;

use crate::RunOptions;
use crate::engine::Engine;
use crate::loaded::Loaded;
use crate::plan::Machines;
use crate::store::RunRecord;

/// How a command selects machines.
#[derive(Clone, Copy)]
pub enum Choice<'a> {
    /// Those on which it would execute the missing runs. With `--part`, several machines share the work.
    Executing { options: &'a RunOptions, is_part: bool },
    /// Among those of the stored runs: the ones with this name, or else the latest.
    Stored(Option<&'a str>),
}

impl Loaded {
    /// Selects the machines and the seeding of the planned runs. Without `seeding`, stored runs keep theirs.
    pub fn select_runs(&mut self, choice: Choice<'_>, seeding: Option<Seeding>) -> Result<(), Failure> {
        let seedings = seeding.map_or(vec![Seeding::default(), Seeding::V1], |seeding| vec![seeding]);
        let mut wanted = Machines::new();
        for engine in self.engines().into_iter().filter(|engine| *engine != Engine::Sim) {
            let name = match choice {
                Choice::Executing { options, is_part } => self.executing_machines(engine, options, is_part),
                Choice::Stored(None) => self.stored_machines(engine).into_iter().next().flatten(),
                Choice::Stored(Some(name)) => Some(self.named_machines(engine, name)?),
            };
            wanted.extend(name.map(|name| (engine, name)));
        }
        let is_named = match choice {
            Choice::Executing { options, .. } => options.machines.on.is_some(),
            Choice::Stored(name) => name.is_some(),
        };
        // Runs of earlier releases, and those of parts, don't name their machines. They count unless the command names others.
        let unnamed = (!is_named && !wanted.is_empty()).then(Machines::new);
        for &seeding in &seedings {
            for machines in [&wanted].into_iter().chain(&unnamed) {
                self.plan(seeding, machines);
                if self.planned.iter().any(|run| self.store.read(run).is_some()) {
                    return Ok(());
                }
            }
        }
        self.plan(seedings[0], &wanted);
        Ok(())
    }

    fn executing_machines(&self, engine: Engine, options: &RunOptions, is_part: bool) -> Option<String> {
        match (&options.machines.on, engine) {
            (Some(target), Engine::Testbed) => Some(target.identity(&options.network)),
            (Some(target), _) => Some(target.identity(&NetworkArgs::default())),
            (None, Engine::Testbed) => {
                // If the file names the controller, that is an option of the runs already.
                let words = self.planned.iter().flat_map(|run| &run.options);
                let in_file = words.into_iter().any(|word| word.starts_with("--controller="));
                let stored = || self.stored_machines(engine).into_iter().next().flatten();
                if in_file { None } else { self.cli.testbed_name().or_else(stored) }
            }
            (None, _) => (!is_part).then(splay_system::host::name),
        }
    }

    /// The machines on which an engine has executed some of the planned runs, the latest first.
    pub fn stored_machines(&self, engine: Engine) -> Vec<Option<String>> {
        let mut latest: BTreeMap<Option<String>, f64> = BTreeMap::new();
        for record in self.store.ids().iter().filter_map(|id| self.store.record(id)) {
            if record.command.get(1).is_some_and(|command| command == engine.command()) {
                let time = latest.entry(record.machines).or_default();
                *time = time.max(record.finished_at);
            }
        }
        let mut all = Vec::from_iter(latest);
        all.retain(|(machines, _)| {
            let own = self.planned.iter().filter(|run| run.engine == engine);
            own.flat_map(|run| [Seeding::V1, Seeding::V2].map(|seeding| run.on(machines.clone(), seeding)))
                .any(|run| self.store.read(&run).is_some())
        });
        all.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        all.into_iter().map(|(machines, _)| machines).collect()
    }

    /// Takes a name as the notes print it, or as `run --on` takes it.
    fn named_machines(&self, engine: Engine, name: &str) -> Result<String, Failure> {
        let identity = name.parse::<Target>().map(|target| target.identity(&NetworkArgs::default()));
        let stored: Vec<String> = self.stored_machines(engine).into_iter().flatten().collect();
        let is_meant = |known: &&String| {
            *known == name
                || identity.as_deref().is_ok_and(|identity| known.split(" in ").next() == Some(identity))
        };
        stored.iter().find(is_meant).cloned().ok_or_else(|| {
            let known = if stored.is_empty() { "none".to_owned() } else { stored.join("; ") };
            Failure::NotFound(format!(
                "--on: no stored run was measured on {name} (machines with runs: {known})"
            ))
        })
    }

    /// Names the machines of the real runs, and those of stored runs that are left out.
    pub fn note_machines(&self, records: &[RunRecord], notes: &mut Vec<String>) {
        for engine in self.engines().into_iter().filter(|engine| *engine != Engine::Sim) {
            let own: Vec<&RunRecord> = records.iter().filter(|record| record.engine == engine).collect();
            let Some(first) = own.first() else { continue };
            let hosts: BTreeSet<&str> =
                own.iter().flat_map(|record| &record.hosts).map(String::as_str).collect();
            let name = engine.name();
            notes.push(match &first.machines {
                Some(machines) => format!("note: the runs with engine = \"{name}\" were measured on {machines}"),
                None if own.iter().all(|record| !record.hosts.is_empty()) => {
                    format!("note: the runs with engine = \"{name}\" were measured on {}", Vec::from_iter(hosts).join("; "))
                }
                None => format!(
                    "warning: the stored runs with engine = \"{name}\" don't record their machines, so they may come from other \
                     ones; to measure again, choose another folder with --runs"
                ),
            });
            let mut others: Vec<String> = self.stored_machines(engine).into_iter().flatten().collect();
            others.retain(|other| Some(other) != first.machines.as_ref());
            if !others.is_empty() {
                notes.push(format!(
                    "note: runs on other machines are left out; `splay experiment show --on NAME` reports on them: {}",
                    others.join("; ")
                ));
            }
        }
    }
}
