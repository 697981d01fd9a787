//! `splayd jobd`: the process that hosts one job's instances on this machine. It reads orders from
//! standard input, writes events to standard output, and ends when its input closes. It has no
//! connection to the controller.

mod faults;
mod file_hooks;
mod histories;
mod links;
mod log_buffer;
mod reports;
mod traffic;
mod views;
mod watchdog;
mod work;
mod worker;

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::fd::IntoRawFd as _;
use std::path::{Component, Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use splay_drivers::disk_share::JobDisk;
use splay_drivers::emulation::{EmulatedNetwork, JobTraffic};
use splay_drivers::real::RealDriver;
use splay_drivers::real::machine::{LocalService, Machine};
use splay_drivers::real::perimeter::{Perimeter, PerimeterConfig};
use splay_import::churn::expand_schedule;
use splay_model::churn::ChurnSchedule;
use splay_model::environment::Environment;
use splay_model::groups::Groups;
use splay_model::seed::Seed;
use splay_model::topology::{SiteNames, Sites, Topology};
use splay_model::{ListError, NodeLists};
use splay_protocol::session::{JobNodes, ShippedFile};
use splay_protocol::submission::CHURN_FILE;
use splay_runtime::host::{InstanceConfig, InstanceMode, NativeLibrary, SentFiles, WorkerConfig};
use splay_runtime::program::Program;
use splay_runtime::worker::Worker;

use crate::confine;
use crate::names::NamesProcess;
use crate::pipe::{self, FromJobd, JobSetup, JobdFailed, JobdReady, ToJobd};
use faults::JobFaults;
use worker::{WorkerHandle, WorkerOrder};

/// Messages that can wait for splayd. Beyond that, instances that write lines block.
const WRITER_QUEUE_LENGTH: usize = 64;

/// Time for the workers to end before the process exits.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// State that all workers of the job share.
#[derive(Debug)]
pub(crate) struct JobContext {
    pub setup: JobSetup,
    pub program: Arc<Program>,
    lists: RwLock<Arc<NodeLists>>,
    /// Hosts that instances may not contact.
    pub blacklist: RwLock<Vec<String>>,
    pub seed: Seed,
    /// Files of the job, which the program can read.
    pub sent: Arc<SentFiles>,
    pub disk: Arc<JobDisk>,
    /// Native libraries that the program can load.
    pub native: Arc<[NativeLibrary]>,
    /// Rate limits and the emulated network, if there are any.
    pub traffic: Option<Arc<JobTraffic>>,
    pub perimeter: Arc<Perimeter>,
    /// `None`: the job has no churn, or its files lack the schedule.
    pub churn: Option<Arc<ChurnSchedule>>,
    /// The schedule takes nodes offline.
    pub has_offline_nodes: bool,
    pub faults: Option<JobFaults>,
    /// Workers that are still loading instances.
    pub loading: AtomicUsize,
    /// Time when the job began, by this machine's clock, in microseconds since 1970; 0: it has not begun.
    pub started_us: AtomicU64,
    /// Microseconds to add to this machine's clock for programs.
    pub clock_offset_us: AtomicI64,
    /// Confinement that could not be applied, for [`FromJobd::Ready`].
    pub degraded: Vec<String>,
}

impl JobContext {
    /// Current node lists.
    pub fn lists(&self) -> Arc<NodeLists> {
        self.lists.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Converts a time of this machine's clock to the one that programs see.
    pub fn program_time(&self, local_us: u64) -> u64 {
        local_us.saturating_add_signed(self.clock_offset_us.load(Ordering::Relaxed))
    }

    /// Applies a new node list.
    fn set_nodes(&self, nodes: &JobNodes) -> Result<(), String> {
        let lists = build_lists(&self.setup, nodes, self.seed)?.with_sites(self.lists().sites().clone());
        let lists = lists.with_first_nodes(self.churn.as_deref());
        set_members(&self.perimeter, nodes);
        if let Some(traffic) = &self.traffic {
            traffic.set_nodes(&nodes.nodes);
        }
        *self.lists.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(lists);
        Ok(())
    }
}

impl JobSetup {
    /// Replaces the paths of the job's folders with those of descriptors, because jobd's user can't enter their parents.
    fn open_folders(&mut self) -> io::Result<()> {
        for folder in [&mut self.files, &mut self.instances_folder] {
            *folder = PathBuf::from(format!("/proc/self/fd/{}", File::open(&*folder)?.into_raw_fd()));
        }
        self.confinement.read = vec![self.files.clone()];
        self.confinement.write = vec![self.instances_folder.clone()];
        Ok(())
    }

    fn store_address(&self) -> Option<std::net::SocketAddr> {
        // The URL has credentials before the address.
        self.etcd.rsplit('@').next()?.parse().ok()
    }

    fn read_file(&self, name: &str) -> Result<String, String> {
        let bytes =
            std::fs::read(self.files.join(name)).map_err(|error| format!("read `{name}`: {error}"))?;
        splay_import::text::decode(&bytes).map_err(|problem| format!("`{name}` {problem}"))
    }
}

/// Message for the writer thread.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "all messages but the last are the large variant")]
pub(crate) enum WriterMessage {
    Message(FromJobd),
    /// Asks the writer to confirm that all messages are written.
    Last(Sender<()>),
}

/// Runs the jobd process.
pub fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(%error, "jobd ends");
            ExitCode::FAILURE
        }
    }
}

fn run() -> io::Result<()> {
    let mut input = io::stdin().lock();
    let Some(first) = pipe::read(&mut input)? else { return Ok(()) };
    let ToJobd::Setup(mut setup) = first else { return Err(unexpected("a setup")) };
    splay_drivers::system::clock::adopt_origin(setup.clock_origin_us);
    if setup.confinement.user.is_some() {
        setup.open_folders()?;
    }
    let machine = Machine::open()?;
    // No process can be started later.
    let names = NamesProcess::start(&setup.confinement);
    // The confinement must start before other threads do: they inherit it.
    let degraded = confine::enter(&setup.confinement)?;
    if let Err(error) = names.and_then(NamesProcess::serve) {
        tracing::warn!(%error, "names are looked up without a process of their own");
    }
    let Some(second) = pipe::read(&mut input)? else { return Ok(()) };
    let ToJobd::Nodes(nodes) = second else { return Err(unexpected("the nodes")) };

    compile_libraries()?;
    let (outgoing, messages) = bounded(WRITER_QUEUE_LENGTH);
    std::thread::Builder::new().name("writer".to_owned()).spawn(move || write_messages(&messages))?;
    let mut context = None;
    let workers = match prepare(*setup, &nodes, machine, degraded) {
        Ok(prepared) => start_workers(context.insert(Arc::new(prepared)).clone(), &nodes, &outgoing)?,
        Err(message) => {
            let _ = outgoing.send(WriterMessage::Message(FromJobd::Failed(JobdFailed { message })));
            Vec::new()
        }
    };
    let work =
        context.as_ref().map(|context| work::start(context, &workers, outgoing.clone())).transpose()?;
    let mut worker_of: HashMap<u32, usize> = HashMap::new();
    assign_workers(&mut worker_of, &nodes, workers.len());
    while let Some(order) = pipe::read(&mut input)? {
        let all = |order: WorkerOrder| workers.iter().for_each(|worker| worker.send(order.clone()));
        let one = |position: u32, order: WorkerOrder| {
            if let Some(&worker) = worker_of.get(&position) {
                workers[worker].send(order);
            }
        };
        match order {
            ToJobd::Start(start) => all(WorkerOrder::Start(Arc::new(start))),
            ToJobd::StartInstance(start) => {
                let start = Arc::new(start);
                let owner = worker_of.get(&start.position);
                for (index, worker) in workers.iter().enumerate() {
                    let own = owner == Some(&index);
                    worker.send(if own {
                        WorkerOrder::StartInstance(start.clone())
                    } else {
                        WorkerOrder::LiveFromStep(start.clone())
                    });
                }
            }
            ToJobd::StopInstance(stop) => one(stop.position, WorkerOrder::StopInstance(stop)),
            ToJobd::Stop(stop) => all(WorkerOrder::Stop(Arc::new(stop))),
            ToJobd::Live(live) => all(WorkerOrder::LiveNodes(Arc::new(live))),
            ToJobd::Blacklist(list) => {
                let Some(context) = &context else { continue };
                *context.blacklist.write().unwrap_or_else(PoisonError::into_inner) = list.hosts;
                all(WorkerOrder::Blacklist);
            }
            ToJobd::Nodes(nodes) => {
                let Some(context) = &context else { continue };
                context.set_nodes(&nodes).map_err(io::Error::other)?;
                assign_workers(&mut worker_of, &nodes, workers.len());
                all(WorkerOrder::Addresses);
            }
            ToJobd::Links(sums) => {
                if let Some(traffic) = context.as_ref().and_then(|context| context.traffic.as_ref()) {
                    traffic.share(&sums.loads);
                }
            }
            ToJobd::Look => all(WorkerOrder::Look),
            ToJobd::Clock(correction) => {
                let Some(context) = &context else { continue };
                context.clock_offset_us.store(correction.offset_us, Ordering::Relaxed);
                all(WorkerOrder::CorrectClock);
            }
            ToJobd::Setup(_) => return Err(unexpected("an order")),
        }
    }
    // Splayd has closed the pipe, or has ended.
    workers.iter().for_each(|worker| worker.send(WorkerOrder::Quit));
    workers.iter().for_each(|worker| worker.wait_for_end(EXIT_TIMEOUT));
    if let Some(work) = work {
        let _ = outgoing.send_timeout(WriterMessage::Message(FromJobd::Work(work.read())), EXIT_TIMEOUT);
    }
    let (written, last) = bounded(1);
    if outgoing.send_timeout(WriterMessage::Last(written), EXIT_TIMEOUT).is_ok() {
        let _ = last.recv_timeout(EXIT_TIMEOUT);
    }
    std::process::exit(0)
}

/// Assigns new positions to workers, in turn.
fn assign_workers(worker_of: &mut HashMap<u32, usize>, nodes: &JobNodes, workers: usize) {
    for position in local_positions(nodes).filter(|_| workers > 0) {
        let next = worker_of.len() % workers;
        worker_of.entry(position).or_insert(next);
    }
}

fn unexpected(wanted: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("splayd sent something other than {wanted}"))
}

/// Positions that have a seat here, in the order of seats.
fn local_positions(nodes: &JobNodes) -> impl Iterator<Item = u32> + '_ {
    nodes.positions.iter().map(|(_, position)| *position)
}

fn prepare(
    setup: JobSetup,
    nodes: &JobNodes,
    machine: Machine,
    degraded: Vec<String>,
) -> Result<JobContext, String> {
    let app = Path::new(&setup.app);
    if !app.components().all(|part| matches!(part, Component::Normal(_))) {
        return Err(format!("app `{}`: not a path in the job's folder", setup.app));
    }
    let file = setup.files.join(app);
    splay_files::code::start();
    let mut sent = SentFiles::default();
    // The names that programs use begin in their own folder.
    for folder in [app.parent().unwrap_or(Path::new("")), Path::new("")] {
        for name in &setup.file_names {
            if let Ok(within) = Path::new(name).strip_prefix(folder) {
                sent.add(&within.to_string_lossy(), setup.files.join(name));
            }
        }
    }
    let source = std::fs::read(&file).map_err(|error| format!("read app `{}`: {error}", setup.app))?;
    let directory = file.parent().map(Path::to_owned);
    let program = Program::from_source(&setup.app, &source, directory).map_err(|error| error.to_string())?;
    let seed = setup.seed.parse().map_err(|_| format!("seed `{}`: not a number", setup.seed))?;
    let seed = Seed::new(seed);
    let lists = build_lists(&setup, nodes, seed)?;
    let placed = place_nodes(&setup, nodes, seed)?;
    let sites = placed.as_ref().map_or_else(Sites::default, |(topology, sites)| {
        Sites::new(
            setup.emulation.site_names.clone().unwrap_or(SiteNames::Numbered(String::new())),
            topology,
            sites,
        )
    });
    let blacklist = RwLock::new(setup.blacklist.clone());
    let has_schedule = setup.churn == 1 && setup.file_names.iter().any(|name| name == CHURN_FILE);
    let churn = has_schedule.then(|| expand_schedule(&setup.read_file(CHURN_FILE)?, seed)).transpose()?;
    let lists = RwLock::new(Arc::new(lists.with_sites(sites).with_first_nodes(churn.as_ref())));
    let faults = JobFaults::read(&setup, nodes, churn.as_ref(), seed)?;
    let has_offline_nodes = churn.as_ref().is_some_and(ChurnSchedule::has_offline_nodes);
    let traffic = build_traffic(&setup, nodes, placed, faults.as_ref(), has_offline_nodes, seed)?;
    let library = |file: &ShippedFile| {
        let name = file.native.clone()?;
        Some(NativeLibrary { name, path: setup.files.join(&file.path), sha256: file.sha256.clone() })
    };
    let native = setup.native.iter().filter_map(library).collect();
    let seat_fraction = nodes.positions.len().max(1) as f64 / f64::from(setup.machine_seats);
    let (program, loading) = (Arc::new(program), AtomicUsize::new(0));
    let perimeter = Arc::new(build_perimeter(&setup, nodes));
    let allowed = setup.local_services.iter().map(|service| service.parse());
    let store = setup.store_address().map(|address| Ok(LocalService::Address(address)));
    machine.host(perimeter.clone(), allowed.chain(store).collect::<Result<_, String>>()?);
    Ok(JobContext {
        program,
        lists,
        blacklist,
        seed,
        sent: Arc::new(sent),
        disk: Arc::new(JobDisk::new(setup.file_bytes, seat_fraction)),
        native,
        traffic,
        churn: churn.map(Arc::new),
        has_offline_nodes,
        faults,
        perimeter,
        loading,
        started_us: AtomicU64::new(0),
        clock_offset_us: AtomicI64::new(setup.clock.offset_us),
        degraded,
        setup,
    })
}

fn build_lists(setup: &JobSetup, nodes: &JobNodes, seed: Seed) -> Result<NodeLists, String> {
    let size = (nodes.list_size > 0).then_some(nodes.list_size);
    let environment =
        Environment { variables: setup.environment.clone(), cores: setup.emulation.node_cores() };
    let lists = NodeLists::new(setup.job.as_str(), nodes.nodes.clone(), nodes.list_type, size, seed)
        .map_err(|error: ListError| error.to_string())?
        .with_name(&setup.name, &environment)
        .with_etcd(&setup.etcd);
    match local_positions(nodes).find(|at| *at == 0 || *at > lists.total()) {
        Some(position) => Err(format!("position {position}: the job has {} nodes", lists.total())),
        None => Ok(lists),
    }
}

fn build_perimeter(setup: &JobSetup, nodes: &JobNodes) -> Perimeter {
    let perimeter = Perimeter::new(PerimeterConfig {
        key: setup.key.0.clone(),
        is_private: setup.private == 1,
        ports_per_node: setup.limits.ports,
        machine_ports: setup.machine_ports.0..=setup.machine_ports.1,
        ephemeral_ports: setup.ephemeral_ports.0..=setup.ephemeral_ports.1,
    });
    set_members(&perimeter, nodes);
    perimeter
}

/// Gives the perimeter a node list that [`build_lists`] has checked.
fn set_members(perimeter: &Perimeter, nodes: &JobNodes) {
    let own: Vec<_> = local_positions(nodes).map(|position| &nodes.nodes[position as usize - 1]).collect();
    perimeter.set_nodes(&nodes.nodes, &own);
}

/// A topology, and the site of each node.
type Placement = (Arc<Topology>, Vec<u32>);

/// `None`: the job has no topology.
fn place_nodes(setup: &JobSetup, nodes: &JobNodes, seed: Seed) -> Result<Option<Placement>, String> {
    let Some(order) = &setup.topology else { return Ok(None) };
    let wrong = |error: &dyn std::fmt::Display| format!("topology `{}`: {error}", order.path);
    let text = setup.read_file(&order.path)?;
    // A stored job can have the user's own file, in any format.
    let topology = splay_import::topology::parse(&text).map_err(|error| wrong(&error))?;
    let pins = &setup.emulation.pins;
    pins.check(topology.sites())?;
    let groups = Groups::of_environment(&setup.environment, nodes.nodes.len() as u32);
    let sites = pins.place(&groups, nodes.nodes.len(), &topology, order.places, seed);
    Ok(Some((Arc::new(topology), sites)))
}

/// Sets up the rate limits and the emulated network; `None` if the job has neither.
fn build_traffic(
    setup: &JobSetup,
    nodes: &JobNodes,
    placed: Option<Placement>,
    faults: Option<&JobFaults>,
    has_offline_nodes: bool,
    seed: Seed,
) -> Result<Option<Arc<JobTraffic>>, String> {
    let limits = &setup.limits;
    let groups = Groups::of_environment(&setup.environment, nodes.nodes.len() as u32)
        .with_access(&setup.environment)?;
    let mut emulation = EmulatedNetwork::of_job(placed, &groups, &nodes.nodes, limits.ports, seed);
    if faults.is_some() || has_offline_nodes {
        let schedules = faults.map(|faults| faults.plan.access_schedules().clone()).unwrap_or_default();
        emulation = Some(EmulatedNetwork::faulty(emulation, &schedules, &nodes.nodes, limits.ports, seed));
    }
    let emulation = emulation.map(|network| network.with_queues(setup.emulation.queues()).with_own_links());
    let limited = emulation.is_some() || limits.limits_rates();
    Ok(limited.then(|| {
        let (send, receive) = (limits.job_send_bytes_per_second, limits.job_receive_bytes_per_second);
        Arc::new(JobTraffic::new(send, receive, emulation))
    }))
}

/// Compiles the libraries that nearly every program uses, once per process. Otherwise the first
/// instances would do it between their start and their first line.
fn compile_libraries() -> io::Result<()> {
    const PROGRAM: &[u8] = b"require 'splay.base' require 'splay.log.loggers' require 'splay.socket.api'";
    let program = Program::from_source("warm-up", PROGRAM, None).map_err(io::Error::other)?;
    let mut worker = Worker::new(Box::new(RealDriver::new()?), WorkerConfig { slice: None }, Box::new(drop));
    let config = InstanceConfig {
        program: Arc::new(program),
        arguments: Vec::new(),
        job: None,
        mode: InstanceMode::Hosted,
        jit: false,
        compact: true,
        seed: Some(0),
        max_memory_bytes: None,
    };
    worker.start(1, config);
    worker.run().map(drop)
}

fn worker_count(setup: &JobSetup, nodes: &JobNodes) -> usize {
    // Reserve seats count, because an instance can move here.
    let seats = (setup.seats as usize).max(nodes.positions.len());
    (setup.threads.max(1) as usize).min(seats)
}

fn start_workers(
    context: Arc<JobContext>,
    nodes: &JobNodes,
    outgoing: &Sender<WriterMessage>,
) -> io::Result<Vec<WorkerHandle>> {
    let positions: Vec<u32> = local_positions(nodes).collect();
    let count = worker_count(&context.setup, nodes);
    if count == 0 {
        let ready = JobdReady { degraded: context.degraded.clone() };
        let _ = outgoing.send(WriterMessage::Message(FromJobd::Ready(ready)));
        return Ok(Vec::new());
    }
    context.loading.store(count, Ordering::SeqCst);
    let workers = (0..count)
        .map(|index| {
            let mine = positions.iter().skip(index).step_by(count).copied().collect();
            worker::start(index, context.clone(), mine, outgoing.clone())
        })
        .collect::<io::Result<Vec<_>>>()?;
    watchdog::start(&context, &workers, outgoing.clone())?;
    links::start(&context, outgoing.clone())?;
    Ok(workers)
}

/// Writes messages to splayd. Exits if splayd no longer reads.
fn write_messages(messages: &Receiver<WriterMessage>) {
    let mut out = io::BufWriter::with_capacity(256 << 10, io::stdout().lock());
    for message in messages {
        let written = match message {
            WriterMessage::Message(message) => pipe::write(&mut out, &message),
            WriterMessage::Last(done) => {
                let flushed = io::Write::flush(&mut out);
                let _ = done.send(());
                flushed
            }
        };
        let idle = messages.is_empty();
        if written.and_then(|()| if idle { io::Write::flush(&mut out) } else { Ok(()) }).is_err() {
            std::process::exit(1);
        }
    }
}
