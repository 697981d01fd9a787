//! Chooses the folder in which a detached command runs and keeps its results.
//!
//! Programs can be copied again, so they live in a cache or a temporary folder. Results can't, so they go to the user's state
//! folder, even if that doesn't allow programs to run. The cache is only a last resort, of which the user is warned.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use rustix::fs::{Access, access, statvfs};
use splay_common::xdg;
use splay_drivers::system::file_system::FileSystem;
use splay_files::private;
use splay_model::quantity::size_text;

use crate::detached_plan::names::{BIN, SPLAY};
use crate::detached_plan::{Plan, Reach, folder_in_state};

/// With less room than this, a command would soon fail to save its results.
const MIN_FREE_BYTES: u64 = 16 << 20;

/// The marker of expired results is kept as long as an unused program.
const MARKER_LIFETIME: Duration = Duration::from_secs(30 * 24 * 3600);

/// Programs by name, as they are in the cache. `splay` comes first.
pub type Programs<'a> = [(&'a str, PathBuf)];

pub struct Home {
    pub folder: PathBuf,
    /// Why the folder may not last.
    pub risk: Option<String>,
}

/// Creates the command's folder.
pub fn create(plan: &Plan, programs: &Programs<'_>) -> io::Result<Home> {
    match create_in_state(&plan.id) {
        Ok(folder) => {
            let is_memory = FileSystem::of(&folder).is_memory();
            let risk = is_memory
                .then(|| format!("{} is in memory, so a reboot destroys the results", folder.display()));
            Ok(Home { folder, risk })
        }
        Err(why) if !is_cache_reachable(plan, programs) => Err(io::Error::other(format!(
            "the results have no place that the nodes share: {why}; set XDG_STATE_HOME to a folder that they do"
        ))),
        Err(why) => {
            let folder = cache_of(programs)?.join(format!("detached-{}", plan.id));
            private::create_folder(&folder)?;
            let risk = format!(
                "{why}, so the results are in {}, where a reboot or a clean-up can destroy them; XDG_STATE_HOME there can name a durable folder",
                folder.display()
            );
            Ok(Home { folder, risk: Some(risk) })
        }
    }
}

fn create_in_state(id: &str) -> Result<PathBuf, String> {
    let state = xdg::state_folder().filter(|path| path.is_absolute()).ok_or("there's no home folder")?;
    let folder = folder_in_state(&state, id);
    private::create_folder(&folder)
        .map_err(|error| format!("{} can't be written: {error}", state.display()))?;
    let free = statvfs(&folder).map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    if free < MIN_FREE_BYTES {
        let _ = fs::remove_dir(&folder);
        return Err(format!("{} has only {} free", state.display(), size_text(free)));
    }
    for entry in fs::read_dir(folder.with_file_name("")).into_iter().flatten().flatten() {
        let age = entry.metadata().and_then(|data| data.modified()).ok().and_then(|at| at.elapsed().ok());
        if entry.file_name().as_encoded_bytes().starts_with(b"expired-") && age > Some(MARKER_LIFETIME) {
            // Another command may have removed it.
            let _ = fs::remove_file(entry.path());
        }
    }
    Ok(folder)
}

fn cache_of<'a>(programs: &'a Programs<'_>) -> io::Result<&'a Path> {
    programs[0].1.ancestors().nth(2).ok_or_else(|| io::ErrorKind::NotFound.into())
}

/// A batch job runs on another machine, which shares the user's cache, but not the temporary folder that may have replaced it.
fn is_cache_reachable(plan: &Plan, programs: &Programs<'_>) -> bool {
    !matches!(plan.reach, Reach::Slurm(_))
        || cache_of(programs).is_ok_and(|cache| cache.ends_with("splay/programs"))
}

/// Gives the command its own programs, so that clearing the cache doesn't affect it. If its folder is noexec or too small, they
/// stay in the cache, and `splay follow` does without them if necessary.
pub fn add_programs(folder: &Path, plan: &Plan, programs: &Programs<'_>) -> io::Result<()> {
    let copy_to = |bin: &Path| {
        fs::create_dir(bin)?;
        programs.iter().try_for_each(|(name, program)| {
            fs::hard_link(program, bin.join(name)).or_else(|_| fs::copy(program, bin.join(name)).map(drop))
        })
    };
    let bin = folder.join(BIN);
    if copy_to(&bin).is_ok() && access(folder.join(SPLAY), Access::EXEC_OK).is_ok() {
        return Ok(());
    }
    if !is_cache_reachable(plan, programs) {
        return Err(io::Error::other(
            "your home is full or noexec, and the nodes don't share this machine's temporary folder; set XDG_CACHE_HOME to a \
             shared folder that allows programs, or submit the command with sbatch",
        ));
    }
    // The cache removes this folder with its other unused programs.
    let in_cache = cache_of(programs)?.join(format!("splay-for-{}", plan.id));
    copy_to(&in_cache)?;
    let _ = fs::remove_dir_all(&bin);
    std::os::unix::fs::symlink(in_cache, bin)
}
