//! Collects the files of a job: the program, the modules that it requires from its folder, and files that the
//! user names.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use splay_common::failure::Failure;
use splay_common::program_files::{ProgramFiles, data_files_below, path_in_job};
use splay_files::{code, snapshot, uses};
use splay_model::quantity::size_text;
use splay_protocol::api::SubmitFile;

use super::ControllerArgs;
use super::client::may_be_too_large;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobFiles {
    /// Path of the program in `files`.
    pub app: String,
    pub files: Vec<SubmitFile>,
    /// Size of all files together.
    pub bytes: u64,
}

/// Refuses the named files if the controller would, before any of them is read. The error names the largest one.
pub fn check_sizes(app: &Path, extra: &[PathBuf], target: &ControllerArgs) -> Result<(), Failure> {
    let mut paths = vec![app.to_owned()];
    for path in extra {
        paths.extend(data_files_below(path)?);
    }
    // A file that cannot be read gets its error when it is read. A file that is named twice is sent once.
    let measure = |path: PathBuf| Some((path.canonicalize().ok()?, (path.metadata().ok()?.len(), path)));
    let sizes: BTreeMap<PathBuf, (u64, PathBuf)> = paths.into_iter().filter_map(measure).collect();
    let bytes = sizes.values().map(|(bytes, _)| bytes).sum();
    let Some((most, largest)) = sizes.values().max().filter(|_| may_be_too_large(sizes.len(), bytes)) else {
        return Ok(());
    };
    target.client()?.check_upload(sizes.len(), bytes).map_err(|failure| match failure {
        Failure::Refused { code, message } => {
            let message =
                format!("{message}; the largest file is {}, with {}", largest.display(), size_text(*most));
            Failure::Refused { code, message }
        }
        failure => failure,
    })
}

/// Collects the files. `extra` names files or folders. A file below the program's folder keeps its relative
/// path; any other keeps its name alone.
pub fn collect(app: &Path, source: Vec<u8>, extra: &[PathBuf]) -> Result<JobFiles, Failure> {
    let folder = app.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let ProgramFiles { app, files: mut found } = ProgramFiles::collect(app, source)?;
    for path in extra {
        data_files_below(path)?.iter().try_for_each(|file| add(file, folder, &mut found))?;
    }
    let bytes = found.values().map(|bytes| bytes.len() as u64).sum();
    let encoded = |(path, bytes): (String, Vec<u8>)| SubmitFile { path, base64: STANDARD.encode(bytes) };
    Ok(JobFiles { app, files: found.into_iter().map(encoded).collect(), bytes })
}

fn add(path: &Path, folder: &Path, found: &mut BTreeMap<String, Vec<u8>>) -> Result<(), Failure> {
    let name = path_in_job(path, folder).ok_or_else(|| {
        Failure::Usage(format!("--file {}: the path is not UTF-8 or leads upwards", path.display()))
    })?;
    let bytes = match name.strip_suffix(".lua") {
        Some(module) => code::load(path, Some(&module.replace('/', "."))),
        None => {
            uses::note_for_job(path);
            snapshot::read_data(path, splay_files::SizeLimit::JOB_FILE)
        }
    };
    let bytes = bytes.map_err(|source| Failure::Read { path: path.to_owned(), source })?;
    match found.get(&name) {
        Some(other) if *other != bytes => Err(Failure::Usage(format!(
            "--file {}: another file is already sent as `{name}`",
            path.display()
        ))),
        _ => {
            found.insert(name, bytes);
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_beside_the_program_go_with_it() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        write("lib/ring.lua", "require 'lib.deep'");
        write("lib/deep/init.lua", "require 'lib.ring'");
        write("data/keys.txt", "1");
        let source = b"require 'splay.base' require 'lib.ring'".to_vec();
        let extra = [folder.path().join("data")];
        let job_files = collect(&folder.path().join("app.lua"), source, &extra).unwrap();
        let paths: Vec<&str> = job_files.files.iter().map(|file| file.path.as_str()).collect();
        assert_eq!(paths, ["app.lua", "data/keys.txt", "lib/deep/init.lua", "lib/ring.lua"]);
        assert_eq!((job_files.app.as_str(), job_files.bytes), ("app.lua", 76));
        let error = collect(&folder.path().join("app.lua"), Vec::new(), &["nowhere".into()]).unwrap_err();
        assert_eq!(error.to_string(), "no such file: nowhere");
    }
}
