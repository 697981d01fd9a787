//! Downloads a detached command's results.
//!
//! The machine's disk may be full, so the archive is streamed and never stored. It's unpacked into a hidden folder, and only joins
//! the user's results once all of it has arrived.

use std::fs;
use std::io::{self, Read};
use std::path::Path;
use std::time::{Duration, Instant};

use splay_common::failure::print_status;
use splay_common::shell::shell_line;
use splay_model::quantity::size_text;

use super::archive;
use super::ticket::Ticket;
use crate::detached_plan::VARIABLE;
use crate::detached_plan::names::{RESULTS, SPLAY, WORK};
use crate::shell::{Download, Shell};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

struct Progress<'a> {
    download: Download<'a>,
    bytes: u64,
    shown: Instant,
    /// Kept here because the unpacker would blame the file that it was writing.
    error: Option<io::Error>,
}

impl Read for Progress<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.shown.elapsed() > PROGRESS_INTERVAL {
            self.shown = Instant::now();
            print_status(&format!("fetching the results: {} so far", size_text(self.bytes)));
        }
        let length = self.download.read(buffer).map_err(|error| self.error.insert(error).kind())?;
        self.bytes += length as u64;
        Ok(length)
    }
}

/// The shell has to be in the command's folder.
pub fn fetch(shell: &mut Shell, ticket: &Ticket) -> io::Result<()> {
    let staging = ticket.runs.join(format!(".fetching-{}", ticket.id));
    // It exists only if an earlier attempt was interrupted.
    let _ = fs::remove_dir_all(&staging);
    let outcome = fetch_through(&staging, shell, ticket);
    let _ = fs::remove_dir_all(&staging);
    outcome
}

fn fetch_through(staging: &Path, shell: &mut Shell, ticket: &Ticket) -> io::Result<()> {
    let unsaved =
        |error| io::Error::other(format!("its results can't be saved in {}: {error}", ticket.runs.display()));
    // The link makes release 0.5.0 stream its archive too.
    let mut pack = format!("ln -sf /dev/stdout {RESULTS} 2>/dev/null; {VARIABLE}=. {SPLAY} detached pack");
    if let Some(runs) = &ticket.runs_there {
        // If the folder is noexec, the program was in a temporary one, which a reboot may have emptied.
        let runs = shell_line(&[format!("{WORK}/{runs}")]);
        pack = format!("if [ -x {SPLAY} ]; then {pack}; else tar -czf - -C {runs} .; fi");
    }
    let mut input =
        Progress { download: shell.download(&pack)?, bytes: 0, shown: Instant::now(), error: None };
    archive::unpack(&mut input, staging)
        .map_err(|error| input.error.take().unwrap_or_else(|| unsaved(error)))?;
    // Even a valid archive is incomplete if packing has failed, which only the end of the download shows.
    io::copy(&mut input.download, &mut io::sink())?;
    if let Some(path) = archive::merge(staging, &ticket.runs, ticket.started).map_err(unsaved)? {
        print_status(&format!(
            "warning: this has replaced newer files, such as {}; `splay experiment show` rebuilds the report from all stored runs",
            path.display()
        ));
    }
    print_status(&format!("fetched the results into {}", ticket.runs.display()));
    Ok(())
}
