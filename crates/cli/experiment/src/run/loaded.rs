//! An experiment with everything that follows from its file: its folder, the programs, the files that options name, and all
//! runs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use sha2::{Digest, Sha256};
use splay_common::failure::Failure;
use splay_common::program_files::{ProgramFiles, data_files_below, read_data, read_file};
use splay_common::shipped;
use splay_engines::input::traces;
use splay_files::private;
use splay_machines::Identity;
use splay_model::script::{Script, split_rules};

use crate::FileArgs;
use crate::file::Experiment;
use crate::file::engine::Engine;
use crate::file::factor::{Factor, Role, SENT_FILE};
use crate::file::limits;
use crate::file::plot::Plot;
use crate::file::task::Task;
use crate::file::variant::Variant;
use crate::metrics::measures::SampleCache;
use crate::metrics::row::RunRecord;
use crate::report::Report;
use crate::report::evaluation::Evaluation;
use crate::report::reference;
use crate::run::check;
use crate::run::check::CommandLine;
use crate::run::selection::Selection;
use crate::store::Store;
use crate::store::plan::{INPUTS, Machines, PlannedRun, all_runs, check_size};
use crate::store::program::{self, Programs};
use crate::store::provenance::Build;

/// See the module.
pub struct Loaded {
    pub experiment: Experiment,
    /// The same, before its levels were changed to name the copies of their files.
    as_written: Experiment,
    /// The factors with the levels that a selection has left out.
    pub all_factors: Vec<Factor>,
    pub store: Store,
    pub programs: Programs,
    pub planned: Vec<PlannedRun>,
    pub machines: Machines,
    /// For a command that executes runs: what the names of the machines stand for.
    pub identities: BTreeMap<Engine, Identity>,
    pub inputs: Vec<Input>,
    pub cli: &'static dyn CommandLine,
}

/// A file that an option names, or a script of churn or faults in the experiment's file.
#[derive(Debug)]
pub struct Input {
    /// Name of the copy, relative to the folder of the experiment's results.
    pub name: String,
    /// The file or folder, relative to the folder of the experiment's file; `None`: a script.
    pub file: Option<PathBuf>,
}

impl Loaded {
    /// Reads an experiment, or a part of it. Its real runs have no machines yet.
    pub fn read(
        args: &FileArgs,
        selection: &Selection,
        cli: &'static dyn CommandLine,
    ) -> Result<Loaded, Failure> {
        let (path, name) = find(&args.file)?;
        let experiment = Experiment::load(&path, selection.variant).or_else(|failure| {
            // A wrong key also breaks the plots that use it, but they aren't the cause.
            if let Some(keys) = Experiment::load_keys(&path, selection.variant) {
                check::check_keys(&keys, cli)?;
            }
            Err(failure)
        })?;
        Loaded::select(experiment, selection, Store::new(&args.runs, &selection.variant.folder(&name)), cli)
    }

    /// Checks that the engines have the file's keys. Reports on other releases' runs skip this, because options come and go.
    pub fn check_keys(&self) -> Result<(), Failure> {
        check::check_keys(&self.as_written, self.cli)
    }

    /// Plans the runs on these machines. They are part of the identifiers, so no table mixes two sets of machines.
    pub fn plan(&mut self, machines: &Machines) {
        for run in &mut self.planned {
            run.machines = machines.get(&run.engine).cloned();
        }
        self.machines = machines.clone();
    }

    /// The engines of the planned runs.
    pub fn engines(&self) -> BTreeSet<Engine> {
        self.planned.iter().map(|run| run.engine).collect()
    }

    /// Adds the modules that the programs require by name to the command's snapshot. The runs add any other file at its first use.
    pub fn read_modules(&self) -> Result<(), Failure> {
        for (app, program) in &self.programs {
            ProgramFiles::collect(&shipped::resolve(app.clone()), program.source.clone())?;
        }
        Ok(())
    }

    /// For a control: the runs of the protocol itself with the same seeds and levels.
    pub fn protocol(&self, args: &FileArgs) -> Result<Option<Loaded>, Failure> {
        if !self.experiment.variant.control {
            return Ok(None);
        }
        let ((path, name), variant) =
            (find(&args.file)?, Variant { control: false, ..self.experiment.variant });
        let experiment =
            Experiment { seeds: self.experiment.seeds.clone(), ..Experiment::load(&path, variant)? };
        let varied: Vec<String> =
            experiment.plots.iter().flat_map(Plot::factors).map(str::to_owned).collect();
        let mut protocol = Loaded::of(experiment, Store::new(&args.runs, &variant.folder(&name)), self.cli)?;
        protocol.store.release.clone_from(&self.store.release);
        if protocol.store.release.is_none() {
            protocol.check_keys()?;
        }
        protocol.plan(&self.machines);
        protocol.identities.clone_from(&self.identities);
        let place =
            |run: &PlannedRun| varied.iter().map(|name| run.levels.get(name).cloned()).collect::<Vec<_>>();
        let places: BTreeSet<_> = self.planned.iter().map(place).collect();
        protocol.planned.retain(|run| places.contains(&place(run)));
        Ok(Some(protocol))
    }

    /// An experiment that was read in another way.
    pub fn of(
        experiment: Experiment,
        store: Store,
        cli: &'static dyn CommandLine,
    ) -> Result<Loaded, Failure> {
        Loaded::select(experiment, &Selection::default(), store, cli)
    }

    fn select(
        mut experiment: Experiment,
        selection: &Selection,
        mut store: Store,
        cli: &'static dyn CommandLine,
    ) -> Result<Loaded, Failure> {
        let mut whole = experiment.clone();
        selection.apply(&mut experiment)?;
        check_size(&experiment)?;
        let as_written = experiment.clone();
        let inputs = keep_inputs(&mut experiment, &store)?;
        // A mistake in a level that is left out does not matter now.
        let all_factors = match keep_inputs(&mut whole, &store) {
            Ok(_) => whole.factors,
            Err(_) => experiment.factors.clone(),
        };
        store.build = Build::new(cli.version());
        let programs = program::read_all(&experiment.apps())?;
        let (planned, machines, identities) = Default::default();
        let mut loaded = Loaded {
            experiment,
            as_written,
            all_factors,
            store,
            programs,
            planned,
            machines,
            identities,
            inputs,
            cli,
        };
        loaded.planned = loaded.all_runs();
        Ok(loaded)
    }

    fn all_runs(&self) -> Vec<PlannedRun> {
        all_runs(&self.experiment, &self.programs, &|run, options| self.parse_task(run, options))
    }

    /// Parses the options of a combination of levels.
    pub fn parse_task(&self, run: &PlannedRun, options: Vec<String>) -> Task {
        // The program is named by its path, because a file in the current folder can have the name of an application.
        let mut words =
            vec!["splay".to_owned(), run.engine.command().to_owned(), run.app.display().to_string()];
        words.extend(self.with_inputs(options));
        words.push("--".to_owned());
        words.extend_from_slice(&run.arguments);
        self.cli.parse(&words).unwrap_or_else(Task::Invalid)
    }

    /// Puts another version of the program in its place.
    pub fn replace_program(&mut self, app: &Path) -> Result<(), Failure> {
        if self.experiment.apps().len() > 1 {
            let message = "the experiment has several programs: choose one with --only app=NAME";
            return Err(Failure::Usage(message.to_owned()));
        }
        let replace = |factor: &mut Factor| {
            if factor.role == Role::App {
                factor.levels.iter_mut().for_each(|level| level.value = app.display().to_string());
            }
        };
        for factor in &mut self.experiment.factors {
            replace(factor);
            factor.levels.iter_mut().flat_map(|level| &mut level.sets).for_each(replace);
        }
        self.programs = program::read_all(&self.experiment.apps())?;
        self.planned = self.all_runs();
        self.plan(&self.machines.clone());
        Ok(())
    }

    /// Options with the paths of the files that they name.
    pub fn with_inputs(&self, mut words: Vec<String>) -> Vec<String> {
        let folder = format!("={}/{INPUTS}", self.store.folder().display());
        for word in &mut words {
            // The program opens a sent file by its own name, which the copy lacks.
            let name = word.strip_prefix(&format!("--{SENT_FILE}="));
            let sent = self.inputs.iter().find(|input| Some(&input.name[..]) == name);
            *word = match sent.and_then(|input| input.file.as_ref()) {
                Some(file) => {
                    format!("--{SENT_FILE}={}", self.experiment.path.with_file_name(file).display())
                }
                None => word.replace(&format!("={INPUTS}"), &folder),
            };
        }
        words
    }

    /// The user's programs and input files.
    pub fn named_inputs(&self) -> Result<BTreeSet<PathBuf>, Failure> {
        let files = self.inputs.iter().filter_map(|input| input.file.as_deref());
        let files = files.chain(reference::files(&self.experiment.plots));
        let mut paths: BTreeSet<_> = files.map(|file| self.experiment.path.with_file_name(file)).collect();
        paths.insert(self.experiment.path.clone());
        for app in self.experiment.apps() {
            paths.insert(app.to_owned());
            if let Some(metrics) = self.experiment.metrics_file(app) {
                // This adds its modules to the snapshot.
                ProgramFiles::load(&metrics)?;
                paths.insert(metrics);
            }
        }
        paths.retain(|path| shipped::path_in_apps(path).is_none());
        Ok(paths)
    }

    /// The values of the programs' arguments, which may be paths. A job's arguments can only name files in its sandbox.
    pub fn argument_values(&self) -> impl Iterator<Item = PathBuf> {
        let runs = self.planned.iter().filter(|run| run.engine != Engine::Testbed);
        let arguments = runs.flat_map(|run| &run.arguments);
        arguments.map(|argument| argument.split_once('=').map_or(&**argument, |(_, value)| value).into())
    }

    /// The runs that are whole and up to date.
    pub fn finished(&self) -> impl Iterator<Item = (&PlannedRun, RunRecord)> {
        self.store.refresh();
        self.planned.iter().filter_map(|run| Some((run, self.store.find_intact(run)?)))
    }

    /// The records of [`Loaded::finished`].
    pub fn records(&self) -> Vec<RunRecord> {
        self.finished().map(|(_, record)| record).collect()
    }

    pub fn report(&self) -> Result<Report<'_>, Failure> {
        let mut records = self.records();
        let Loaded { experiment, store, planned, .. } = self;
        let warm_up = experiment.warm_up;
        let samples = Rc::new(SampleCache::default());
        let undefined =
            Evaluation { experiment, store, samples: &samples, planned, warm_up }.of_stored(&mut records)?;
        let (protocol, warnings) = Default::default();
        Ok(Report {
            experiment,
            store,
            samples,
            warm_up,
            records,
            planned,
            undefined,
            protocol,
            warnings,
            is_silent: false,
        })
    }
}

/// Finds the file of an experiment: a path, with or without its ending, or one that comes with an application. Returns the
/// name of the folder for its results too.
fn find(file: &Path) -> Result<(PathBuf, String), Failure> {
    let name = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    if file.is_file() {
        return Ok((file.to_owned(), name(file)));
    }
    let with_ending = file.with_added_extension("toml");
    if with_ending.is_file() {
        return Ok((with_ending.clone(), name(&with_ending)));
    }
    match shipped::figure(file).map_err(Failure::Usage)? {
        Some(path) => Ok((path, file.with_extension("").to_string_lossy().replace('/', "-"))),
        None => {
            let known = shipped::advice_about_figure(file);
            Err(Failure::NotFound(format!("no such file: {}{known}", file.display())))
        }
    }
}

/// A line with the hash and the name of each file below a folder.
fn checksums(folder: &Path) -> Result<Vec<u8>, Failure> {
    let line = |path: PathBuf| {
        let name = path.strip_prefix(folder).unwrap_or(&path).display();
        Ok(format!("{}  {name}\n", hex::encode(Sha256::digest(read_data(&path)?))))
    };
    data_files_below(folder)?
        .into_iter()
        .map(line)
        .collect::<Result<String, Failure>>()
        .map(String::into_bytes)
}

/// Keeps every file that an option names, and scripts of churn and faults that stand in the experiment's file,
/// under a name made of their content: a change makes other runs.
fn keep_inputs(experiment: &mut Experiment, store: &Store) -> Result<Vec<Input>, Failure> {
    let mut inputs = Vec::new();
    let path = experiment.path.clone();
    let mut keep = |factor: &mut Factor| {
        if factor.role == Role::Option {
            let (name, line) = (&factor.name, factor.line);
            for level in factor.levels.iter_mut().filter(|level| !level.is_boolean) {
                for value in [&mut level.value].into_iter().chain(&mut level.further_values) {
                    keep_input(&path, store, name, line, value, &mut inputs)?;
                }
            }
        }
        Ok::<_, Failure>(())
    };
    for factor in &mut experiment.factors {
        keep(factor)?;
        factor.levels.iter_mut().flat_map(|level| &mut level.sets).try_for_each(&mut keep)?;
    }
    Ok(inputs)
}

fn keep_input(
    experiment: &Path,
    store: &Store,
    option: &str,
    line: usize,
    value: &mut String,
    inputs: &mut Vec<Input>,
) -> Result<(), Failure> {
    if value.is_empty() {
        return Ok(());
    }
    let is_script = ["churn", "faults"].contains(&option);
    let file = experiment.with_file_name(&*value);
    let (content, ending, file) = if file.is_file() {
        let limit = if is_script { splay_files::SizeLimit::SCRIPT } else { limits::OTHER_INPUT };
        limits::check_size(&file, limit)?;
        // A job reads this file again, under its own name, and must get the version that identifies its run.
        let content = if option == SENT_FILE { read_data(&file)? } else { read_file(&file)? };
        let ending = file.extension().map(|ending| ending.to_string_lossy().into_owned());
        (content, ending, Some(PathBuf::from(&*value)))
    } else if option == SENT_FILE && file.is_dir() {
        (checksums(&file)?, Some("sha256".to_owned()), Some(PathBuf::from(&*value)))
    } else if is_script && value.contains(char::is_whitespace) {
        (format!("{}\n", split_rules(value.trim())).into_bytes(), Some(option.to_owned()), None)
    } else if is_script {
        let message = format!("`{option}`: no such file: {}", file.display());
        return Err(Failure::Options { path: experiment.to_owned(), line, message });
    } else {
        return Ok(());
    };
    let mut keep = |content: &[u8], ending: &str, file| {
        let name = format!("{INPUTS}{}.{ending}", &hex::encode(Sha256::digest(content))[..16]);
        let copy = store.folder().join(&name);
        if !std::fs::read(&copy).is_ok_and(|kept| kept == content) {
            // The originals may be readable only by their owner.
            let folder = store.folder().join(INPUTS);
            let made = std::fs::create_dir_all(store.folder()).and_then(|()| private::create_folder(&folder));
            made.map_err(|source| Failure::Write { path: folder, source })?;
            store.write(&copy, content)?;
        }
        inputs.push(Input { name: name.clone(), file });
        Ok::<_, Failure>(name)
    };
    let ending = ending.unwrap_or_default();
    *value = keep(&content, &ending, file.clone())?;
    // The copy of a script is in another folder, so it has to contain its traces.
    let text = if is_script { splay_import::text::decode(&content).ok() } else { None };
    let (text, place) = (text.unwrap_or_default(), file.unwrap_or_default());
    let mut script = Script::parse_for_job(&text).unwrap_or_default();
    let names = traces::names(&script);
    if !names.is_empty() {
        let beside = |name: &Path| place.with_file_name(name);
        traces::read(&mut script, &experiment.with_file_name(beside("script".as_ref())))?;
        for name in names {
            keep(&read_file(&experiment.with_file_name(beside(&name)))?, "trace", Some(beside(&name)))?;
        }
        *value = keep(format!("{text}\n{}", script.trace_lines()).as_bytes(), &ending, None)?;
    }
    Ok(())
}
