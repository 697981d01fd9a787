//! `splay replay --extract`: writes out the files that a recording contains. It works whichever release made the recording.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use splay_common::failure::Failure;

use crate::sim::recording::{self, SavedProgram, Trailer};

/// Prints the path of each file. `folder` must not exist yet, so that none of the user's files is overwritten.
pub(super) fn write_files(recording: &Path, folder: &Path) -> Result<(), Failure> {
    if recording.exists() && !recording.is_file() {
        return Err(Failure::Usage("--extract: the recording must be a regular file".to_owned()));
    }
    let (_, header) = recording::open(recording)?;
    let Some(trailer) = Trailer::<SavedProgram>::read(recording)? else {
        return Err(Failure::Usage(
            "--extract: this recording contains no files, because its run was killed or its release didn't save any"
                .to_owned(),
        ));
    };
    let must_be_new = || io::Error::other("it already exists; name a new folder");
    let created = if folder.exists() { Err(must_be_new()) } else { fs::create_dir(folder) };
    created.map_err(|source| Failure::Write { path: folder.to_owned(), source })?;
    for (name, content) in trailer.spec.files.contents(&header.working_directory.unwrap_or_default()) {
        let path = folder.join(name);
        let written =
            fs::create_dir_all(path.parent().unwrap_or(folder)).and_then(|()| fs::write(&path, content));
        written.map_err(|source| Failure::Write { path: path.clone(), source })?;
        writeln!(io::stdout(), "{}", path.display()).map_err(Failure::Output)?;
    }
    Ok(())
}
