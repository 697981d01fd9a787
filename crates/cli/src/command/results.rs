//! `splay results`: files that instances of a job left.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, Write as _};
use std::path::{Component, Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use splay_common::failure::{Failure, print_status};
use splay_model::quantity::{counted, size_text};
use splay_protocol::api::ResultFile;
use splay_protocol::session::Ending;
use splay_reporters::instance_set::InstanceSet;

use crate::testbed::client::{Client, path_segment};
use crate::testbed::follow::connection_lost;
use crate::testbed::missing_results::{STATUS_MISSING_RESULTS, is_whole};
use crate::testbed::table::Table;
use crate::testbed::times::local_time;
use crate::testbed::{ControllerArgs, STATUSES, fetch_job, fetch_results, fetched, job_names};

/// List or download the files that instances wrote under results/.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay results j3f0c9a1b2d4\n  splay results j3f0c9a1b2d4 -o out\n  \
     splay results j3f0c9a1b2d4 -o out --instance 1-5\n\n\
     Files are saved as DIR/INSTANCE/PATH. Each is written completely or not at all.\n\n\
     {STATUSES}\n  16   some files are missing (they are listed, and the rest are downloaded), or all were removed"
))]
pub struct ResultsArgs {
    /// The job's ID or the start of it, its name, or `latest` for your last job.
    #[arg(value_name = "JOB")]
    id: String,
    /// Download the files into this folder.
    #[arg(short, long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Include only files from these instances, such as 3,7 or 1-5,9.
    #[arg(long, value_name = "LIST")]
    instance: Option<InstanceSet>,
    #[command(flatten)]
    target: ControllerArgs,
}

pub fn execute(mut args: ResultsArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    args.id = job_names::find(&client, &args.id)?;
    let job = fetch_job(&client, &args.id)?;
    let (mut files, mut missing) = fetch_results(&client, &job)?;
    let wanted = |position| args.instance.as_ref().is_none_or(|set| set.contains(position));
    missing.lines.retain(|(position, _)| wanted(*position));
    // With churn, an instance may have moved away from such a splayd.
    if args.instance.is_some() && job.churn.is_none() {
        let members = || job.members.iter().filter(|member| wanted(member.position));
        missing.interrupted_splayds.retain(|name| members().any(|member| member.splayd_name == *name));
    }
    files.retain(is_whole);
    let stored = files.len();
    files.retain(|file| wanted(file.position));
    if let Some(folder) = &args.output {
        let (mut count, mut bytes) = (0, 0);
        for file in &files {
            match download(&client, &args.id, file, &folder.join(file.position.to_string()))? {
                Ok(()) => (count, bytes) = (count + 1, bytes + file.bytes),
                Err(why) => missing.add(file.position, &file.path, &why),
            }
        }
        print_status(&format!("{}, {} in {}", counted(count, "file"), size_text(bytes), folder.display()));
        if count == stored && job.summary.state.is_final() {
            fetched::confirm(&client, &args.id, fetched::RESULTS);
        }
    }
    if args.output.is_none() || args.target.json {
        args.target.show(&files, |files| list(files, job.removed_at))?;
    }
    if args.instance.as_ref().is_some_and(|set| set.last() > job.summary.instances) {
        print_status(&format!("--instance: the job's last instance is {}", job.summary.instances));
    }
    if !job.summary.state.is_final() {
        print_status("the job is still running, so more files may arrive");
    }
    let with_files: BTreeSet<u32> = files.iter().map(|file| file.position).collect();
    let lost = job.members.iter().filter(|member| member.ending == Some(Ending::Lost));
    for position in lost.map(|member| member.position).filter(|position| with_files.contains(position)) {
        print_status(&format!(
            "instance {position} was lost: its files contain only what had reached the disk"
        ));
    }
    // A list of removed results says so itself, and is complete.
    if missing.is_empty() || missing.is_removed && args.output.is_none() && !args.target.json {
        return Ok(ExitCode::SUCCESS);
    }
    missing.lines.iter().for_each(|(_, line)| print_status(line));
    if missing.count() > 0 {
        print_status(&missing.summary());
    }
    if let Some(line) = missing.interruption() {
        print_status(&line);
    }
    if missing.unnamed > 0 {
        print_status(&format!(
            "the controller doesn't know the name of every missing file; `splay job {}` shows why",
            args.id
        ));
    }
    Ok(ExitCode::from(STATUS_MISSING_RESULTS))
}

fn list(files: &[ResultFile], removed_at: Option<f64>) -> String {
    if let Some(at) = removed_at {
        return format!("no results: they were kept until {} and then removed\n", local_time(at));
    }
    if files.is_empty() {
        return "no results\n".to_owned();
    }
    let mut table = Table::new(&[">INSTANCE", ">SIZE", "FILE"]);
    for file in files {
        table.row([file.position.to_string(), size_text(file.bytes), file.path.clone()]);
    }
    table.to_string()
}

/// Downloads a file, which gets its name when it is whole. The inner error says why this file alone is left out.
pub fn download(
    client: &Client,
    id: &str,
    file: &ResultFile,
    folder: &Path,
) -> Result<Result<(), String>, Failure> {
    let relative = Path::new(&file.path);
    // Programs choose the names: none may lead out of the folder.
    if !relative.components().all(|part| matches!(part, Component::Normal(_))) {
        return Ok(Err("this isn't a valid file name here".to_owned()));
    }
    let path = folder.join(relative);
    let failed = |source: io::Error| Failure::Write { path: path.clone(), source };
    let parent = path.parent().expect("it is in the folder");
    // The file system of an instance can have both.
    if path.is_dir() || parent.ancestors().any(Path::is_file) {
        return Ok(Err("it has the name of another file or folder".to_owned()));
    }
    std::fs::create_dir_all(parent).map_err(failed)?;
    let escaped: Vec<String> = file.path.split('/').map(path_segment).collect();
    let from = format!("/jobs/{}/results/{}/{}", path_segment(id), file.position, escaped.join("/"));
    let mut stream = client.stream(&from, &[])?;
    let partial = folder.join(format!(".partial-{}", std::process::id()));
    let copied = File::create(&partial).map_err(failed).and_then(|mut out| {
        let mut bytes = 0;
        loop {
            let part = stream.fill_buf().map_err(|error| connection_lost(client, &error))?;
            let length @ 1.. = part.len() else { return Ok(bytes) };
            out.write_all(part).map_err(failed)?;
            stream.consume(length);
            bytes += length as u64;
        }
    });
    let outcome = match copied {
        Ok(bytes) if bytes == file.bytes => std::fs::rename(&partial, &path).map(Ok).map_err(failed),
        Ok(bytes) => Ok(Err(format!("the controller has sent {bytes} of {} bytes", file.bytes))),
        Err(error) => Err(error),
    };
    let _ = std::fs::remove_file(&partial);
    outcome
}
