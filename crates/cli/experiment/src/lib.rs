//! `splay experiment`: runs every combination of a file's levels with every seed, and reports on them.

#![forbid(unsafe_code)]

mod archive;
mod file;
mod metrics;
mod report;
mod run;
mod store;

#[cfg(test)]
use splay_lualib as _;

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;

use clap::{Args, Subcommand, ValueHint};
use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, print_status};
use splay_common::shell::shell_line;
use splay_machines::detached::{DetachArgs, Detached};
use splay_machines::{MachineArgs, NetworkArgs, Servers};
use splay_model::quantity::counted;

use file::engine::Engine;
use report::Report;
use report::table::Format;
use run::estimate::RunTimes;
use run::loaded::Loaded;
use run::machines::Choice;
use run::runner::Signals;
use run::selection::Selection;
use run::sweep::Sweep;
use store::plan::{PlannedRun, part_of};

pub use file::task::Task;
pub use run::check::{CommandLine, TemporaryTestbed};

const EXAMPLES: &str = "\
Examples:
  printf 'app = \"epidemic\"\\nseeds = \"1-3\"\\ninstances = [10, 20]\\n' > sizes.toml
  splay experiment run sizes.toml --dry-run        list the runs, and estimate their time
  splay experiment run sizes.toml --seeds 1        run a subset for a quick first look
  splay experiment run sizes.toml                  run whatever is missing, then report
  splay experiment show sizes.toml --format latex  print the table for a paper
  splay experiment show sizes.toml --matplotlib    write scripts that draw the plots
  splay experiment pack sizes.toml                 write one archive for reviewers
  splay experiment verify sizes.tar.gz --count 2   repeat some of its runs and compare them
  splay apps copy epidemic && sed 's/fanout = 2/fanout = 3/' epidemic.lua > wider.lua
  splay experiment compare sizes.toml epidemic.lua wider.lua
                                                   compare two versions, seed by seed
  splay experiment run chord/path-length --quick   reproduce a figure from a paper (`splay apps`)

See docs/reference/experiment.md for the file's keys. Results are saved in runs/experiments/NAME:
report.html, runs.csv (one row per run), and the plots as SVG, PDF and CSV. After Ctrl-C or a crash,
only the runs in progress are lost. If you add seeds or levels, the finished runs are reused.

Exit status: 0 success, 1 a run failed or a value is too far from its reference, 2 usage error,
3 a file is missing, 4 the experiment file is invalid, 6 results can't be written, 9 `verify`
can't repeat another release's or build's results, 14 the --on machines failed, 130 interrupted.";

/// Run an experiment with many seeds, and plot its results.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct ExperimentArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Execute any missing runs, then write the report.
    Run(RunMissingArgs),
    /// Print the table and write the report for the finished runs.
    Show(ShowArgs),
    /// Compare two versions of the program with the same seeds.
    Compare(run::compare::CompareArgs),
    /// Delete runs that the experiment file no longer calls for.
    Clean(run::clean::CleanArgs),
    /// Pack the experiment, its program and its results into an archive.
    Pack(archive::PackArgs),
    /// Repeat some of an archive's runs and compare their recordings.
    Verify(archive::verify::VerifyArgs),
}

#[derive(Debug, Args)]
struct FileArgs {
    /// Experiment file, or the name of one that comes with an application, such as chord/path-length.
    #[arg(value_name = "FILE.toml", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// Keep the results in this folder.
    #[arg(long = "results", value_name = "DIR", default_value = "runs")]
    #[arg(value_hint = ValueHint::DirPath)]
    runs: PathBuf,
}

#[derive(Debug, Args)]
struct ShowArgs {
    #[command(flatten)]
    file: FileArgs,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    stored: StoredRuns,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Args)]
struct StoredRuns {
    /// Use the real runs measured on these machines; repeat for several engines [default: the latest run's
    /// machines].
    #[arg(long, value_name = "MACHINES")]
    on: Vec<String>,
    /// Use the runs as this release of SPLAY left them [default: this release, or else the latest one with
    /// runs].
    #[arg(long, value_name = "VERSION")]
    release: Option<String>,
}

#[derive(Debug, Args)]
struct Output {
    /// Print the tables in this format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    format: Format,
    /// Print only the experiment file's table with this name or number.
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// Next to each plot, write a matplotlib script that draws it from its CSV.
    #[arg(long)]
    matplotlib: bool,
}

#[derive(Debug, Args)]
struct RunMissingArgs {
    #[command(flatten)]
    file: FileArgs,
    #[command(flatten)]
    selection: Selection,
    /// List the missing runs and estimate their time, without running them.
    #[arg(long)]
    dry_run: bool,
    /// Execute only part K of N or, with `any`, the runs that no other process has claimed.
    ///
    /// Use this to split the runs between machines that share the results folder. The exit status reflects
    /// only the runs that this command executed.
    #[arg(long, value_name = "K/N")]
    part: Option<Part>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    options: RunOptions,
    #[command(flatten)]
    detach: DetachArgs,
}

/// How missing runs are carried out.
#[derive(Debug, Args)]
struct RunOptions {
    /// Execute up to N runs in parallel per machine [default: the number of cores; 1 on real sockets or a
    /// testbed].
    #[arg(long, visible_short_alias = 'j', value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Retry failed runs.
    #[arg(long)]
    again: bool,
    /// Repeat runs made by a different build of this release.
    #[arg(long)]
    refresh: bool,
    /// Simulate every run from its start, without sharing common prefixes. The results are the same.
    #[arg(long)]
    from_start: bool,
    /// Hide progress (a status line on a terminal, or one line a minute in a log).
    #[arg(long)]
    no_progress: bool,
    #[command(flatten)]
    machines: MachineArgs,
    #[command(flatten)]
    network: NetworkArgs,
}

/// The share of the runs that a process carries out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// Number and count of the parts.
    Fixed(usize, usize),
    /// Whatever no other process has begun.
    Any,
}

impl FromStr for Part {
    type Err = String;

    fn from_str(text: &str) -> Result<Part, String> {
        if text == "any" {
            return Ok(Part::Any);
        }
        let numbers = text.split_once('/').and_then(|(k, n)| Some((k.parse().ok()?, n.parse().ok()?)));
        let (number, parts) = numbers
            .filter(|&(k, n): &(usize, usize)| k >= 1 && k <= n)
            .ok_or("must be K/N with K from 1 to N, such as 3/40, or any")?;
        Ok(Part::Fixed(number, parts))
    }
}

pub fn execute(args: ExperimentArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    match args.action {
        Action::Run(mut args) => {
            if let Some(target) = &mut args.options.machines.on
                && args.detach.is_wanted()
            {
                target.expect_detaching();
            }
            run_missing(&args, cli)
        }
        Action::Show(args) => show(
            &Loaded::open(&args.file, &args.selection, Choice::Stored(&args.stored), cli)?,
            &args.file,
            &args.output,
        ),
        Action::Compare(args) => run::compare::compare(&args, cli),
        Action::Clean(args) => run::clean::clean(&args, cli),
        Action::Pack(args) => archive::pack(&args, cli),
        Action::Verify(args) => archive::verify::verify(&args, cli),
    }
}

fn run_missing(args: &RunMissingArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let machines = Choice::Executing { options: &args.options, is_part: args.part.is_some() };
    let mut loaded = Loaded::open(&args.file, &args.selection, machines, cli)?;
    loaded.check_levels()?;
    args.selection.check()?;
    loaded.lint_programs();
    loaded.check_arguments()?;
    loaded.choose_modes();
    report::reference::check(&loaded.experiment)?;
    file::table_spec::chosen(&loaded.experiment.tables, args.output.table.as_deref())?;
    let own = match args.part {
        Some(Part::Fixed(number, parts)) => part_of(&loaded.planned, number, parts),
        Some(Part::Any) | None => loaded.planned.iter().collect(),
    };
    if args.dry_run {
        return list(&loaded, &loaded.missing(&own, &args.options), &args.options);
    }
    if let Some(target) = args.options.machines.on.as_ref().filter(|_| args.detach.is_wanted()) {
        args.options.check_network(&loaded)?;
        let servers = if loaded.engines().contains(&Engine::Testbed) { Servers::All } else { Servers::None };
        let protocol = loaded.protocol(&args.file)?;
        let stored = protocol.iter().chain([&loaded]).map(|one| one.store.folder().to_owned()).collect();
        let mut named = BTreeSet::new();
        let mut arguments = BTreeSet::new();
        for one in protocol.iter().chain([&loaded]) {
            one.read_modules()?;
            named.extend(one.named_inputs()?);
            arguments.extend(one.argument_values());
        }
        let network = &args.options.network;
        return args.detach.start(&Detached {
            target,
            network,
            servers,
            runs: &args.file.runs,
            stored,
            named,
            arguments,
        });
    }
    let signals = Signals::listen()?;
    let mut sweep = Sweep::new(&args.options, &signals);
    let executed = sweep.execute_missing(&loaded, &own, args.part != Some(Part::Any))?;
    if let Some(mut protocol) = loaded.protocol(&args.file)?.filter(|_| !executed.was_interrupted) {
        print_status("a control is compared with the protocol itself");
        protocol.choose_modes();
        let runs: Vec<&PlannedRun> = protocol.planned.iter().collect();
        let of_protocol = sweep.execute_missing(&protocol, &runs, true)?;
        if of_protocol.was_interrupted {
            return Ok(ExitCode::from(STATUS_INTERRUPTED));
        }
        of_protocol.check_machines()?;
    }
    drop(sweep);
    let failed = match args.part {
        _ if executed.was_interrupted => return Ok(ExitCode::from(STATUS_INTERRUPTED)),
        None => {
            let status = show(&loaded, &args.file, &args.output);
            let status = executed.check_machines().and(status)?;
            // An input can change during the sweep, which puts finished runs out of date.
            let is_complete = loaded.finished().count() == loaded.planned.len();
            return Ok(if is_complete { status } else { ExitCode::from(STATUS_INSTANCE_FAILED) });
        }
        Some(Part::Fixed(..)) => {
            let failed =
                own.iter().filter_map(|run| loaded.store.find_intact(run)).filter(|run| !run.succeeded());
            failed.count()
        }
        Some(Part::Any) => executed.failed,
    };
    print_status(&format!("this part: {}, {failed} failed", counted(executed.runs, "run")));
    if loaded.records().len() < loaded.planned.len() {
        print_status(&format!("other runs are missing: splay experiment show {}", args.file.file.display()));
    } else if let Err(failure) = show(&loaded, &args.file, &args.output) {
        // Only the runs decide the status of a part.
        print_status(&failure.to_string());
    }
    executed.check_machines()?;
    Ok(ExitCode::from(if failed > 0 { STATUS_INSTANCE_FAILED } else { 0 }))
}

impl Loaded {
    /// Times of an engine's runs that are there.
    fn times(&self, engine: Engine) -> RunTimes {
        let mut times = RunTimes::default();
        for record in self.records().iter().filter(|record| record.engine == engine) {
            times.add(record.levels.get("instances"), record.real_seconds);
        }
        times
    }
}

impl RunOptions {
    fn check_network(&self, loaded: &Loaded) -> Result<(), Failure> {
        if self.network.network.is_some() && !loaded.engines().contains(&Engine::Testbed) {
            return Err(Failure::Usage("--network needs an experiment with engine = \"testbed\"".to_owned()));
        }
        Ok(())
    }

    fn jobs(&self, engine: Engine) -> usize {
        self.jobs.map_or_else(|| run::runner::default_jobs(engine), usize::from)
    }
}

fn list(loaded: &Loaded, missing: &[&PlannedRun], options: &RunOptions) -> Result<ExitCode, Failure> {
    let mut text = String::new();
    for run in missing {
        text += &shell_line(&loaded.listed_command(run));
        text.push('\n');
    }
    std::io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    let of_engine = |engine: Engine| {
        loaded
            .times(engine)
            .estimate(missing.iter().copied().filter(|run| run.engine == engine), options.jobs(engine))
    };
    let estimate = match loaded.engines().into_iter().map(of_engine).sum() {
        Some(time) => format!("about {}", run::estimate::short(time)),
        None => "no time estimate until the first run has finished".to_owned(),
    };
    loaded.explain_missing(missing, options);
    print_status(&format!("{} missing: {estimate}", runs_are(missing.len())));
    Ok(ExitCode::SUCCESS)
}

/// `1 run is`, `2 runs are`.
fn runs_are(count: usize) -> String {
    if count == 1 { "1 run is".to_owned() } else { format!("{count} runs are") }
}

fn show(loaded: &Loaded, file: &FileArgs, output: &Output) -> Result<ExitCode, Failure> {
    loaded.warn_of_changed_files();
    loaded.warn_of_programs_without_metrics();
    loaded.refuse_damaged_runs()?;
    let mut report = loaded.report()?;
    if let Some(protocol) = loaded.protocol(file)? {
        protocol.refuse_damaged_runs()?;
        report.protocol = Report { is_silent: true, ..protocol.report()? }.compared_values()?;
    }
    if report.records.is_empty() && loaded.store.spoiled(&loaded.planned).is_empty() {
        let state = if loaded.store.has_runs() {
            "no stored run matches the current files"
        } else {
            "no run has finished yet"
        };
        let flags: String = loaded.experiment.variant.names().map(|name| format!(" --{name}")).collect();
        let message = format!("{state}: splay experiment run {}{flags}", loaded.experiment.path.display());
        return Err(Failure::NotFound(message));
    }
    report.warnings =
        run::warnings::print(loaded.warnings(&report.records)?, run::warnings::of_runs(&report.records));
    let (page, comparisons) = match report.write(output.matplotlib) {
        Ok((page, comparisons)) => (Ok(page), comparisons),
        // The results can belong to another user, such as that of pods. Their table needs no file.
        Err(failure @ Failure::Write { .. }) => (Err(failure), report.comparisons()?),
        Err(failure) => return Err(failure),
    };
    let text = report.printed(&comparisons, output.table.as_deref(), output.format)?;
    std::io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    let failed = report.records.iter().filter(|record| !record.succeeded()).count();
    if failed > 0 {
        let them = if failed == 1 { "it" } else { "them" };
        print_status(&format!("{} failed; the report shows how to repeat {them}", counted(failed, "run")));
        print_status(
            "failures stay stored; once you've fixed their cause, `splay experiment run --again` repeats them",
        );
    }
    if let Some(text) = report.check_summary() {
        print_status(&text);
    }
    for sentence in [report.notes(), report.verdicts(&comparisons), report.conclusions(&comparisons)].concat()
    {
        print_status(&sentence);
    }
    print_status(&format!("report in {}", page?.display()));
    let unmeasured = report.unmeasured("no run measures")?;
    if let Some((line, message)) = unmeasured.first().cloned() {
        // The runs are there, so the mistake in the file costs no time.
        return Err(Failure::Options { path: loaded.experiment.path.clone(), line, message });
    }
    // A run that is missing might have read it.
    let has_all_runs = loaded.experiment.is_complete() && report.records.len() == loaded.planned.len();
    if has_all_runs && let Some(name) = report::departures::unread_setting(&report.records) {
        return Err(Failure::Usage(format!(
            "{}: `{name}` had no effect, because no run started that protocol; remove it, or name a protocol that \
             the program runs",
            loaded.experiment.path.display()
        )));
    }
    Ok(ExitCode::from(if report.is_as_expected(&comparisons) { 0 } else { STATUS_INSTANCE_FAILED }))
}
