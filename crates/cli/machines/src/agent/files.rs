//! The agent's mirror of the user's files. [`splay_files::mirror`] is the side of the runs.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use crossbeam_channel::Sender;
use splay_common::opened_files::Stamp;
use splay_common::program_files::files_below;
use splay_files::mirror::{self, ABOUT_COMMAND, ABOUT_FILE};

use super::Input;
use crate::link::Outbox;
use crate::messages::{FilePart, Report, TaskId};

pub struct Mirror {
    pub root: PathBuf,
    working_folder: PathBuf,
    reports: Outbox<Report>,
    /// By the path that a program has used.
    answers: BTreeMap<OsString, bool>,
    waiting: BTreeMap<OsString, Vec<UnixStream>>,
    /// The files in the state that the user's machine has.
    known: BTreeMap<PathBuf, Stamp>,
}

impl Mirror {
    pub fn open(agent_folder: &Path, reports: Outbox<Report>, inputs: Sender<Input>) -> io::Result<Mirror> {
        let listener = mirror::at_socket(agent_folder, UnixListener::bind)?;
        std::thread::spawn(move || {
            listener.incoming().flatten().all(|stream| inputs.send(Input::Question(stream)).is_ok())
        });
        let root = mirror::within(agent_folder, Path::new("/"));
        std::fs::create_dir(&root)?;
        let (answers, waiting, known) = Default::default();
        Ok(Mirror { working_folder: root.clone(), root, reports, answers, waiting, known })
    }

    /// Creates the mirror of a folder, and returns its path.
    pub fn add_folder(&self, path: &Path) -> io::Result<PathBuf> {
        let mirrored = self.root.join(path.strip_prefix("/").unwrap_or(path));
        std::fs::create_dir_all(&mirrored).map(|()| mirrored)
    }

    /// Returns the mirror of the user's working folder.
    pub fn working_folder(&mut self, path: &Path) -> io::Result<&Path> {
        self.working_folder = self.add_folder(path)?;
        Ok(&self.working_folder)
    }

    pub fn add_file(&mut self, part: &FilePart) -> io::Result<()> {
        let path = part.store(&self.root)?;
        self.known.insert(path.clone(), Stamp::of(&path));
        Ok(())
    }

    pub fn handle_question(&mut self, mut stream: UnixStream) {
        let mut question = Vec::new();
        // It fails only if the task has been killed.
        let _ = stream.read_to_end(&mut question);
        let Some((&about, text)) = question.split_first() else { return };
        let text = OsStr::from_bytes(text);
        match (about, self.answers.get(text)) {
            (ABOUT_FILE, Some(&is_mirrored)) => return answer(stream, is_mirrored),
            (ABOUT_COMMAND, _) => self.reports.send(Report::NeedsShell(text.display().to_string())),
            _ if self.waiting.contains_key(text) => {}
            _ => self.reports.send(Report::NeedsFile(text.to_owned())),
        }
        self.waiting.entry(text.to_owned()).or_default().push(stream);
    }

    pub fn located(&mut self, path: OsString, is_mirrored: bool) {
        self.waiting.remove(&path).into_iter().flatten().for_each(|stream| answer(stream, is_mirrored));
        self.answers.insert(path, is_mirrored);
    }

    /// Sends the files that programs have created or changed.
    pub fn return_written(&mut self, task: TaskId) -> io::Result<()> {
        for path in files_below(&self.root).map_err(io::Error::other)? {
            let stamp = Stamp::of(&path);
            if path.is_file() && self.known.insert(path.clone(), stamp) != Some(stamp) {
                let name = path.strip_prefix(&self.working_folder).or(path.strip_prefix(&self.root));
                let name = name.expect("it is below the root");
                FilePart::send_all(&path, name, |part| self.reports.send(Report::File(task, part)))?;
            }
        }
        self.reports.send(Report::Exited { task, status: 0, errors: String::new() });
        Ok(())
    }
}

fn answer(mut stream: UnixStream, is_mirrored: bool) {
    // It fails only if the task has been killed.
    let _ = stream.write_all(&[is_mirrored.into()]);
}
