//! The processes of an experiment that hold common beginnings of runs ([`splay_engines::sim::trunk`]). A run that cannot branch off
//! one is made from its start.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::task::Poll;
use std::time::Duration;

use rustix::process::Pid;
use splay_engines::failure::Failure;
use splay_engines::sim::fork::{adopt_orphans, available_memory};
use splay_engines::sim::trunk::{BranchAnswer, BranchRequest};

use crate::Loaded;
use crate::plan::PlannedRun;
use crate::sharing::Family;

pub struct Trunks<'a> {
    families: Vec<Family<'a>>,
    /// By run that can still branch: index of its family, and its time.
    branches: BTreeMap<&'a str, (usize, Duration)>,
    /// By family.
    live: BTreeMap<usize, Trunk>,
    /// Memory of the largest trunk so far in bytes, and of all processes together at most.
    memory: u64,
    max_memory: u64,
    /// Number of runs that have branched, and the virtual time of their beginnings.
    pub shared: (usize, Duration),
}

struct Trunk {
    child: Child,
    answers: Receiver<BranchAnswer>,
    folder: PathBuf,
    /// It has not answered its last request.
    is_busy: bool,
}

impl<'a> Trunks<'a> {
    pub fn new(families: Vec<Family<'a>>) -> Trunks<'a> {
        let mut branches = BTreeMap::new();
        if !families.is_empty() && adopt_orphans().is_ok() {
            for (index, family) in families.iter().enumerate() {
                branches.extend(family.branches.iter().map(|&(at, run)| (run.id.as_str(), (index, at))));
            }
        }
        let (live, shared) = Default::default();
        Trunks { families, branches, live, memory: 0, max_memory: available_memory(), shared }
    }

    /// Orders runs so that each family follows its first member, in the order of its branches.
    pub fn order(&self, runs: &[&'a PlannedRun]) -> VecDeque<&'a PlannedRun> {
        let mut places = BTreeMap::new();
        let key = |(index, &run): (usize, &&'a PlannedRun)| match self.branches.get(run.id.as_str()) {
            Some(&(family, at)) => ((*places.entry(family).or_insert(index), at, index), run),
            None => ((index, Duration::ZERO, index), run),
        };
        runs.iter().enumerate().map(key).collect::<BTreeMap<_, _>>().into_values().collect()
    }

    /// Whether a run can start beside so many others, of at most `jobs`.
    pub fn may_start(&self, run: &PlannedRun, running: usize, jobs: usize) -> bool {
        let Some((family, _)) = self.branches.get(run.id.as_str()).filter(|_| running > 0) else {
            return true;
        };
        match self.live.get(family) {
            Some(trunk) => !trunk.is_busy && self.has_memory_for(running + 1),
            None => self.live.len() < jobs && self.has_memory_for(running + 2),
        }
    }

    /// Whether the memory suffices for so many processes beside the trunks. A run may grow by half after its beginning.
    fn has_memory_for(&self, processes: usize) -> bool {
        self.memory * (2 * self.live.len() + 3 * processes) as u64 / 2 <= self.max_memory
    }

    /// Asks for the branch of a run. Returns false if it has none.
    pub fn request(
        &mut self,
        loaded: &Loaded,
        run: &PlannedRun,
        words: Vec<OsString>,
        errors: &Path,
    ) -> Result<bool, Failure> {
        let Some(&(family, at)) = self.branches.get(run.id.as_str()) else { return Ok(false) };
        let mut trunk = match self.live.remove(&family) {
            Some(trunk) => trunk,
            None => Trunk::start(loaded, self.families[family].trunk)?,
        };
        let request = serde_json::json!(BranchRequest { at, words, errors: errors.into() });
        // A trunk that has ended gives no answer either.
        let _ = trunk.child.stdin.as_ref().expect("it is piped").write_all(format!("{request}\n").as_bytes());
        trunk.is_busy = true;
        self.live.insert(family, trunk);
        Ok(true)
    }

    /// The process of a requested branch; `None`: the trunk could not fork.
    pub fn answer(&mut self, run: &PlannedRun) -> Poll<Option<Pid>> {
        let (family, at) = self.branches[run.id.as_str()];
        let trunk = self.live.get_mut(&family).expect("a trunk lives until it has answered");
        let answer = match trunk.answers.try_recv() {
            Err(TryRecvError::Empty) => return Poll::Pending,
            answer => answer.ok(),
        };
        trunk.is_busy = false;
        if let Some(answer) = &answer {
            self.memory = self.memory.max(answer.memory);
            self.shared = (self.shared.0 + 1, self.shared.1 + at);
        }
        self.forget(run);
        if answer.is_none() || !self.has_memory_for(1) {
            self.branches.retain(|_, (other, _)| *other != family);
            self.live.remove(&family);
        }
        Poll::Ready(answer.and_then(|answer| Pid::from_raw(answer.process)))
    }

    /// Notes that a run needs no branch any more. A trunk ends with its last branch.
    pub fn forget(&mut self, run: &PlannedRun) {
        let Some((family, _)) = self.branches.remove(run.id.as_str()) else { return };
        if !self.families[family].branches.iter().any(|(_, run)| self.branches.contains_key(run.id.as_str()))
        {
            self.live.remove(&family);
        }
    }

    /// Kills all trunks.
    pub fn interrupt(&mut self) {
        self.live.values_mut().for_each(|trunk| drop(trunk.child.kill()));
    }
}

impl Trunk {
    fn start(loaded: &Loaded, run: &PlannedRun) -> Result<Trunk, Failure> {
        let folder = loaded.store.aside(&format!("trunk-{}", run.id))?;
        let mut command = Command::new(std::env::current_exe().map_err(Failure::Worker)?);
        command.args(loaded.arguments(run, ["--trunk".into(), "--runs".into(), folder.clone().into()]));
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().map_err(Failure::Worker)?;
        let lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        let (sender, answers) = channel();
        let trunk = Trunk { child, answers, folder, is_busy: false };
        let mut parsed = lines.map_while(Result::ok).filter_map(|line| serde_json::from_str(&line).ok());
        let forward = move || parsed.try_for_each(|answer| sender.send(answer));
        std::thread::Builder::new().name("trunk".to_owned()).spawn(forward).map_err(Failure::Worker)?;
        Ok(trunk)
    }
}

impl Drop for Trunk {
    fn drop(&mut self) {
        // These fail only if the process or the folder is gone already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_limits_the_copies() {
        let run = PlannedRun::default();
        let mut trunks =
            Trunks::new(vec![Family { trunk: &run, branches: vec![(Duration::from_secs(1), &run)] }]);
        (trunks.memory, trunks.max_memory) = (100, 600);
        assert!(trunks.may_start(&run, 2, 64) && !trunks.may_start(&run, 3, 64));
        trunks.max_memory = 10;
        assert!(trunks.may_start(&run, 0, 64), "one run always starts");
    }
}
