//! The service over HTTP/1.1, on threads of its own. If changes are stored, one thread writes all that have
//! arrived to the log at once, and then applies them.

mod body;
mod browsers;
mod changes;
mod log_writer;
mod site;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use hyper_util::rt::TokioIo;

use crate::disk::{Disk, DiskError};
use crate::service::Service;
pub use changes::Changes;
pub use site::{ClientLimits, Site};

/// Time for answers in progress when the server stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(200);

/// Backlog of connections: ten thousand clients may connect at once.
const LISTEN_BACKLOG: i32 = 4096;

/// The reason why a server does not start, or stops.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error("listen on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("start the server's threads: {0}")]
    Threads(#[source] io::Error),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Nanoseconds since 1970.
pub fn now() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// Listens on an address; port 0 chooses a free one.
pub fn listen(address: SocketAddr) -> Result<TcpListener, ServerError> {
    let listen = || {
        let domain = socket2::Domain::for_address(address);
        let socket = socket2::Socket::new(domain, socket2::Type::STREAM, Some(socket2::Protocol::TCP))?;
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        socket.listen(LISTEN_BACKLOG)?;
        Ok(TcpListener::from(socket))
    };
    listen().map_err(|source| ServerError::Listen { address, source })
}

/// Raises the process's limit of descriptors to the system's maximum.
pub fn raise_descriptor_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    // If that fails, accepting connections will report it.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum });
}

/// A running server. Dropping it stops it.
pub struct Running {
    runtime: Option<tokio::runtime::Runtime>,
    site: Arc<Site>,
    log: Option<JoinHandle<()>>,
    failure: Arc<Mutex<Option<DiskError>>>,
}

/// Starts the server on threads of its own. Without `disk` nothing is stored. See [`ClientLimits`] for `authorization`.
pub fn start(
    listeners: Vec<TcpListener>,
    service: Service,
    disk: Option<Disk>,
    authorization: Option<String>,
    threads: usize,
) -> Result<Running, ServerError> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name("etcd")
        .enable_all()
        .build()
        .map_err(ServerError::Threads)?;
    let failure = Arc::<Mutex<Option<DiskError>>>::default();
    let is_loopback = listeners
        .iter()
        .all(|listener| listener.local_addr().is_ok_and(|address| address.ip().is_loopback()));
    let limits = ClientLimits { authorization, is_loopback, ..ClientLimits::default() };
    let (site, log) = match disk {
        None => (Site::new(service, limits), None),
        Some(disk) => {
            let (site, changes) = Site::logged(service, limits);
            let shared = failure.clone();
            let fail = move |error| {
                shared.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(error);
            };
            (site, Some(log_writer::start(changes, disk, fail).map_err(ServerError::Threads)?))
        }
    };
    let _inside = runtime.enter();
    for listener in listeners {
        let listener = tokio::net::TcpListener::from_std(listener).map_err(ServerError::Threads)?;
        runtime.spawn(accept(listener, site.clone()));
    }
    runtime.spawn(site.clone().sweep());
    Ok(Running { runtime: Some(runtime), site, log, failure })
}

impl Running {
    /// Returns the error that stopped the server: changes cannot be stored.
    pub fn take_failure(&mut self) -> Option<DiskError> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Number of applied changes, with failed ones.
    pub fn applied(&self) -> u64 {
        self.site.with_service(Service::applied)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Accepted changes are stored before the end.
        self.site.finish();
        if let Some(log) = self.log.take() {
            let _ = log.join();
        }
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
        }
    }
}

async fn accept(listener: tokio::net::TcpListener, site: Arc<Site>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // The cause may be missing descriptors; other connections will close.
            tokio::time::sleep(Duration::from_millis(50)).await;
            continue;
        };
        let _ = stream.set_nodelay(true);
        tokio::spawn(site.clone().serve(TokioIo::new(stream)));
    }
}
