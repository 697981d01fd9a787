//! Which release and which machines a command's runs belong to. A simulation gives the same result anywhere, but a real run
//! measures its machines, so their name is part of its identifier.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use splay_common::failure::Failure;
use splay_machines::{Grant, Identity, NetworkArgs, Target};
use splay_model::departure::{Cause, Departure};
use splay_model::host::{HOSTS_FILE, HostRecord};
use splay_model::quantity::counted;
use splay_reporters::results::{ReadError, read_if_present};

use crate::file::engine::Engine;
use crate::metrics::row::RunRecord;
use crate::run::check::CommandLine;
use crate::run::loaded::Loaded;
use crate::run::selection::Selection;
use crate::store::plan::{Machines, PlannedRun};
use crate::store::provenance::RELEASE;
use crate::store::provenance::numbers;
use crate::{FileArgs, RunOptions, StoredRuns};

/// How a command selects machines.
#[derive(Clone, Copy)]
pub enum Choice<'a> {
    /// Those on which it would execute the missing runs. With `--part`, several machines share the work.
    Executing { options: &'a RunOptions, is_part: bool },
    /// Among those of each engine's stored runs: the ones with one of the given names, or else the latest.
    Stored(&'a StoredRuns),
}

/// Stands for the machines of runs that don't record them.
pub const UNNAMED: &str = "unnamed machines";

/// Selects the first machines that had a name. Later ones are stored as `NAME #2` and so on.
const FIRST: &str = " #1";

impl Loaded {
    /// Opens an experiment, or a part of it.
    pub fn open(
        args: &FileArgs,
        selection: &Selection,
        choice: Choice<'_>,
        cli: &'static dyn CommandLine,
    ) -> Result<Loaded, Failure> {
        let mut loaded = Loaded::read(args, selection, cli)?;
        match choice {
            Choice::Executing { options, is_part } => {
                loaded.check_keys()?;
                loaded.plan_on_executing_machines(options, is_part)?;
            }
            Choice::Stored(stored) => {
                loaded.select_release(stored.release.as_deref())?;
                if loaded.store.release.is_none() {
                    loaded.check_keys()?;
                }
                let machines = loaded.named_machines(&loaded.real_engines(), &stored.on)?;
                loaded.plan(&machines);
            }
        }
        Ok(loaded)
    }

    fn real_engines(&self) -> Vec<Engine> {
        self.engines().into_iter().filter(|engine| *engine != Engine::Sim).collect()
    }

    /// The other releases that have stored some of the planned runs, the latest first.
    pub fn other_releases(&self) -> Vec<String> {
        let records = self.planned.iter().flat_map(|run| self.store.of_other_releases(run));
        let mut releases = Vec::from_iter(BTreeSet::from_iter(records.map(|record| record.version)));
        releases.sort_by_key(|release| Reverse(numbers(release)));
        releases
    }

    /// Selects the release to report on. By default that's this one, unless only others have stored any of the planned runs.
    fn select_release(&mut self, wanted: Option<&str>) -> Result<(), Failure> {
        if wanted == Some(RELEASE) || wanted.is_none() && self.has_own_runs() {
            return Ok(());
        }
        // Only its record says which release made a run, so a damaged one may belong to any.
        self.store.refuse_damaged_records()?;
        let others = self.other_releases();
        self.store.release = match wanted {
            None => others.first().cloned(),
            Some(wanted) if others.iter().any(|release| release == wanted) => Some(wanted.to_owned()),
            Some(wanted) => {
                let known = if others.is_empty() { "none".to_owned() } else { others.join(", ") };
                return Err(Failure::NotFound(format!(
                    "--release: no stored run of release {wanted} matches the current files (other releases with runs: {known})"
                )));
            }
        };
        Ok(())
    }

    /// Whether this release has stored any of the planned runs, even one that is damaged or out of date.
    fn has_own_runs(&self) -> bool {
        let is_stored = |run: &PlannedRun| !self.store.stored(run).is_empty() || self.store.contains(run);
        self.planned.iter().any(is_stored)
            || self.real_engines().into_iter().any(|engine| !self.stored_machines(engine).is_empty())
    }

    fn plan_on_executing_machines(&mut self, options: &RunOptions, is_part: bool) -> Result<(), Failure> {
        let mut wanted = Machines::new();
        for engine in self.real_engines() {
            if let Some(identity) = self.executing_machines(engine, options, is_part)? {
                wanted.insert(engine, self.stored_name(engine, &identity));
                self.identities.insert(engine, identity);
            }
        }
        // The runs of parts don't name their machines. A finished sweep of such runs stays finished, but new runs never join
        // them, even to replace a damaged one, because they could come from other machines.
        let takes_unnamed = options.machines.on.is_none()
            && !options.refresh
            && !options.again
            && self.planned.iter().all(|run| self.store.find_intact(run).is_some());
        self.plan(&wanted);
        if takes_unnamed && !self.planned.iter().any(|run| self.store.contains(run)) {
            self.plan(&Machines::new());
        }
        Ok(())
    }

    fn executing_machines(
        &self,
        engine: Engine,
        options: &RunOptions,
        is_part: bool,
    ) -> Result<Option<Identity>, Failure> {
        Ok(match (&options.machines.on, engine) {
            (Some(target), Engine::Testbed) => Some(target.identity(&options.network)),
            (Some(target), _) => Some(target.identity(&NetworkArgs::default())),
            (None, Engine::Testbed) => {
                // If the file names the controller, that is an option of the runs already.
                if self.planned.iter().any(|run| run.sets("controller")) {
                    None
                } else if let Some(identity) = self.cli.testbed_identity() {
                    Some(identity)
                } else {
                    self.store.refuse_damaged_records()?;
                    self.stored_machines(engine).into_iter().next().flatten().map(Identity::named)
                }
            }
            (None, _) if is_part => None,
            (None, _) => Some(Identity::named(splay_drivers::system::host::name())),
        })
    }

    /// The name under which the store keeps the runs on these machines.
    ///
    /// A name is only a label. Once a run has recorded what it stood for, it belongs to the requests that resolve in the same way.
    fn stored_name(&self, engine: Engine, identity: &Identity) -> String {
        let records = self.store.readable_records().into_iter();
        let mut by_name: BTreeMap<String, Vec<RunRecord>> = BTreeMap::new();
        for record in
            records.filter(|record| record.command.get(1).is_some_and(|word| word == engine.command()))
        {
            by_name.entry(record.machines.clone().unwrap_or_default()).or_default().push(record);
        }
        let (mut fitting, mut taken) = (BTreeSet::new(), BTreeSet::new());
        for (stored, records) in &by_name {
            let accepts = |record: &RunRecord| {
                Some(identity.accepts(record.resolved_machines.as_deref()?, record.grant.as_ref()))
            };
            let answers: Vec<bool> = records.iter().filter_map(accepts).collect();
            if *stored == identity.name && identity.resolved.is_none() {
                fitting.insert(stored);
            } else if answers.contains(&false) {
                taken.insert(stored);
            } else if *stored == identity.name || !answers.is_empty() {
                fitting.insert(stored);
            }
        }
        let usable = self.stored_machines(engine).into_iter().flatten().filter(|name| fitting.contains(name));
        if let Some(stored) = usable.min_by_key(|stored| *stored != identity.name) {
            return stored;
        }
        let (mut name, mut number) = (identity.name.clone(), 1);
        while taken.contains(&name) {
            number += 1;
            name = format!("{} #{number}", identity.name);
        }
        name
    }

    /// The machines on which an engine has executed some of the planned runs, the latest first.
    pub fn stored_machines(&self, engine: Engine) -> Vec<Option<String>> {
        let mut latest: BTreeMap<Option<String>, f64> = BTreeMap::new();
        for record in self.store.readable_records() {
            if record.command.get(1).is_some_and(|command| command == engine.command()) {
                let time = latest.entry(record.machines).or_default();
                *time = time.max(record.finished_at);
            }
        }
        let mut all = Vec::from_iter(latest);
        all.retain(|(machines, _)| {
            let mut own = self.planned.iter().filter(|run| run.engine == engine);
            own.any(|run| self.store.contains(&run.on(machines.clone())))
        });
        all.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        all.into_iter().map(|(machines, _)| machines).collect()
    }

    /// Takes names as the notes print them, or as `run --on` takes them.
    fn named_machines(&self, engines: &[Engine], names: &[String]) -> Result<Machines, Failure> {
        if !engines.is_empty() {
            // The damaged record may be the only one that names the right machines.
            self.store.refuse_damaged_records()?;
        }
        let is_called = |machines: &Option<String>, name: &str| {
            let known = machines.as_deref().unwrap_or(UNNAMED);
            known == name
                || name.strip_suffix(FIRST) == Some(known)
                || name.parse::<Target>().is_ok_and(|target| target.describes(known))
        };
        let unnumbered = names.iter().filter(|name| !name.contains(" #"));
        let targets = unnumbered.filter_map(|name| name.parse::<Target>().ok());
        let present: Vec<Identity> = targets.map(|target| target.identity(&NetworkArgs::default())).collect();
        // For each stored name whose runs record what it stood for: whether one of `names` resolves in
        // that way today.
        let mut fits: BTreeMap<Option<String>, bool> = BTreeMap::new();
        for record in self.store.readable_records() {
            if let Some(resolved) = &record.resolved_machines {
                let is_accepted =
                    present.iter().any(|identity| identity.accepts(resolved, record.grant.as_ref()));
                *fits.entry(record.machines).or_insert(true) &= is_accepted;
            }
        }
        // Of several matches, the best is the name itself, unless it has come to mean other machines. Next is
        // what it means right now, and then the latest.
        let rank = |machines: &Option<String>| {
            let is_exact = machines.as_ref().is_some_and(|name| names.contains(name));
            let is_present = present.iter().any(|identity| machines.as_ref() == Some(&identity.name));
            let fit = fits.get(machines).copied();
            [is_exact && fit != Some(false), fit == Some(true), is_exact, is_present].map(|holds| !holds)
        };
        let (mut chosen, mut all) = (Machines::new(), BTreeSet::new());
        for &engine in engines {
            let stored = self.stored_machines(engine);
            let named = stored.iter().filter(|machines| {
                fits.get(*machines) == Some(&true) || names.iter().any(|name| is_called(machines, name))
            });
            let named = named.min_by_key(|machines| rank(machines));
            chosen.extend(named.or(stored.first()).cloned().flatten().map(|machines| (engine, machines)));
            all.extend(stored);
        }
        match names.iter().find(|name| !all.iter().any(|machines| is_called(machines, name))) {
            None => Ok(chosen),
            Some(name) => {
                let known: Vec<&str> =
                    all.iter().map(|machines| machines.as_deref().unwrap_or(UNNAMED)).collect();
                let known = if known.is_empty() { "none".to_owned() } else { known.join("; ") };
                Err(Failure::NotFound(format!(
                    "--on: no stored run was measured on {name} (machines with runs: {known})"
                )))
            }
        }
    }

    /// Warns if the real runs of an engine differ in their processors, which a plot would show as an effect of their levels.
    pub fn warn_of_processors(
        &self,
        records: &[RunRecord],
        warnings: &mut Vec<Departure>,
    ) -> Result<(), ReadError> {
        for engine in [Engine::Run, Engine::Testbed] {
            let mut kinds: BTreeMap<BTreeSet<String>, Vec<&RunRecord>> = BTreeMap::new();
            for record in records.iter().filter(|record| record.engine == engine && record.succeeded()) {
                let path = self.store.run(&record.id).join(HOSTS_FILE);
                let hosts: Vec<HostRecord> = read_if_present(&path)?.unwrap_or_default();
                if !hosts.is_empty() {
                    kinds.entry(hosts.into_iter().map(|host| host.cpu).collect()).or_default().push(record);
                }
            }
            if kinds.len() < 2 {
                continue;
            }
            let describe = |(processors, runs): (BTreeSet<String>, Vec<&RunRecord>)| {
                let hosts: BTreeSet<&str> =
                    runs.iter().flat_map(|run| &run.hosts).map(String::as_str).collect();
                let (processors, hosts) =
                    (Vec::from_iter(processors).join(" and "), Vec::from_iter(hosts).join(", "));
                format!("{} on {processors} ({hosts})", counted(runs.len(), "run"))
            };
            warnings.push(Departure::warning(
                Cause::Machine,
                format!(
                    "the tables and plots mix timings from different processors: {}",
                    Vec::from_iter(kinds.into_iter().map(describe)).join("; ")
                ),
            ));
        }
        Ok(())
    }

    /// Names the machines of the real runs, and those of stored runs that are left out.
    pub fn note_machines(&self, records: &[RunRecord], notes: &mut Vec<Departure>) {
        for engine in self.real_engines() {
            let own: Vec<&RunRecord> = records.iter().filter(|record| record.engine == engine).collect();
            let Some(first) = own.first() else { continue };
            let hosts: BTreeSet<&str> =
                own.iter().flat_map(|record| &record.hosts).map(String::as_str).collect();
            let name = engine.name();
            notes.push(match &first.machines {
                Some(machines) => {
                    let resolved = own.iter().find_map(|record| record.resolved_machines.as_ref());
                    Departure::note(Cause::Machine, format!("the runs with engine = \"{name}\" were measured on {}", describe(machines, resolved)))
                }
                None if own.iter().all(|record| !record.hosts.is_empty()) => {
                    Departure::note(Cause::Machine, format!("the runs with engine = \"{name}\" were measured on {}", Vec::from_iter(hosts).join("; ")))
                }
                None => Departure::warning(Cause::Machine, format!(
                    "the stored runs with engine = \"{name}\" don't record their machines, so they may come from other \
                     ones"
                )),
            });
            notes.extend(describe_grants(&own));
            let stored = self.stored_machines(engine);
            let others = stored.iter().filter(|other| **other != first.machines);
            let others: Vec<String> = others.map(|other| distinct_name(other.as_deref(), &stored)).collect();
            if !others.is_empty() {
                notes.push(Departure::note(Cause::Machine, format!(
                    "runs on other machines are left out; `splay experiment show --on NAME` reports on them: {}",
                    others.join("; ")
                )));
            }
        }
    }
}

/// The name that selects these machines among the stored ones.
fn distinct_name(machines: Option<&str>, stored: &[Option<String>]) -> String {
    let name = machines.unwrap_or(UNNAMED);
    let is_reused = stored.iter().flatten().any(|other| other.starts_with(&format!("{name} #")));
    if is_reused { format!("{name}{FIRST}") } else { name.to_owned() }
}

/// The name of some machines, with what it stands for if that's something else.
pub fn describe(name: &str, resolved: Option<&String>) -> String {
    match resolved {
        Some(resolved) if resolved != name => format!("{name} ({resolved})"),
        _ => name.to_owned(),
    }
}

/// Says what Slurm has given to these runs, and warns if that was another partition than the requested one, or several.
fn describe_grants(records: &[&RunRecord]) -> Option<Departure> {
    let grants: BTreeSet<&Grant> = records.iter().filter_map(|record| record.grant.as_ref()).collect();
    let first = grants.first()?;
    let texts: BTreeSet<String> = grants.iter().map(ToString::to_string).collect();
    let text = Vec::from_iter(texts).join("; ");
    Some(if grants.iter().any(|grant| grant.partition != first.partition) {
        Departure::warning(
            Cause::Machine,
            format!("the tables and plots mix runs from different Slurm partitions: {text}"),
        )
    } else if grants.iter().any(|grant| !grant.is_as_requested()) {
        Departure::warning(
            Cause::Machine,
            format!("instead of the requested partition, Slurm granted {text}"),
        )
    } else {
        Departure::note(Cause::Machine, format!("Slurm granted {text}"))
    })
}
