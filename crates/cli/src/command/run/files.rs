//! Names the files that make a job behave differently from a local run: those that weren't sent, and those that aren't fetched.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use splay_common::program_files::{folder_of, module_files};
use splay_machines::detached::{is_outside_copy, refuse_left_out};
use splay_protocol::api::Submit;
use splay_protocol::job_reports::ReportKind;

/// A message names at most this many files.
const NAMED_FILES: usize = 3;

#[derive(Default)]
pub struct FileUses {
    missing_files: BTreeSet<String>,
    missing_modules: BTreeSet<String>,
    left: BTreeSet<String>,
}

impl FileUses {
    /// Ignores reports about other things.
    pub fn add(&mut self, report: &ReportKind) {
        match report {
            ReportKind::FileMissing { path } => self.missing_files.insert(path.clone()),
            ReportKind::ModuleMissing { module } => self.missing_modules.insert(module.clone()),
            ReportKind::FileLeft { path } => self.left.insert(path.clone()),
            _ => return,
        };
    }

    /// Describes the files that instances have looked for in vain, although a local run would have found them.
    pub fn unsent(&self, app: &Path, job: &Submit) -> Option<String> {
        // A file that the program writes is its own state, even if a local run has left one of that name here.
        let is_input = |name: &&String| {
            !self.left.contains(*name)
                && !name.starts_with("results/")
                && job.files.iter().all(|sent| sent.path != **name)
        };
        let files = self.missing_files.iter().filter(is_input).map(PathBuf::from);
        let modules = self.missing_modules.iter().flat_map(|module| module_files(module));
        let paths: Vec<PathBuf> = files.chain(modules.map(|file| folder_of(app).join(file))).collect();
        if let Some(left_out) = paths.iter().find_map(|path| refuse_left_out(path).err()) {
            return Some(left_out.to_string());
        }
        let names = listed(
            paths.iter().filter(|path| path.is_file()).map(|path| path.display().to_string()).collect(),
        )?;
        Some(format!(
            "the instances couldn't find {names}; other machines have only the files that --file sends (`file` in an \
             experiment), named from the program's folder"
        ))
    }

    /// Describes the missing files that a local run may or may not have found.
    pub fn left_behind(&self) -> Option<String> {
        let names = self.missing_files.difference(&self.left).filter(|name| is_outside_copy(name.as_ref()));
        let names = listed(names.cloned().collect())?;
        Some(format!("the instances couldn't find {names}; --detach copies only the working folder"))
    }

    pub fn unfetched(&self) -> Option<String> {
        let names = listed(self.left.iter().cloned().collect())?;
        Some(format!(
            "the instances wrote {names}, but only files under results/ are copied back from other machines"
        ))
    }
}

fn listed(names: Vec<String>) -> Option<String> {
    let shown: Vec<String> =
        names.iter().take(NAMED_FILES).map(|name| format!("`{}`", name.escape_debug())).collect();
    match names.len() {
        0 => None,
        1..=NAMED_FILES => Some(shown.join(", ")),
        count => Some(format!("{} and {} more", shown.join(", "), count - NAMED_FILES)),
    }
}
