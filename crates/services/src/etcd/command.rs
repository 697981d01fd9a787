//! `splay etcd`: an etcd v2 server.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use splay_etcd::Member;
use splay_etcd::disk::{Disk, DiskError, SNAPSHOT_EVERY};
use splay_etcd::server::{self, ServerError};
use splay_etcd::service::Service;
use splay_runtime::signals;

use crate::{Failure, STATUS_BROKEN, print_status};

const EXAMPLES: &str = "\
Examples:
  splay etcd --listen 127.0.0.1:2379
      serve a store in the folder default.etcd; then, in another terminal:
  curl http://127.0.0.1:2379/v2/keys/message -XPUT -d value=hello
  splay etcd --memory --listen 127.0.0.1:4001 --peer 127.0.0.1:7001
      serve from memory, on the ports that lua-etcd expects
  splay etcd --name a --listen 0.0.0.0:2379 --advertise http://10.0.0.1:2379
      accept clients from other machines

The server behaves like a single-member etcd 3.4 cluster with --enable-v2. Unless you pass --memory,
every acknowledged change is on disk. Once it's ready, it prints the addresses it's listening on.

Exit status:
  0    stopped by Ctrl-C, SIGTERM, SIGHUP or SIGQUIT
  2    usage error
  4    the data folder is damaged
  5    an address cannot be bound, or another process is using the data folder
  6    the data folder cannot be read or written
  70   a thread cannot be started";

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Serve an etcd v2 store: keys, directories and watches over HTTP.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct EtcdArgs {
    /// Listen for clients on this address; repeatable. Port 0 selects a free port.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:2379")]
    listen: Vec<SocketAddr>,
    /// Answer cluster requests from etcd 0.4 clients on this address instead of the client address.
    #[arg(long, value_name = "ADDRESS")]
    peer: Option<SocketAddr>,
    /// Advertise this URL to clients; repeatable [default: the --listen addresses].
    #[arg(long, value_name = "URL")]
    advertise: Vec<String>,
    /// Name of this cluster member.
    #[arg(long, value_name = "NAME", default_value = "default")]
    name: String,
    /// Keep the data in this folder [default: NAME.etcd].
    #[arg(long, value_name = "DIR", conflicts_with = "memory")]
    data_dir: Option<PathBuf>,
    /// Keep everything in memory, starting with an empty store each time.
    #[arg(long)]
    memory: bool,
    /// Compact the log into a snapshot after N changes.
    #[arg(long, value_name = "N", default_value_t = SNAPSHOT_EVERY, value_parser = clap::value_parser!(u64).range(1..))]
    snapshot_count: u64,
    /// Serve requests on N threads [default: one per core].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    threads: Option<u16>,
}

impl From<ServerError> for Failure {
    fn from(error: ServerError) -> Failure {
        let status = match &error {
            ServerError::Listen { .. } | ServerError::Disk(DiskError::Taken(_)) => 5,
            ServerError::Disk(DiskError::Damaged { .. } | DiskError::Gap { .. }) => 4,
            ServerError::Disk(DiskError::File { .. }) => 6,
            ServerError::Threads(_) => STATUS_BROKEN,
        };
        Failure::Own { status, message: error.to_string() }
    }
}

/// Serves until a signal.
pub fn execute(args: EtcdArgs) -> Result<ExitCode, Failure> {
    if let Some(wrong) = args.advertise.iter().find(|url| !url.starts_with("http://")) {
        return Err(Failure::Usage(format!("--advertise `{wrong}`: it must begin with http://")));
    }
    let stop = Arc::new(AtomicBool::new(false));
    let stopper = stop.clone();
    signals::watch_service(move || stopper.store(true, Ordering::SeqCst))
        .map_err(|source| Failure::System { action: "handle signals", source })?;
    server::raise_descriptor_limit();
    let mut listeners = Vec::new();
    let mut urls = Vec::new();
    for address in args.listen.iter().chain(&args.peer) {
        let listener = server::listen(*address)?;
        let bound = listener.local_addr();
        let bound = bound.map_err(|source| ServerError::Listen { address: *address, source })?;
        urls.push(format!("http://{bound}"));
        listeners.push(listener);
    }
    let peer = match args.peer {
        Some(_) => urls.pop().expect("it is the last"),
        None => urls[0].clone(),
    };
    let advertised = if args.advertise.is_empty() { urls.clone() } else { args.advertise };
    let member = Member::new(&args.name, advertised, vec![peer]);
    let now = server::now();
    let (disk, service) = if args.memory {
        (None, Service::new(member, now))
    } else {
        let folder = args.data_dir.unwrap_or_else(|| format!("{}.etcd", args.name).into());
        let (disk, service) =
            Disk::open(&folder, member, now, args.snapshot_count).map_err(ServerError::Disk)?;
        print_status(&format!("the data is in {}", folder.display()));
        (Some(disk), service)
    };
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let threads = args.threads.map_or_else(cores, usize::from);
    let mut running = server::start(listeners, service, disk, None, threads)?;
    print_status("Ctrl-C ends it");
    let mut out = io::stdout().lock();
    writeln!(out, "{}", urls.join(" ")).and_then(|()| out.flush()).map_err(Failure::Output)?;
    drop(out);
    while !stop.load(Ordering::SeqCst) {
        if let Some(error) = running.take_failure() {
            return Err(ServerError::Disk(error).into());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(ExitCode::SUCCESS)
}
