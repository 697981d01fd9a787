//! Reports the jobs of an earlier splayd process as lost, and sends the result files that have survived on the disk.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::results::{EndedInstance, collect_results, instance_folders};
use super::{JobHost, ledger};
use crate::clock::local_us;

/// Folder in the data directory for files that wait for the spool. A job may return meanwhile, and needs its own folder.
const SURVIVORS: &str = "survivors";

/// Time for which the results may go ahead of the end of their job. Those that have no room by then follow it.
const HEAD_START: Duration = Duration::from_secs(2);

fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

impl JobHost {
    /// Called once, before the first session.
    pub async fn recover(&self) -> io::Result<()> {
        let (jobs, survivors) = (entries(&self.folder), self.config.data_directory.join(SURVIVORS));
        let reported = self.shared.spool().first_own_number();
        // It stays, so that moving results there takes no space on a full disk.
        splay_files::private::create_own_folder(&survivors)?;
        let mut stranded = Vec::new();
        for job in &jobs {
            let kept = survivors.join(format!("{} {}", local_us(), name_of(job)));
            if let Err(error) = fs::rename(job.join("instances"), kept)
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(%error, job = name_of(job), "the results of a lost job wait for the next start");
                stranded.push(job);
            }
        }
        let _ = tokio::time::timeout(HEAD_START, tokio::spawn(self.send_survivors(survivors))).await;
        for job in &jobs {
            for event in ledger::lost_events(job, &name_of(job), reported)? {
                self.report(local_us(), event);
            }
            if stranded.contains(&job) {
                ledger::clear(job)?;
            } else {
                fs::remove_dir_all(job)?;
            }
        }
        Ok(())
    }

    fn send_survivors(&self, survivors: PathBuf) -> impl Future<Output = ()> + use<> {
        let shared = Arc::clone(&self.shared);
        let (max_bytes, seat_fraction) = (self.config.maxima.max_disk_bytes, self.seat_fraction(1));
        async move {
            for kept in entries(&survivors) {
                let name = name_of(&kept);
                let Some((_, job)) = name.split_once(' ') else { continue };
                for (position, folder) in
                    entries(&kept).into_iter().flat_map(|of_jobd| instance_folders(&of_jobd))
                {
                    let job = job.to_owned();
                    let instance =
                        EndedInstance { job, position, folder, max_bytes, seat_fraction, survived: true };
                    collect_results(&instance, &shared).await;
                }
                // The next start finds what remains.
                let _ = fs::remove_dir_all(&kept);
            }
        }
    }
}
