//! Checks the levels and arguments of a loaded experiment as its runs will use them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde::Deserialize;
use splay_common::failure::Failure;
use splay_common::pool::own_command;
use splay_common::program_files::read_file;
use splay_common::shipped;
use splay_common::temporary::TemporaryFolder;
use splay_model::seed::Seed;

use crate::file::factor::{Factor, Role, SENT_FILE, Setting};
use crate::file::task::Task;
use crate::run::check::{examples, is_top_level_key, wrong};
use crate::run::loaded::Loaded;
use crate::store::plan::{PlannedRun, option_word};

/// The program that runs the user's, and writes a [`Refusal`].
const CHECKER: &str = include_str!("check_parameters.lua");

/// The checker lists the parameters that the program and its layers have declared, and `NAME.` for each protocol that starts.
const DECLARED: &str = "refusal.json.declared";

/// The checker reads further arguments from the first file, and writes the indices of those that are refused to the second.
const FURTHER: &str = "refusal.json.further";
const DOUBTFUL: &str = "refusal.json.doubtful";

/// An argument such as `protocol` can decide which others the program takes, so its values get a process each. One with more values
/// than this is data, and a single process tries all the rest.
const MAX_PROCESSES_PER_ARGUMENT: usize = 16;

/// An argument that `splay.cli` has refused.
#[derive(Deserialize)]
struct Refusal {
    argument: String,
    message: String,
}

/// Simulates the first instant of a run in a temporary folder, which takes whatever the program writes.
fn refusal(run: &PlannedRun, further: &[&String], folder: &Path) -> Result<Option<Refusal>, Failure> {
    let app =
        std::path::absolute(&run.app).map_err(|source| Failure::Read { path: run.app.clone(), source })?;
    let (checker, report) = (folder.join("check_parameters.lua"), folder.join("refusal.json"));
    let further = serde_json::json!(further).to_string();
    let files = [
        (&checker, CHECKER),
        (&report, ""),
        (&folder.join(FURTHER), &further),
        (&folder.join(DOUBTFUL), ""),
        (&folder.join(DECLARED), ""),
    ];
    for (path, content) in files {
        fs::write(path, content).map_err(|source| Failure::Write { path: path.clone(), source })?;
    }
    let mut command = own_command()?;
    splay_common::snapshot::withhold_from(&mut command);
    command.arg("sim").arg(checker).args(["--for=1us", "--quiet", "--no-progress", "--"]);
    command.args([&app, app.parent().unwrap_or(&app), &report]).args(&run.arguments);
    // The real runs also find modules, and so the settings of layers, in the user's working folder.
    let working_folder = std::env::current_dir().unwrap_or_default();
    let search_path = std::env::var("LUA_PATH").unwrap_or_else(|_| ";".to_owned());
    command.env("LUA_PATH", format!("{}/?.lua;{search_path}", working_folder.display()));
    let output = command.current_dir(folder).stdin(Stdio::null()).output();
    // A program can catch the error. Other failures say nothing: it may need more instances or time.
    let has_failed = !output.map_err(Failure::system("start a process"))?.status.success();
    Ok(serde_json::from_slice(&fs::read(report).unwrap_or_default()).ok().filter(|_| has_failed))
}

/// The indices of the further arguments that the last checker has refused.
fn doubtful(folder: &Path) -> Result<BTreeSet<usize>, Failure> {
    let text = String::from_utf8_lossy(&read_file(&folder.join(DOUBTFUL))?).into_owned();
    Ok(text.lines().filter_map(|line| line.parse().ok()).collect())
}

fn name_of(argument: &str) -> &str {
    argument.split_once('=').map_or(argument, |(name, _)| name)
}

impl Loaded {
    /// Checks each level as the engine's command does, and the files that it names.
    pub fn check_levels(&self) -> Result<(), Failure> {
        let experiment = &self.experiment;
        let is_group = |factor: &Factor| factor.role == Role::Group || factor.name == "groups";
        let is_script = |factor: &Factor| ["churn", "faults"].contains(&factor.name.as_str());
        let may_share_state =
            |factor: &Factor| ["lua_states", "churn", "topology"].contains(&factor.name.as_str());
        let mut examples = examples(experiment);
        // Other keys are checked beside the groups, and scripts beside the network. They must not get the blame
        // for these.
        examples.sort_by_key(|example| {
            let factor = example.factor();
            (!is_group(factor), factor.name == "garbage", is_script(factor))
        });
        let all: Vec<&Setting> = examples
            .iter()
            .filter(|example| example.factor().name == "instances")
            .map(|example| example.options[example.checked].1)
            .collect();
        let size = |level: &&&Setting| level.value.parse::<u64>().unwrap_or_default();
        let (least, most) = (all.iter().min_by_key(size), all.iter().max_by_key(size));
        for example in &examples {
            let (factor, engine) = (example.factor(), example.engine);
            if factor.name == "instances" {
                continue;
            }
            // A script can name an instance that small runs lack, and a topology can have too few places.
            let extreme = if is_script(factor) { least } else { most };
            let beside = example.options.iter().find(|(other, _)| other.name == "instances");
            let instances = beside.and_then(|&(instances, own)| {
                // Within levels that change together, the size is that of the level.
                let size = if instances.levels.len() > 1 { extreme.copied().unwrap_or(own) } else { own };
                option_word(instances, size)
            });
            let mut words = ["splay", engine.command(), "app.lua"].map(str::to_owned).to_vec();
            words.extend(instances);
            // Groups decide the number of instances, and need the topology for their regions. So do scripts that name sites.
            let has_groups = example.options.iter().any(|(other, _)| is_group(other));
            let is_needed = |other: &Factor| {
                other.is_key(factor)
                    || is_group(other)
                    || ((has_groups || is_script(factor)) && other.name == "topology")
                    || (factor.name == "garbage" && may_share_state(other))
            };
            let needed = example.options.iter().filter(|(other, _)| is_needed(other));
            words.extend(needed.filter_map(|(other, level)| option_word(other, level)));
            // A level that needs another key was checked with all of them.
            let Ok(task) = self.cli.parse(&self.with_inputs(words)) else { continue };
            if let Err(failure) = task.check() {
                let message = self.with_names_of_inputs(failure.to_string());
                // All groups are checked together.
                let mut others = example.options.iter().map(|(other, _)| *other);
                let named =
                    others.find(|other| is_group(other) && message.contains(&format!("`{}=", other.name)));
                let factor = named.unwrap_or(factor);
                return Err(wrong(experiment, factor, format!("`{}`: {message}", factor.name)));
            }
        }
        self.check_requests()
    }

    /// Refuses what only shows in a whole combination of levels, such as a fault that is due after `for`.
    fn check_requests(&self) -> Result<(), Failure> {
        if let Some((line, problem)) = &self.experiment.ambiguous_seeds {
            let (path, message) = (self.experiment.path.clone(), format!("`seeds`: {problem}"));
            return Err(Failure::Options { path, line: *line, message });
        }
        let mut checked = BTreeSet::new();
        for run in self.planned.iter().filter(|run| checked.insert((run.engine, &run.app, &run.spellings))) {
            let Err(failure) = Task::clone(&run.task).check_request(Seed::new(run.seed), run.sets("on"))
            else {
                continue;
            };
            // If the engine can't even resolve a combination, only its own runs fail.
            if run.resolve().is_ok() {
                let message = self.with_names_of_inputs(failure.to_string());
                return Err(Failure::Usage(format!("{}: {message}", self.experiment.path.display())));
            }
        }
        Ok(())
    }

    /// Lints each program once. The runs skip this step.
    pub fn lint_programs(&self) {
        for program in self.planned.iter().map(|run| &run.app).collect::<BTreeSet<_>>() {
            self.cli.lint(program);
        }
    }

    /// Lets each program read its parameters, for an instant of virtual time: it refuses unknown ones.
    pub fn check_arguments(&self) -> Result<(), Failure> {
        let temporary = TemporaryFolder::create("parameters")?;
        let mut checked = BTreeSet::new();
        let mut processes: BTreeMap<(&PathBuf, &str), usize> = BTreeMap::new();
        for run in &self.planned {
            let new =
                Vec::from_iter(run.arguments.iter().filter(|argument| checked.insert((&run.app, *argument))));
            if new.is_empty() {
                continue;
            }
            let mut further = BTreeSet::new();
            for name in new.into_iter().map(|argument| name_of(argument)) {
                let count = processes.entry((&run.app, name)).or_default();
                *count += 1;
                if *count == MAX_PROCESSES_PER_ARGUMENT {
                    let all = self
                        .planned
                        .iter()
                        .filter(|other| other.app == run.app)
                        .flat_map(|other| &other.arguments);
                    further.extend(all.filter(|argument| name_of(argument) == name));
                }
            }
            let further = Vec::from_iter(further);
            let refusal = refusal(run, &further, temporary.path())?;
            // A doubtful one gets its own process, because its run may accept it.
            let doubtful = doubtful(temporary.path())?;
            for (index, argument) in further.into_iter().enumerate() {
                if !doubtful.contains(&index) {
                    checked.insert((&run.app, argument));
                }
            }
            let declared =
                String::from_utf8_lossy(&read_file(&temporary.path().join(DECLARED))?).into_owned();
            let factors = &self.experiment.factors;
            let sets = factors.iter().flat_map(|factor| &factor.levels).flat_map(|level| &level.sets);
            let mut arguments = factors.iter().chain(sets).filter(|factor| factor.role == Role::Argument);
            let Some(Refusal { argument, message }) = refusal else {
                for factor in arguments {
                    let is_given = run.arguments.iter().any(|given| name_of(given) == factor.name);
                    if is_given
                        && !declared.lines().any(|name| name == factor.name)
                        && let Some(slip) = self.likely_slip(factor, run, &declared)
                    {
                        let message = format!(
                            "`{}` is under [arguments], so only the program would get it; {slip}, and otherwise declare it with \
                             `cli.parameters` when the program starts",
                            factor.name
                        );
                        return Err(wrong(&self.experiment, factor, message));
                    }
                }
                continue;
            };
            let name = argument.split_once('=').map(|(name, _)| name);
            if let Some(factor) = arguments.find(|factor| Some(&factor.name[..]) == name) {
                let hint = self.likely_slip(factor, run, &declared).map(|slip| format!("; {slip}"));
                return Err(wrong(&self.experiment, factor, message + hint.as_deref().unwrap_or("")));
            }
        }
        Ok(())
    }

    /// Advice for an argument that the program hasn't declared, if the file's author may have meant something else by it.
    fn likely_slip(&self, argument: &Factor, run: &PlannedRun, declared: &str) -> Option<String> {
        let Factor { name, levels, .. } = argument;
        // Many programs have a parameter `file`, and one that isn't sent is missed at once.
        if is_top_level_key(name, run.engine, self.cli) && name != SENT_FILE {
            return Some("if you mean the experiment's key, move it above the first table".to_owned());
        }
        // To TOML, `chord.period = 5` is a table `chord`, and so a factor with the level `period`.
        let level = levels.first()?;
        let has_started = declared.lines().any(|line| line.strip_suffix('.') == Some(name));
        let is_table_of_protocol =
            level.name != level.value && (has_started || shipped::module(name).is_some());
        if !level.has_dotted_key && !is_table_of_protocol {
            return None;
        }
        Some(format!("if you mean a layer's setting, write its name in quotes, as \"{name}.{}\"", level.name))
    }

    /// Names the user's files in a message, instead of their copies.
    fn with_names_of_inputs(&self, message: String) -> String {
        self.inputs.iter().fold(message, |message, input| {
            let copy = self.store.folder().join(&input.name);
            let own = input.file.clone().unwrap_or_else(|| PathBuf::from("script"));
            message.replace(&copy.display().to_string(), &own.display().to_string())
        })
    }
}
