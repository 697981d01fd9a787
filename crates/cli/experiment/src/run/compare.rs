//! `splay experiment compare`: two versions of the program under the same runs, paired by seed.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use clap::Args;
use splay_chart::with_margin;
use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, print_status};
use splay_common::program_files::folder_of;
use splay_common::shipped;
use splay_model::quantity::counted;
use splay_reporters::across_runs::Shortfall;
use splay_reporters::measures::OF_SUCCESSES;
use splay_reporters::warnings::warn;

use crate::metrics::interval::{Cell, Estimate, independent, shortfall};
use crate::metrics::row::RunRecord;
use crate::report::table::aligned;
use crate::run::check::CommandLine;
use crate::run::loaded::Loaded;
use crate::run::machines::Choice;
use crate::run::runner::Signals;
use crate::run::selection::Selection;
use crate::run::sweep::Sweep;
use crate::run::warnings;
use crate::store::plan::PlannedRun;
use crate::store::provenance::Build;
use crate::{FileArgs, RunOptions};

#[derive(Debug, Args)]
pub struct CompareArgs {
    #[command(flatten)]
    file: FileArgs,
    /// Old version of the program: a file, or a revision in its Git repository.
    #[arg(value_name = "OLD")]
    old: String,
    /// New version [default: the current program].
    #[arg(value_name = "NEW")]
    new: Option<String>,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    options: RunOptions,
}

/// Results of a version by combination of levels and seed.
type Runs = BTreeMap<(Vec<String>, u64), RunRecord>;

pub fn compare(args: &CompareArgs, cli: &'static dyn CommandLine) -> Result<ExitCode, Failure> {
    let signals = Signals::listen()?;
    let (mut versions, mut sweep) = (Vec::new(), Sweep::new(&args.options, &signals));
    // Nothing would tell the rows of the two versions apart.
    sweep.appends_rows = false;
    for version in [Some(&args.old), args.new.as_ref()] {
        let mut loaded = Loaded::open(
            &args.file,
            &args.selection,
            Choice::Executing { options: &args.options, is_part: false },
            cli,
        )?;
        let present = loaded.experiment.apps()[0].to_owned();
        if let Some(version) = version {
            let app = program_of(version, &loaded)?;
            loaded.replace_program(&app)?;
        }
        loaded.check_levels()?;
        loaded.lint_programs();
        loaded.choose_modes();
        let planned: Vec<&PlannedRun> = loaded.planned.iter().collect();
        let executed = sweep.execute_missing(&loaded, &planned, true)?;
        if executed.was_interrupted {
            return Ok(ExitCode::from(STATUS_INTERRUPTED));
        }
        executed.check_machines()?;
        warn_of_present_files(&loaded, &present);
        let report = loaded.report()?;
        if let Some((line, message)) = report.unmeasured("no run measures")?.first().cloned() {
            return Err(Failure::Options { path: loaded.experiment.path.clone(), line, message });
        }
        let figures: Vec<String> = report.shown_metrics().into_iter().map(str::to_owned).collect();
        let varied: Vec<String> = report.varied().into_iter().map(str::to_owned).collect();
        let key = |record: &RunRecord| {
            (varied.iter().map(|name| record.levels[name].clone()).collect(), record.seed)
        };
        let runs: Runs = report.records.iter().map(|record| (key(record), record.clone())).collect();
        // In the order of the file: as texts, 100 would come before 20.
        let mut combinations: Vec<Vec<String>> = Vec::new();
        for run in &loaded.planned {
            let levels = varied.iter().map(|name| run.levels[name].clone()).collect();
            if !combinations.contains(&levels) {
                combinations.push(levels);
            }
        }
        versions.push((figures, varied, combinations, runs, loaded.experiment.design.repetitions.clone()));
    }
    let [(figures, varied, combinations, old, pooled), (_, _, _, new, _)] = &versions[..] else {
        unreachable!("two versions")
    };
    // A difference could be SPLAY's own, if another build has made the runs of one version.
    let records: Vec<RunRecord> = old.values().chain(new.values()).cloned().collect();
    warnings::print(Build::new(cli.version()).warnings(&records), warnings::of_runs(&records));
    let name = |version: &Option<String>| version.clone().unwrap_or_else(|| "now".to_owned());
    let (table, compared) =
        table(figures, varied, combinations, [&args.old, &name(&args.new)], old, new, pooled.as_deref());
    std::io::stdout().write_all(aligned(&table).as_bytes()).map_err(Failure::Output)?;
    let pairs = || old.iter().filter_map(|(key, before)| Some((before, new.get(key)?)));
    let failed = pairs().filter(|(before, after)| !before.succeeded() || !after.succeeded()).count();
    let same = pairs()
        .filter(|(before, after)| before.recording.is_some() && before.recording == after.recording)
        .filter(|(before, after)| before.results == after.results)
        .count();
    print_status(&format!("{} of runs; {same} with the same recording", counted(pairs().count(), "pair")));
    if compared > 1 {
        print_status(&format!("intervals are simultaneous at 95 % (Bonferroni, {compared} comparisons)"));
    }
    Ok(ExitCode::from(if failed > 0 { STATUS_INSTANCE_FAILED } else { 0 }))
}

/// A revision's program finds its modules in that revision, but other relative paths start in the working folder. Warns if a
/// run has read such a file, and the revision has another version of it.
fn warn_of_present_files(loaded: &Loaded, present_app: &Path) {
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_default();
    let mut files = BTreeSet::new();
    for (run, record) in loaded.finished().filter(|(run, _)| run.app.starts_with(loaded.store.folder())) {
        for path in record.read_files.existing(&run.app) {
            let within = absolute(&path).strip_prefix(absolute(folder_of(present_app))).map(Path::to_owned);
            files.extend(within.ok().map(|within| (folder_of(&run.app).join(within), path)));
        }
    }
    for (of_revision, path) in files {
        if std::fs::read(&of_revision).is_ok_and(|then| std::fs::read(&path).ok() != Some(then)) {
            warn(&format!(
                "the runs read the current {}, not the revision's {}; only `require` follows the revision",
                path.display(),
                of_revision.display()
            ));
        }
    }
}

/// A row for each combination and metric: both means, and the mean difference of the pairs with its interval. Returns the
/// number of rows that have a difference too.
fn table<'a>(
    figures: &[String],
    varied: &[String],
    combinations: &[Vec<String>],
    names: [&String; 2],
    old: &'a Runs,
    new: &Runs,
    pooled: Option<&str>,
) -> (Vec<Vec<String>>, usize) {
    let pairs = |levels: &Vec<String>, figure: &String| -> Vec<(f64, f64)> {
        let before = old.iter().filter(|((of, _), before)| of == levels && before.succeeded());
        let pair = |(key, before): (&(Vec<String>, u64), &'a RunRecord)| {
            let after = new.get(key).filter(|after| after.succeeded())?;
            Some((before, [*before.figures.get(figure)?, *after.figures.get(figure)?]))
        };
        let pairs: Vec<_> = before.filter_map(pair).collect();
        let [before, after] =
            [0, 1].map(|at| independent(pooled, pairs.iter().map(|(run, values)| (*run, values[at]))));
        before.into_iter().zip(after).collect()
    };
    let rows: Vec<_> = combinations
        .iter()
        .flat_map(|levels| figures.iter().map(move |figure| (levels, figure)))
        .map(|(levels, figure)| (levels, figure, pairs(levels, figure)))
        .collect();
    // What a change does not touch is the same to the bit, and cannot seem to have an effect.
    let compared = rows.iter().filter(|(_, _, pairs)| pairs.iter().any(|(before, after)| before != after));
    let compared = compared.count();
    let mut header = varied.to_vec();
    header.extend(["metric".to_owned(), names[0].clone(), names[1].clone(), "difference".to_owned()]);
    let mut table = vec![header];
    for (levels, figure, pairs) in rows {
        let mean = |of: fn(&(f64, f64)) -> f64| {
            let values: Vec<f64> = pairs.iter().map(of).collect();
            Estimate::among(&values, compared)
        };
        let runs = [old, new]
            .map(|runs| Vec::from_iter(runs.iter().filter(|((of, _), _)| of == levels).map(|(_, run)| run)));
        // Two infinite times have no difference.
        let mut difference =
            mean(|(before, after)| after - before).filter(|difference| !difference.mean.is_nan());
        let agree = |runs: &[&RunRecord]| {
            Cell::of(None, runs, figure).estimate().is_some_and(|mean| mean.margin == Some(0.0))
        };
        if let Some(difference) = &mut difference
            && runs.iter().all(|runs| agree(runs))
        {
            // Whatever else remains is the rounding of the clock.
            difference.margin = difference.margin.and(Some(0.0));
            if agree(&runs.concat()) {
                difference.mean = 0.0;
            }
        }
        // Both means have the digits that their difference shows.
        let margin = difference.and_then(|difference| difference.margin);
        let text = |estimate: Option<Estimate>| {
            estimate.map_or("-".to_owned(), |one| with_margin(one.mean, margin).0)
        };
        let mut row = levels.clone();
        let is_of_successes = runs.iter().flatten().any(|run| run.has_mean_of_successes(figure));
        row.push(format!("{figure}{}", if is_of_successes { OF_SUCCESSES } else { "" }));
        let shortfalls = runs.each_ref().map(|runs| shortfall(runs, |run| run.figures.contains_key(figure)));
        if shortfalls.iter().any(Option::is_some) {
            let cell = |(runs, shortfall): (&Vec<&RunRecord>, Option<Shortfall>)| match shortfall {
                Some(shortfall) => shortfall.to_string(),
                None => text(Cell::of(pooled, runs, figure).estimate()),
            };
            row.extend(runs.iter().zip(shortfalls).map(cell).chain(["-".to_owned()]));
            table.push(row);
            continue;
        }
        row.extend([text(mean(|pair| pair.0)), text(mean(|pair| pair.1))]);
        let seeds = old.keys().filter(|(of, _)| of == levels).count();
        row.push(match difference {
            Some(difference) if difference.n < seeds => format!("{difference} (n = {})", difference.n),
            Some(difference) => difference.to_string(),
            None => "-".to_owned(),
        });
        table.push(row);
    }
    (table, compared)
}

/// The program's file in a version.
fn program_of(version: &str, loaded: &Loaded) -> Result<PathBuf, Failure> {
    if Path::new(version).is_file() {
        return Ok(PathBuf::from(version));
    }
    let apps = loaded.experiment.apps();
    let app = *apps.first().expect("every experiment has a program");
    let folder = app.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let git = |arguments: &[&str]| {
        let mut command = Command::new("git");
        command.arg("-C").arg(folder).args(arguments).stdin(Stdio::null()).output()
    };
    // A revision that begins with `-` would be an option.
    let revision =
        git(&["rev-parse", "--verify", "--quiet", "--end-of-options", &format!("{version}^{{commit}}")]);
    let revision = revision.ok().filter(|output| output.status.success());
    let Some(revision) = revision.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    else {
        let shipped = shipped::on_disk(shipped::resolve(version.into())).ok().filter(|file| file.is_file());
        return shipped.ok_or_else(|| {
            Failure::NotFound(format!(
                "`{version}` is neither a file nor a Git revision of {}",
                folder.display()
            ))
        });
    };
    let target = loaded.store.folder().join("versions").join(&revision);
    let name = app.file_name().unwrap_or_default();
    if !target.join(name).is_file() {
        let archive =
            git(&["archive", "--format=tar", &revision, "."]).map_err(Failure::system("start git"))?;
        let unpacked = tar::Archive::new(&archive.stdout[..]).unpack(&target);
        unpacked.map_err(|source| Failure::Write { path: target.clone(), source })?;
    }
    let file = target.join(name);
    if file.is_file() {
        Ok(file)
    } else {
        Err(Failure::NotFound(format!("{version} has no {}", app.display())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_of_seeds_are_compared() {
        let record = |seed: u64, value: f64| {
            let record = serde_json::json!({ "id": "", "seed": seed, "levels": {}, "status": 0, "reason": null,
                "real_seconds": 1.0, "program": "", "recording": null, "version": "", "command": [],
                "figures": { "hops": value } });
            ((vec!["10".to_owned()], seed), serde_json::from_value(record).unwrap())
        };
        let old: Runs = [record(1, 2.0), record(2, 4.0), record(3, 6.0)].into();
        // Every seed is better by one, which the spread between the seeds would hide.
        let new: Runs = [record(1, 1.0), record(2, 3.0), record(3, 5.0)].into();
        let texts = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        let names = [&"v1".to_owned(), &"v2".to_owned()];
        let table = |new: &Runs| {
            table(&texts(&["hops"]), &texts(&["instances"]), &[texts(&["10"])], names, &old, new, None)
        };
        let (rows, compared) = table(&new);
        assert_eq!(rows[0], ["instances", "metric", "v1", "v2", "difference"]);
        assert_eq!((&rows[1][..], compared), (&texts(&["10", "hops", "4", "3", "-1 ± 0"])[..], 1));
        let (rows, _) = table(&[record(1, 1.0), record(3, 5.0)].into());
        assert_eq!(rows[1][4], "-1 ± 0 (n = 2)");
        let (rows, compared) = table(&old);
        assert_eq!((&rows[1][..], compared), (&texts(&["10", "hops", "4", "4", "0 ± 0"])[..], 0));
    }
}
