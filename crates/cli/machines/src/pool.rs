//! Processes of `splay` on other machines: runs of an experiment, runners of a hunt. It is to them what
//! [`splay_common::pool::Pool`] is to child processes.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use serde::Serialize;
use splay_common::failure::{Failure, print_status};
use splay_common::opened_files;
use splay_common::pool::ChildEvent;

use crate::args::Target;
use crate::detached_plan;
use crate::machines::{Agent, MachineEvent, Machines, Servers, counted_machines};
use crate::messages::{OPENED_FILES, Order, Report, ReturnedFiles, TaskId, task_folder};
use crate::providers::RECONNECT_TIMEOUT;
use crate::shared_files::SharedFiles;

/// A machine that is lost this often without finishing a process has a lasting problem, such as a full disk.
const MAX_LOSSES: u32 = 3;

/// A detached command counts as started once its first process has had this long to open its files.
const START_TIME: Duration = Duration::from_secs(2);

/// Processes by key. Dropping the pool ends them.
pub struct RemotePool {
    machines: Machines,
    /// Most processes on each machine; `None`: one for each of its cores.
    jobs: Option<usize>,
    files: SharedFiles,
    tasks: BTreeMap<TaskId, Task>,
    last_task: TaskId,
    reconnects: bool,
    /// How often each machine has been lost since it last finished a process.
    losses: BTreeMap<usize, u32>,
    /// The machines that get no more processes.
    dismissed: BTreeSet<usize>,
    /// When the pool was opened, or last lost a machine.
    changed_at: Instant,
}

struct Task {
    key: usize,
    machine: usize,
    /// The folder of this machine that gets its files.
    destination: Option<PathBuf>,
}

pub enum RemoteEvent {
    Child(usize, ChildEvent),
    /// A machine is lost with these processes. The pool has fewer slots.
    Lost(Vec<usize>),
}

impl RemotePool {
    /// Goes on without the machines that fail, if any other is left.
    pub fn connect(
        target: &Target,
        jobs: Option<usize>,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<RemotePool, Failure> {
        let files =
            SharedFiles::new(std::env::current_dir().map_err(Failure::system("find the working folder"))?);
        let machines = Machines::connect(target, Servers::None, is_interrupted)?;
        let pool = RemotePool {
            machines,
            jobs,
            files,
            tasks: BTreeMap::new(),
            last_task: 0,
            reconnects: false,
            losses: BTreeMap::new(),
            dismissed: BTreeSet::new(),
            changed_at: Instant::now(),
        };
        pool.require_a_machine()?;
        if let Some(failures) = pool.machines.failures() {
            print_status(&format!("warning: {failures}"));
        }
        let machines = counted_machines(pool.machines.agents().count());
        print_status(&format!("on {machines}, {} at a time", pool.slots()));
        Ok(pool)
    }

    /// Lets lost machines rejoin, so [`RemotePool::slots`] can grow, or be 0 for a while. This has no effect on pods and
    /// allocations that the pool has requested, because they're released when their agent loses contact.
    pub fn reconnect_lost_machines(&mut self) {
        self.reconnects = self.machines.lease.is_none();
    }

    fn require_a_machine(&self) -> Result<(), Failure> {
        let may_wait = || {
            self.machines.is_reconnecting()
                && self.changed_at.elapsed() < RECONNECT_TIMEOUT
                && self.machines.deadline.is_none_or(|deadline| Instant::now() < deadline)
        };
        if self.slots() == 0 && !may_wait() {
            Err(Failure::Testbed(self.machines.failures().unwrap_or_default()))
        } else {
            Ok(())
        }
    }

    fn slots_of(&self, agent: &Agent) -> usize {
        self.jobs.unwrap_or(agent.hello.cores)
    }

    /// Most processes at a time.
    pub fn slots(&self) -> usize {
        self.usable().map(|(_, agent)| self.slots_of(agent)).sum()
    }

    fn usable(&self) -> impl Iterator<Item = (usize, &Agent)> {
        self.machines.agents().filter(|(machine, _)| !self.dismissed.contains(machine))
    }

    fn untried(&self, tried: &BTreeSet<String>) -> Vec<(usize, &Agent)> {
        self.usable().filter(|(machine, _)| !tried.contains(self.machines.name(*machine))).collect()
    }

    /// Whether a machine with none of these names can take processes.
    pub fn has_untried(&self, tried: &BTreeSet<String>) -> bool {
        !self.untried(tried).is_empty()
    }

    /// The machines that have hardly more memory than the `bytes` that a process could get on the machine `name`. If those are
    /// unknown, it's all that this machine had.
    pub fn without_more_memory(&self, name: &str, bytes: Option<u64>) -> BTreeSet<String> {
        let memories =
            || self.usable().map(|(machine, agent)| (self.machines.name(machine), agent.hello.memory));
        let own = memories().find(|(other, _)| *other == name).map(|(_, memory)| memory);
        let Some(bytes) = bytes.or(own) else { return BTreeSet::new() };
        // The free memory of identical machines differs a little.
        let small = memories().filter(|(_, memory)| *memory <= bytes.saturating_add(bytes / 8));
        small.map(|(name, _)| name.to_owned()).collect()
    }

    /// The number of machines, including those that are out of reach, but not those that were dismissed.
    pub fn size(&self) -> usize {
        self.machines.count() - self.dismissed.len()
    }

    /// Gives a machine no more processes, unless it's the last one. Returns whether that has changed anything.
    pub fn dismiss(&mut self, name: &str) -> bool {
        let named =
            self.usable().map(|(machine, _)| machine).find(|machine| self.machines.name(*machine) == name);
        let has_others = self.usable().count() > 1;
        named.is_some_and(|machine| has_others && self.dismissed.insert(machine))
    }

    /// Chooses the machine with the most free slots; `None`: the process has to wait. If it has failed on the machines `tried`, it
    /// waits for one of the others, and among them for one with about the most memory.
    pub fn choose_machine(&self, tried: &BTreeSet<String>) -> Option<usize> {
        let mut candidates = self.untried(tried);
        if candidates.is_empty() {
            candidates.extend(self.usable());
        } else if !tried.is_empty() {
            let most = candidates.iter().map(|(_, agent)| agent.hello.memory).max()?;
            candidates.retain(|(_, agent)| agent.hello.memory >= most - most / 4);
        }
        let mut used = vec![0; self.machines.count()];
        self.tasks.values().for_each(|task| used[task.machine] += 1);
        let free =
            |(machine, agent): (usize, &Agent)| (self.slots_of(agent).saturating_sub(used[machine]), machine);
        candidates.into_iter().map(free).max().filter(|(free, _)| *free > 0).map(|(_, machine)| machine)
    }

    /// Starts a process on the machine that was just chosen. `arguments` gets the folder that the process has there.
    /// With `returned`, files of that folder are in the given one when the process exits. Without it, the process serves requests.
    pub fn start(
        &mut self,
        key: usize,
        machine: usize,
        arguments: impl FnOnce(&Path) -> Vec<OsString>,
        possible_paths: &[OsString],
        returned: Option<(ReturnedFiles, PathBuf)>,
    ) -> Result<(), Failure> {
        let agent = self.machines.agent(machine).expect("it was just chosen");
        self.last_task += 1;
        let task = self.last_task;
        let arguments = arguments(&task_folder(&agent.hello.folder, task));
        self.files
            .send_named(machine, &[&arguments, possible_paths].concat(), &|order| agent.orders.send(order))?;
        let (working_folder, (returned, destination)) =
            (self.files.working_folder.clone().into(), returned.unzip());
        agent.orders.send(Order::Start { task, working_folder, arguments, returned });
        self.tasks.insert(task, Task { key, machine, destination });
        Ok(())
    }

    pub fn name(&self, machine: usize) -> &str {
        self.machines.name(machine)
    }

    fn order(&self, key: usize, order: impl FnOnce(TaskId) -> Order) {
        if let Some((id, task)) = self.tasks.iter().find(|(_, task)| task.key == key) {
            self.machines.send(task.machine, order(*id));
        }
    }

    /// Writes a request to the standard input of a process.
    pub fn send(&self, key: usize, request: &impl Serialize) {
        let line = serde_json::to_string(request).expect("plain data always has a JSON form");
        self.order(key, |task| Order::Request(task, line));
    }

    /// Kills a process. Its exit is an event like any other.
    pub fn stop(&self, key: usize) {
        self.order(key, Order::Stop);
    }

    /// Waits a short time for the next event.
    pub fn next_event(&mut self) -> Result<Option<RemoteEvent>, Failure> {
        if self.changed_at.elapsed() > START_TIME {
            detached_plan::confirm_start();
        }
        match self.machines.next_event() {
            None => self.require_a_machine().map(|()| None),
            Some((machine, MachineEvent::Report(report))) => self.handle(machine, report),
            Some((machine, MachineEvent::Connected)) => {
                print_status(&format!("reconnected to {}", self.machines.name(machine)));
                Ok(None)
            }
            Some((machine, MachineEvent::Lost(why))) => {
                self.lose(machine, &why)?;
                let lost = self.tasks.extract_if(.., |_, task| task.machine == machine);
                Ok(Some(RemoteEvent::Lost(lost.map(|(_, task)| task.key).collect())))
            }
        }
    }

    fn lose(&mut self, machine: usize, why: &str) -> Result<(), Failure> {
        self.changed_at = Instant::now();
        let losses = self.losses.entry(machine).or_default();
        *losses += 1;
        if self.reconnects && *losses < MAX_LOSSES {
            self.files.forget(machine);
            self.machines.reconnect(machine);
        }
        self.require_a_machine()?;
        let consequence = match self.slots() {
            0 => format!(
                "the sweep waits up to {} minutes for a machine to return",
                RECONNECT_TIMEOUT.as_secs() / 60
            ),
            _ => "other machines repeat its current runs".to_owned(),
        };
        print_status(&format!("warning: {} is lost, and {consequence}: {why}", self.machines.name(machine)));
        Ok(())
    }

    fn handle(&mut self, machine: usize, report: Report) -> Result<Option<RemoteEvent>, Failure> {
        match report {
            Report::Line(task, line) => {
                return Ok(self
                    .tasks
                    .get(&task)
                    .map(|task| RemoteEvent::Child(task.key, ChildEvent::Line(line))));
            }
            Report::File(task, part) => {
                if let Some(folder) = self.tasks.get(&task).and_then(|task| task.destination.as_ref()) {
                    part.store(folder).map_err(|source| Failure::Write { path: folder.clone(), source })?;
                }
            }
            Report::Exited { task, status, errors } => {
                let Some(Task { key, destination, .. }) = self.tasks.remove(&task) else { return Ok(None) };
                self.losses.remove(&machine);
                match destination {
                    Some(folder) => self.use_own_stamps(machine, &folder.join(OPENED_FILES))?,
                    None => print_status(&format!(
                        "{}: a process has ended: {errors}",
                        self.machines.name(machine)
                    )),
                }
                return Ok(Some(RemoteEvent::Child(key, ChildEvent::Exited(ExitStatus::from_raw(status)))));
            }
            Report::NeedsFile(path) => {
                let send = |order| self.machines.send(machine, order);
                let is_mirrored = self.files.send(machine, path.as_ref(), &send)?;
                send(Order::Located { path, is_mirrored });
            }
            Report::NeedsShell(command) => {
                return Err(Failure::Usage(format!(
                    "--on: the program starts `{}`, which would not find your files on another machine",
                    command.escape_debug()
                )));
            }
            Report::Listening(_)
            | Report::Probed(_)
            | Report::CaughtUp
            | Report::Admitting { .. }
            | Report::Detached(_)
            | Report::Tunnel(_) => {}
        }
        Ok(None)
    }

    /// Makes a list of the mirror's files describe the user's files.
    fn use_own_stamps(&self, machine: usize, list: &Path) -> Result<(), Failure> {
        // Not every task leaves a list. Whoever needs one reads it again, and gets the error.
        let Ok(mut inputs) = opened_files::read(list) else { return Ok(()) };
        if inputs.files.is_empty() {
            return Ok(());
        }
        for file in &mut inputs.files {
            file.stamp = self.files.stamp(machine, file.path.as_ref()).unwrap_or(file.stamp);
        }
        let text = serde_json::to_vec(&inputs).expect("plain data always has a JSON form");
        std::fs::write(list, text).map_err(|source| Failure::Write { path: list.to_owned(), source })
    }

    /// Fetches the files that programs have written beside their results, into a folder for each machine. No process runs.
    pub fn fetch_written_files(&mut self, folder: &Path) -> Result<(), Failure> {
        for (machine, agent) in self.machines.agents() {
            self.last_task += 1;
            let destination = Some(folder.join(self.machines.name(machine).replace('/', "_")));
            self.tasks.insert(self.last_task, Task { key: machine, machine, destination });
            agent.orders.send(Order::ReturnWritten(self.last_task));
        }
        while !self.tasks.is_empty() {
            self.next_event()?;
        }
        Ok(())
    }
}
