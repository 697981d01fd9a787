//! Notes how instances use files and environment variables, if the host asks for that, and tells a run's inputs from its outputs.
//! The host passes on the calls of the C library. None of this affects a Lua state, so a simulation is the same with it.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::file_state::{Moment, Stamp, Use};
use crate::listing::Listing;
use crate::paths::is_of_kernel;
pub use crate::record::Variables;
use crate::record::{FileRecord, Record, Usage, with_file, with_record};
use crate::store::Kind;
use crate::{caller, mirror};

static TRACKED_SINCE: OnceLock<Moment> = OnceLock::new();

static HAS_WRITTEN: AtomicBool = AtomicBool::new(false);

/// A file that the program has read or looked for, and has not changed.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenedFile {
    /// As the program wrote it.
    pub path: OsString,
    /// Of the version that the program has used.
    pub stamp: Stamp,
}

/// Stands in for the value of an environment variable, which can be a secret.
pub fn fingerprint(value: &[u8]) -> String {
    hex::encode(&Sha256::digest(value)[..4])
}

/// What the instances of a process have read.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Inputs {
    pub files: Vec<OpenedFile>,
    pub variables: Variables,
    /// Files whose earlier content the program has read, and that changed during the run. It is not known what it saw.
    pub changed: Vec<OsString>,
}

/// Starts to note uses.
pub fn start() {
    TRACKED_SINCE.get_or_init(Moment::exact);
}

pub(crate) fn are_tracked() -> bool {
    TRACKED_SINCE.get().is_some()
}

fn is_of_program(path: &Path) -> bool {
    caller::is_program() && !is_of_kernel(path)
}

/// Notes a file that the running instance is about to use. Has no effect outside of instances.
pub fn note(path: &Path, file_use: Use) {
    // A simulated instance reaches its own folder through /proc, so the kernel's paths count too.
    if file_use != Use::Read && caller::is_program() {
        HAS_WRITTEN.store(true, Ordering::Relaxed);
    }
    if are_tracked() && is_of_program(path) {
        add_use(path, file_use);
    }
}

/// Whether an instance of this process has opened any file for writing.
pub fn has_written() -> bool {
    HAS_WRITTEN.load(Ordering::Relaxed)
}

/// Notes a file that is sent with a job, or that would be if it existed.
pub fn note_for_job(path: &Path) {
    add_use(path, Use::Read);
}

fn add_use(path: &Path, file_use: Use) {
    if let Some(started) = TRACKED_SINCE.get() {
        with_file(path, |record, key| record.add_use(key, path, file_use, *started));
    }
}

/// Notes an environment variable that the running instance reads.
pub fn note_variable(name: &[u8], value: Option<&[u8]>) {
    if are_tracked() && caller::is_program() {
        with_record(|record| {
            let name = String::from_utf8_lossy(name).into_owned();
            record.variables.entry(name).or_insert_with(|| value.map(fingerprint));
        });
    }
}

/// Notes a folder that the running instance is about to list, or a pattern.
pub fn note_listing(path: &Path) {
    if !is_of_program(path) {
        return;
    }
    if path.is_relative() {
        // A mirror has only the files that were opened.
        mirror::note_command(&[b"ls ", path.as_os_str().as_bytes()].concat());
    }
    if are_tracked() {
        with_file(path, |record, key| {
            record.file(key).listed.get_or_insert_with(|| (path.into(), Listing::of(path).stamp()));
        });
    }
}

/// Notes a folder that has to exist, because a simulated instance creates a file in its own copy of it.
pub fn note_output_folder(path: &Path) {
    if are_tracked() {
        with_file(path, |record, key| {
            record.file(key).output_folder.get_or_insert_with(|| path.to_owned());
        });
    }
}

/// The inputs of the instances so far.
pub fn inputs() -> Inputs {
    match TRACKED_SINCE.get() {
        Some(started) => with_record(|record| record.inputs(*started)),
        None => Inputs::default(),
    }
}

impl FileRecord {
    /// Whether the run has made the file, or has changed it through the C library or in a command that names it.
    pub(crate) fn is_output(&self, key: &Path) -> bool {
        let Some(usage) = &self.usage else { return false };
        self.shell.is_reread || usage.first.is_none_or(|first| usage.may_write && Stamp::of(key) != first)
    }

    /// Whether a program has read content that the file had before the run.
    fn had_content(&self, usage: &Usage) -> bool {
        let first = match &self.version {
            Some(entry) if self.shell.is_reread => match entry.kind {
                Kind::Copied(stamp) => Some(stamp),
                Kind::Watched(_) | Kind::Restored => None,
            },
            _ => usage.first,
        };
        (usage.was_read || self.shell.is_reread) && matches!(first, Some(Stamp::File { .. }))
    }
}

impl Record {
    fn add_use(&mut self, key: &Path, name: &Path, file_use: Use, started: Moment) {
        let reads = matches!(file_use, Use::Read | Use::Update);
        if self.file(key).usage.is_none() {
            let stamp = Stamp::of(key);
            let is_made = file_use == Use::Write
                || self.shell.is_some() && started.precedes(stamp) && self.fixed_version(key).is_none();
            let first = if is_made { None } else { Some(stamp) };
            self.file(key).usage =
                Some(Usage { names: Default::default(), first, was_read: reads, may_write: false });
        }
        // A program can read `./a` and write `a`.
        let usage = self.file(key).usage.as_mut().expect("it was added");
        usage.names.insert(name.to_owned());
        usage.may_write |= file_use != Use::Read;
        if reads && !usage.was_read {
            usage.was_read = usage.first.is_some_and(|first| first == Stamp::of(key));
        }
    }

    /// The stamp of the version that the run has used. `None`: the file isn't one of its inputs.
    pub(crate) fn input_stamp(&self, key: &Path, file: &FileRecord) -> Option<Stamp> {
        let usage = file.usage.as_ref()?;
        if file.is_output(key) {
            return None;
        }
        // Shell commands read the file on the disk, and the program itself reads the snapshot.
        if usage.was_read
            && let Some((fixed, _)) = self.fixed_version(key)
        {
            return Some(fixed);
        }
        usage.first.filter(|first| self.shell.is_none() || Stamp::of(key) == *first)
    }

    /// Whether the run may have changed a folder, or the matches of a pattern, since it first listed them.
    fn has_changed_listing(&self, name: &Path, first: Stamp, started: Moment) -> bool {
        let may_write = |file: &FileRecord| file.usage.as_ref().is_some_and(|usage| usage.may_write);
        let now = Listing::of(name);
        if now.stamp() != first && (self.shell.is_some() || self.files.values().any(may_write)) {
            return true;
        }
        let is_made = |entry: &Path| {
            let file = std::path::absolute(entry).ok().and_then(|key| self.files.get(&key));
            (self.shell.is_some() || file.is_some_and(may_write)) && started.precedes(Stamp::of(entry))
        };
        now.has_contents && now.entries.iter().any(|entry| is_made(entry))
    }

    fn inputs(&self, started: Moment) -> Inputs {
        let mut inputs = Inputs { variables: self.variables.clone(), ..Inputs::default() };
        for (key, file) in &self.files {
            if let Some(usage) = &file.usage {
                let names = usage.names.iter().map(OsString::from);
                match self.input_stamp(key, file) {
                    Some(stamp) => inputs.files.extend(names.map(|path| OpenedFile { path, stamp })),
                    None if file.had_content(usage) => inputs.changed.extend(names),
                    None => {}
                }
            }
            if let Some((name, stamp)) = &file.listed
                && !self.has_changed_listing(name.as_ref(), *stamp, started)
            {
                inputs.files.push(OpenedFile { path: name.clone(), stamp: *stamp });
            }
        }
        // The order mustn't depend on where the working folder is.
        inputs.files.sort_by(|a, b| Path::new(&a.path).cmp(Path::new(&b.path)));
        inputs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_the_program_changes_are_no_inputs() {
        let folder = tempfile::tempdir().unwrap();
        let (mut record, started) = (Record::default(), Moment::exact());
        let cases: [(&str, &[Use], bool); 6] = [
            ("read", &[Use::Read], false),
            ("read and edited by the user", &[Use::Read], true),
            ("read in place", &[Use::Update], false),
            ("updated", &[Use::Update], true),
            ("read and rewritten", &[Use::Read, Use::Write], true),
            ("written and read", &[Use::Write, Use::Read], false),
        ];
        for (name, uses, changes) in cases {
            let path = folder.path().join(name);
            std::fs::write(&path, "1").unwrap();
            for file_use in uses {
                record.add_use(&path, &path, *file_use, started);
            }
            if changes {
                std::fs::write(&path, "22").unwrap();
            }
        }
        let missing = folder.path().join("missing");
        record.add_use(&missing, &missing, Use::Read, started);
        let inputs = record.inputs(started).files;
        let names: Vec<_> = inputs.iter().map(|file| Path::new(&file.path).file_name().unwrap()).collect();
        assert_eq!(names, ["missing", "read", "read and edited by the user", "read in place"]);
        assert!(matches!((inputs[0].stamp, inputs[2].stamp), (Stamp::Missing, Stamp::File { bytes: 1, .. })));
    }
}
