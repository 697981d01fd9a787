//! `splay results`: files that instances of a job left.

use std::fs::File;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use splay_engines::failure::{Failure, print_status};
use splay_engines::input::instance_set::InstanceSet;
use splay_model::quantity::size_text;
use splay_protocol::api::ResultFile;

use crate::testbed::client::{Client, path_segment};
use crate::testbed::table::Table;
use crate::testbed::times::local_time;
use crate::testbed::{ControllerArgs, STATUSES, fetch_job};

/// List or fetch files that instances left under results/.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay results j3f0c9a1b2d4\n  splay results j3f0c9a1b2d4 -o out\n  \
     splay results j3f0c9a1b2d4 -o out --instance 1-5\n\nFiles go to DIR/INSTANCE/PATH.\n\n{STATUSES}"
))]
pub struct ResultsArgs {
    /// Identifier of the job.
    #[arg(value_name = "JOB")]
    id: String,
    /// Download the files into this folder.
    #[arg(short, long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Take only the files of these instances, such as 3,7 or 1-5,9.
    #[arg(long, value_name = "LIST")]
    instance: Option<InstanceSet>,
    #[command(flatten)]
    target: ControllerArgs,
}

pub fn execute(args: ResultsArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    let mut files: Vec<ResultFile> = client.get(&format!("/jobs/{}/results", path_segment(&args.id)))?;
    files.retain(|file| args.instance.as_ref().is_none_or(|set| set.contains(file.position)));
    if let Some(folder) = &args.output {
        for file in &files {
            fetch(&client, &args.id, file, folder)?;
        }
        let total = files.iter().map(|file| file.received_bytes).sum();
        print_status(&format!("{} files, {} in {}", files.len(), size_text(total), folder.display()));
        if !args.target.json {
            return Ok(ExitCode::SUCCESS);
        }
    }
    let removed =
        if files.is_empty() && !args.target.json { fetch_job(&client, &args.id)?.removed_at } else { None };
    args.target.show(&files, |files| {
        if let Some(at) = removed {
            return format!("no results: they were kept until {} and then removed\n", local_time(at));
        }
        if files.is_empty() {
            return "no results\n".to_owned();
        }
        let mut table = Table::new(&[">INSTANCE", ">SIZE", "FILE", ""]);
        for file in files {
            let missing = match file.bytes - file.received_bytes.min(file.bytes) {
                0 => String::new(),
                bytes => format!("{} have not come yet", size_text(bytes)),
            };
            table.row([file.position.to_string(), size_text(file.bytes), file.path.clone(), missing]);
        }
        table.to_string()
    })?;
    Ok(ExitCode::SUCCESS)
}

fn fetch(client: &Client, id: &str, file: &ResultFile, folder: &Path) -> Result<(), Failure> {
    let relative = Path::new(&file.path);
    // Programs choose the names: none may lead out of the folder.
    if !relative.components().all(|part| matches!(part, Component::Normal(_))) {
        print_status(&format!(
            "instance {}: `{}` is no name for a file here; left out",
            file.position, file.path
        ));
        return Ok(());
    }
    let path = folder.join(file.position.to_string()).join(relative);
    let failed = |source: io::Error| Failure::Write { path: path.clone(), source };
    let parent = path.parent().expect("it is in the folder");
    // The file system of an instance can have both.
    if path.is_dir() || parent.ancestors().any(Path::is_file) {
        print_status(&format!(
            "instance {}: `{}` has the name of another file or folder; left out",
            file.position, file.path
        ));
        return Ok(());
    }
    std::fs::create_dir_all(parent).map_err(failed)?;
    let escaped: Vec<String> = file.path.split('/').map(path_segment).collect();
    let from = format!("/jobs/{}/results/{}/{}", path_segment(id), file.position, escaped.join("/"));
    let mut stream = client.stream(&from, &[])?;
    let mut out = File::create(&path).map_err(failed)?;
    io::copy(&mut stream, &mut out).map_err(failed)?;
    Ok(())
}
