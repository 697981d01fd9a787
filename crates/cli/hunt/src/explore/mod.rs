//! `splay explore`: tries every order of messages and timers in a small simulation. `search.rs` tries them in processes
//! that fork at each decision, `shared.rs` has the memory that these share.

pub mod args;
mod check_log;
mod files;
mod search;
mod shared;

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitOptions, kill_process_group, setpgid, waitpid};
use serde_json::json;
use splay_common::failure::{
    Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, STATUS_MACHINE, print_status,
};
use splay_common::interrupt::Interrupt;
use splay_common::pool::cores;
use splay_common::shell::shell_line;
use splay_common::temporary::TemporaryFolder;
use splay_engines::sim::folders::InstanceFolders;
use splay_engines::sim::fork::leave;
use splay_engines::sim::options;
use splay_engines::sim::saved_failure::{self, SCHEDULE};
use splay_engines::spec::RELEASE;
use splay_model::quantity::{counted, duration_text};
use splay_report::checks::Checks;
use splay_report::event::rounded_seconds;
use splay_reporters::progress;
use splay_reporters::results::Results;
use splay_runtime::program::Program;
use splay_simulator::SimulationConfig;
use splay_simulator::simulation::choices::Move;
use splay_viewer::explanation::Explanation;

use crate::explain::{self, Explained, explain};
use crate::hunt::warn_of_single_node;
use crate::monitor::FoundViolation;
use crate::unchecked::{self, STATUS_UNCHECKED};
use args::ExploreArgs;
use files::BranchFiles;
use search::{Exploration, exit_status, fork};
use shared::Shared;
use splay_engines::sim::spec::SimSpec;

const PICTURE: &str = "found.svg";

const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// How an exploration ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Done,
    BudgetSpent,
    Interrupted,
}

pub fn execute(args: &ExploreArgs) -> Result<ExitCode, Failure> {
    args.check()?;
    let spec = args.spec(None)?;
    let program = Arc::new(spec.load_program()?);
    warn_of_single_node(&spec);
    let files = InstanceFolders::temporary("explore")?;
    let config = configuration(&spec, program.clone(), &files)?;
    let shared = Shared::create().map_err(Failure::system("map shared memory"))?;
    let exploration = Exploration {
        shared,
        config,
        files: Rc::new(BranchFiles::new(files)),
        limit: args.world.common.deadline(),
        judgement: args.judgement(),
        processes: args.jobs.unwrap_or(cores() as u16),
    };
    let searcher = match fork().map_err(Failure::system("fork the exploration"))? {
        None => leave(search(&exploration, args.depth.into())),
        Some(searcher) => searcher,
    };
    let results = Results::begin(&args.world.results.runs, &spec.name)?;
    let end = watch(args, shared, searcher)?;
    if shared.has_mixed_files.load(SeqCst) {
        return Err(Failure::Usage(format!(
            "{}: the program writes files, and keeps one open that an exploration cannot copy, such as an object store; use `splay hunt`",
            spec.common.app.display()
        )));
    }
    if shared.runs.load(SeqCst) > 0 && !shared.has_read_settings.load(SeqCst) {
        return Err(Failure::Usage(
            "an argument of the form NAME.SETTING had no effect, because no node started that protocol; remove it, or name a \
             protocol that the program runs"
                .into(),
        ));
    }
    let violation = match shared.found() {
        Some(path) => Some(Violation::repeat(args, &program, &results, &path)?),
        None => None,
    };
    let checks = shared.checks.read();
    report(args, shared, &checks, &results, end, violation.as_ref())?;
    Ok(ExitCode::from(match () {
        () if violation.is_some() => STATUS_INSTANCE_FAILED,
        () if end == End::Interrupted => STATUS_INTERRUPTED,
        () if unchecked::reason(&checks).is_some() => STATUS_UNCHECKED,
        () => 0,
    }))
}

fn configuration(
    spec: &SimSpec,
    program: Arc<Program>,
    files: &InstanceFolders,
) -> Result<SimulationConfig, Failure> {
    let (network, scenario) = (options::network(spec)?, options::scenario(spec)?);
    let config = options::configuration(spec, &scenario, program, network, files)?;
    // A process with a watching thread could not be copied.
    Ok(SimulationConfig { slice: None, ..config })
}

/// The process that searches, with a process group for all its copies.
fn search(exploration: &Exploration, deepest: u32) -> i32 {
    let searched = setpgid(None, None).map_err(Failure::system("create a process group"));
    match searched.and_then(|()| exploration.run(deepest)) {
        Ok(()) => 0,
        Err(failure) => failure.print().into(),
    }
}

/// Shows progress until the search ends, its time is over or the user interrupts it.
fn watch(args: &ExploreArgs, shared: &Shared, searcher: Pid) -> Result<End, Failure> {
    let interrupt = Interrupt::listen(|| {})?;
    let bar = if args.world.results.no_progress || args.json { None } else { progress::bar() };
    let begun = Instant::now();
    let end = loop {
        match waitpid(Some(searcher), WaitOptions::NOHANG) {
            Ok(None) => {}
            ended => match exit_status(ended.ok().flatten().map(|(_, status)| status))? {
                0 => break End::Done,
                STATUS_MACHINE => return Err(Failure::Shortage),
                status => return Err(Failure::Child(status)),
            },
        }
        let is_over = begun.elapsed() >= args.budget;
        if is_over || interrupt.is_requested() {
            // The copies in the group end with their parents.
            let _ = kill_process_group(searcher, Signal::KILL);
            let _ = waitpid(Some(searcher), WaitOptions::empty());
            break if is_over { End::BudgetSpent } else { End::Interrupted };
        }
        if let Some(bar) = &bar {
            let (runs, depth) = (shared.runs.load(SeqCst), shared.depth.load(SeqCst));
            let rate = runs as f64 / begun.elapsed().as_secs_f64().max(1e-3);
            bar.set_message(format!("{}, {rate:.0} runs/s, depth {depth}", counted(runs, "run")));
            bar.tick();
        }
        std::thread::sleep(PROGRESS_INTERVAL);
    };
    if let Some(bar) = &bar {
        bar.finish_and_clear();
    }
    Ok(end)
}

/// A violation, from the run that shows it once more.
struct Violation {
    found: FoundViolation,
    decisions: usize,
    explanation: Explanation,
    picture: PathBuf,
    command_line: Vec<String>,
}

impl Violation {
    fn repeat(
        args: &ExploreArgs,
        program: &Arc<Program>,
        results: &Results,
        path: &[Move],
    ) -> Result<Violation, Failure> {
        let lines: String = path.iter().map(|one| format!("{one}\n")).collect();
        results.write(SCHEDULE, lines.as_bytes())?;
        let again = args.spec(Some(results.folder().join(SCHEDULE)))?;
        let Some(Explained { found, explanation, picture }) = explain(&again, program, args.judgement())?
        else {
            return Err(Failure::System {
                action: "finish the exploration",
                source: io::Error::other("a violation could not be reproduced"),
            });
        };
        results.write(PICTURE, picture.as_bytes())?;
        saved_failure::record(
            &again,
            results,
            TemporaryFolder::create("explore")?.path(),
            &Interrupt::listen(|| {})?,
        )?;
        Ok(Violation {
            found,
            decisions: path.len(),
            explanation,
            picture: results.folder().join(PICTURE),
            command_line: again.command_line(),
        })
    }
}

/// Prints what was covered and what was found, and writes explore.json.
fn report(
    args: &ExploreArgs,
    shared: &Shared,
    checks: &Checks,
    results: &Results,
    end: End,
    violation: Option<&Violation>,
) -> Result<(), Failure> {
    let (runs, states) = (shared.runs.load(SeqCst), shared.states.load(SeqCst));
    let (covered, is_whole) = (shared.covered.load(SeqCst), shared.is_whole.load(SeqCst));
    let violated = violation.map(|violation| {
        let FoundViolation { at, instance, name, message, .. } = &violation.found;
        json!({
            "name": name,
            "message": message,
            "instance": instance,
            "at_seconds": rounded_seconds(*at),
            "decisions": violation.decisions,
            "messages": violation.explanation.texts(),
            "explanation": violation.explanation,
            "command_line": violation.command_line,
        })
    });
    let all = json!({
        "version": RELEASE,
        "runs": runs,
        "states": states,
        "covered_decisions": covered,
        "complete": is_whole,
        "checks": checks,
        "violation": violated,
    });
    results.write_json("explore.json", &all)?;
    if args.json {
        let text = format!("{}\n", serde_json::to_string_pretty(&all).expect("plain data has a JSON form"));
        return io::stdout().write_all(text.as_bytes()).map_err(Failure::Output);
    }
    let (limit, runs) = (duration_text(args.world.common.deadline()), counted(runs, "run"));
    print_status(&match (is_whole, covered) {
        _ if violation.is_some() => runs,
        (true, _) => format!("covered every ordering of messages and timers within {limit} in {runs}"),
        (false, 0) => format!("stopped after {runs}, before covering the first decisions"),
        (false, 1) => format!("covered every choice for the first decision in {runs}"),
        (false, depth) => format!("covered every ordering of the first {depth} decisions in {runs}"),
    });
    if states > 0 && violation.is_none() {
        print_status(&format!(
            "{}; states with equal exposed values were explored once",
            counted(states, "state")
        ));
    }
    let Some(Violation { found, decisions, explanation, picture, command_line }) = violation else {
        let reason = match end {
            End::Done => "",
            End::BudgetSpent => " (--budget ran out)",
            End::Interrupted => " (interrupted)",
        };
        print_status(&format!("no violation{reason}"));
        for line in unchecked::lines(checks) {
            print_status(&line);
        }
        if !is_whole {
            print_status(
                "not covered: other orderings of later messages, which arrived in the order they were sent",
            );
        }
        if let Some(reason) = unchecked::reason(checks) {
            print_status(&reason);
        }
        return Ok(());
    };
    print_status(&format!("violated: {}: {}", found.name, found.message));
    explain::print(explanation);
    print_status(&format!("picture: {}", picture.display()));
    print_status(&format!(
        "after {}; to see it again: {}",
        counted(decisions, "decision"),
        shell_line(command_line)
    ));
    Ok(())
}
