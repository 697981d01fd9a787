//! Life cycle of a controller: opens the store, leads or stands by, rebuilds the state, accepts
//! connections, and shuts down.

use std::convert::Infallible;
use std::fs::{File, TryLockError};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use splay_protocol::api::{Role, User};
use splay_protocol::session::Settings;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

use crate::api::{self, ApiConfig, ApiState};
use crate::cleanup::remove_expired;
use crate::clock::now_us;
use crate::config::Config;
use crate::connections::{Connection, Connections};
use crate::disk::{DataDisk, DiskWatch};
use crate::hub::Hub;
use crate::leader_proxy::LeaderProxy;
use crate::peer::PeerAddress;
use crate::result_files::ResultStorage;
use crate::secrets::{hash_password, random_password, random_secret};
use crate::session::Sessions;
use crate::state::{Event, State};
use crate::store::{LEADER_CHECK_INTERVAL, Leader, Leadership, RetentionRules, Store, StoreError, UserRow};
use crate::submissions::Submissions;
use crate::tls::{RENEWAL_AGE, ServerCertificate, TlsError};

/// Timeout for the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Unsent bytes in the kernel. On a slow link, an order would otherwise wait for megabytes of files.
const MAX_UNSENT_BYTES: u32 = 128 << 10;

/// Timeout for the headers of a request.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(30);

/// Connections of a user for each stream that the user may have. A command that follows a stream also sends requests.
const CONNECTIONS_PER_STREAM: usize = 2;

/// Interval at which the configured certificate files are checked for changes.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Time for open connections to finish when the controller stops.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Error that ends the controller.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The data folder cannot be used.
    #[error("data folder {0}: {1}")]
    Data(std::path::PathBuf, io::Error),
    /// Another controller serves the same SQLite database.
    #[error("data folder {0}: in use by another controller")]
    InUse(std::path::PathBuf),
    /// The controller cannot listen on its address.
    #[error("listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
    /// The certificate cannot be read or issued.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The database failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A running controller.
pub struct RunningController {
    /// Address on which it listens.
    pub address: SocketAddr,
    /// URL at which splayds and users reach it.
    pub url: String,
    /// Fingerprint that clients pin: see [`crate::tls::TlsIdentity`].
    pub fingerprint: [u8; 32],
    /// Password of the first administrator, to be shown before [`RunningController::run_until`] stores that user. If
    /// the controller fails until then, its next start makes up another one.
    pub first_password: Option<String>,
    first_admin: Option<UserRow>,
    store: Store,
    /// True if another controller leads. This one forwards requests, and takes over when the leader
    /// ends.
    pub is_standby: bool,
    stop: watch::Sender<bool>,
    leading: tokio::task::JoinHandle<Result<(), ServeError>>,
    accept: BoxFuture<'static, ()>,
    /// Lock of the data folder, if the database is in it.
    _lock: Option<File>,
}

impl RunningController {
    /// Accepts connections until an error or `stop`, then shuts down.
    pub async fn run_until(mut self, stop: impl Future<Output = ()>) -> Result<(), ServeError> {
        if let Some(admin) = &self.first_admin
            && !self.store.add_user(admin).await?
        {
            tracing::warn!(
                "another controller or command has just created `admin`, so use the password that it set"
            );
        }
        let accepting = tokio::spawn(self.accept);
        tokio::select! {
            () = stop => {}
            ended = &mut self.leading => {
                // Another controller may lead already, so this one must not send or store anything
                // more.
                accepting.abort();
                return ended.unwrap_or(Ok(()));
            }
        }
        let _ = self.stop.send(true);
        let result = self.leading.await.unwrap_or(Ok(()));
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, accepting).await;
        result
    }
}

/// Starts a controller.
pub async fn start(config: Config) -> Result<RunningController, ServeError> {
    splay_files::private::create_own_folder(&config.data)
        .map_err(|error| ServeError::Data(config.data.clone(), error))?;
    let shares_database = config.database.as_ref().is_some_and(|url| url.starts_with("postgres"));
    let lock = if shares_database { None } else { Some(lock_folder(&config.data)?) };
    let disk = DataDisk::new(lock.is_some().then(|| config.data.clone()), config.min_free_disk_bytes);
    disk.adjust_ballast();
    let certificate = Arc::new(ServerCertificate::open(&config)?);
    let store = disk.open(&config.database_url()).await?;
    let (first_admin, first_password) = first_admin(&store).await?.unzip();
    let listener =
        TcpListener::bind(config.listen).await.map_err(|error| ServeError::Listen(config.listen, error))?;
    let address = listener.local_addr().map_err(|error| ServeError::Listen(config.listen, error))?;
    let url = config.public_url(address);
    // `token create` reads the URL from this file.
    let path = config.data.join("url");
    if std::fs::read_to_string(&path).ok().as_ref() != Some(&url) {
        std::fs::write(&path, &url).map_err(|error| ServeError::Data(path, error))?;
    }
    let (stop, stopping) = watch::channel(false);
    let request = Duration::from_secs(config.request_seconds.into());
    let fingerprint = certificate.current().fingerprint;
    let proxy = Arc::new(LeaderProxy::new(store.clone(), certificate.clone()));
    let connections = Connections::new(
        config.max_address_connections as usize,
        CONNECTIONS_PER_STREAM * config.max_user_streams as usize,
    );
    let node = ControllerNode {
        proxy: proxy.clone(),
        store: store.clone(),
        disk,
        address,
        url: url.clone(),
        certificate: certificate.clone(),
        config,
    };
    let first = node.try_lead().await?;
    let is_standby = first.is_none();
    if is_standby {
        node.check_leader_certificate().await?;
    }
    let tasks = match first {
        Some(leadership) => Some(node.start_leading(leadership, stopping.clone()).await?),
        None => None,
    };
    let leading = tokio::spawn(node.run(tasks, stopping.clone()));
    tokio::spawn(renew_certificate(certificate.clone(), stopping.clone()));
    let context = ConnectionContext { certificate, proxy, headers: HEADERS_TIMEOUT.min(request) };
    Ok(RunningController {
        address,
        url,
        fingerprint,
        first_password,
        first_admin,
        store,
        is_standby,
        stop,
        leading,
        accept: Box::pin(accept(listener, connections, context, stopping)),
        _lock: lock,
    })
}

/// Locks a data folder, so that no second controller writes into its database.
fn lock_folder(data: &Path) -> Result<File, ServeError> {
    let failed = |error| ServeError::Data(data.to_owned(), error);
    let file = File::options().create(true).truncate(false).write(true).open(data.join("lock"));
    let file = file.map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(ServeError::InUse(data.to_owned())),
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}

/// A controller that leads or may take over.
struct ControllerNode {
    proxy: Arc<LeaderProxy>,
    store: Store,
    disk: DataDisk,
    address: SocketAddr,
    url: String,
    certificate: Arc<ServerCertificate>,
    config: Config,
}

/// Lock of the leader; `None` with SQLite, where only one controller can run.
type LeaderLock = Option<Leadership>;

/// Tasks and lock of the leading controller.
struct LeaderTasks {
    lock: LeaderLock,
    leader: Leader,
    owner: tokio::task::JoinHandle<Result<(), StoreError>>,
    cleanup: tokio::task::JoinHandle<()>,
}

impl ControllerNode {
    async fn try_lead(&self) -> Result<Option<LeaderLock>, StoreError> {
        if !self.store.is_shared() {
            return Ok(Some(None));
        }
        Ok(self.store.try_lead(&self.config.database_url()).await?.map(Some))
    }

    /// Logs a warning if clients that trust the leader's certificate would not trust this
    /// controller's.
    async fn check_leader_certificate(&self) -> Result<(), StoreError> {
        let leader = self.store.leader().await?;
        let url = leader.as_ref().map_or("another controller", |leader| leader.url.as_str());
        tracing::info!("{url} leads on this database: this controller forwards requests until it ends");
        let own = hex::encode(self.certificate.current().fingerprint);
        if self.config.cert.is_none() && leader.as_ref().is_some_and(|leader| leader.fingerprint != own) {
            tracing::warn!(
                "this controller's certificate differs from that of {url}, so splayds and users that trust {url} \
                 refuse this controller; configure the same `cert` and `key` for both, or copy the folder `tls`"
            );
        }
        Ok(())
    }

    /// Leads until the controller stops. A standby controller first waits until it can lead.
    async fn run(
        self,
        mut tasks: Option<LeaderTasks>,
        mut stopping: watch::Receiver<bool>,
    ) -> Result<(), ServeError> {
        while tasks.is_none() {
            let next_attempt = async {
                tokio::time::sleep(LEADER_CHECK_INTERVAL).await;
                self.try_lead().await
            };
            let attempt = tokio::select! {
                attempt = next_attempt => attempt,
                () = wait_for_stop(&mut stopping) => return Ok(()),
            };
            match attempt {
                Ok(Some(lock)) => {
                    tracing::info!("takes over");
                    tasks = Some(self.start_leading(lock, stopping.clone()).await?);
                }
                Ok(None) => {}
                Err(error) => tracing::warn!("{error}"),
            }
        }
        let LeaderTasks { lock, leader, mut owner, cleanup } = tasks.expect("the loop above ends with it");
        let lost = async {
            match lock {
                Some(leadership) => leadership.wait_until_lost().await,
                None => std::future::pending().await,
            }
        };
        let result = tokio::select! {
            error = lost => {
                owner.abort();
                Err(error)
            }
            ended = &mut owner => ended.unwrap_or(Ok(())),
            never = self.publish_renewals(leader) => never,
        };
        cleanup.abort();
        Ok(result?)
    }

    /// Stores a renewed certificate's fingerprint for the standby controllers.
    async fn publish_renewals<T>(&self, mut leader: Leader) -> T {
        let mut renewals = self.certificate.renewals();
        while renewals.changed().await.is_ok() {
            let fingerprint = hex::encode(renewals.borrow_and_update().fingerprint);
            if fingerprint != leader.fingerprint {
                leader.fingerprint = fingerprint;
                if let Err(error) = self.store.set_leader(&leader).await {
                    tracing::warn!("the other controllers do not know the new certificate: {error}");
                }
            }
        }
        std::future::pending().await
    }

    /// Rebuilds the state and serves the API.
    async fn start_leading(
        &self,
        lock: LeaderLock,
        stopping: watch::Receiver<bool>,
    ) -> Result<LeaderTasks, ServeError> {
        let (config, store) = (&self.config, &self.store);
        let now = now_us();
        let (splayds, jobs) = (store.splayds().await?, store.jobs().await?);
        tracing::info!(splayds = splayds.len(), jobs = jobs.len(), "state read");
        let mut state = State::new(config.timing(), config.storage_limits(), splayds, jobs, now);
        state.set_exclusive_share(config.max_exclusive_share);
        state.set_max_queued_jobs(config.max_queued_jobs as usize);
        state.add_past_jobs(store.finished(None, 100_000).await?);
        state.add_stored_jobs(store.stored_jobs().await?);
        let settings = Settings {
            blacklist: store.blacklist().await?,
            status_seconds: config.status_seconds,
            silence_seconds: config.silence_seconds,
        };
        let in_data = || (!store.is_shared()).then(|| config.data.join("results"));
        let results = ResultStorage { folder: config.results.clone().or_else(in_data) };
        let disks = DiskWatch::new(self.disk.clone(), results.folder.clone());
        let (hub, owner) =
            Hub::start(state, store.clone(), settings.clone(), results.clone(), disks, stopping);
        // The hub has just started, and the limits are no event that could be refused.
        let _ = hub.apply(Event::UserLimits(api::user_limits(store).await?)).await;
        if let Err(error) = api::release_jobs_of_removed_users(store, &hub).await {
            tracing::warn!("jobs of removed users: {error:?}");
        }
        let trust_system_roots = config.cert.is_some();
        let sessions = Sessions {
            hub: hub.clone(),
            store: store.clone(),
            certificate: self.certificate.clone(),
            trust_system_roots,
            silence: Duration::from_secs(config.silence_seconds.into()),
            cut: Arc::default(),
        };
        let request = Duration::from_secs(config.request_seconds.into());
        let fingerprint = hex::encode(self.certificate.current().fingerprint);
        let (disk, quota) = (self.disk.clone(), config.max_user_submission_bytes);
        let submissions =
            Arc::new(Submissions::new(hub.clone(), store.clone(), results.clone(), disk.clone(), quota));
        let limits = ApiConfig {
            upload_bytes: config.max_upload_bytes,
            etcd_bytes: config.max_etcd_bytes,
            etcd_connections: config.max_etcd_connections,
            user_tokens: config.max_user_tokens,
            user_streams: config.max_user_streams,
            user_audit_entries: config.max_user_audit_entries,
            results,
            url: self.url.clone(),
            fingerprint: crate::tls::token_fingerprint(config).unwrap_or_else(|_| fingerprint.clone()),
            settings: Settings { blacklist: Vec::new(), ..settings },
            disk,
        };
        let keep = RetentionRules { jobs: config.retention.jobs, days: config.retention.days };
        let cleanup = tokio::spawn(remove_expired(submissions.clone(), store.clone(), keep));
        let leader =
            Leader { url: config.url_for_controllers(self.address), fingerprint, secret: random_secret() };
        // The router must be ready before the others forward requests here.
        self.proxy.start_leading(
            api::router(ApiState::new(hub, store.clone(), sessions, submissions, limits), request),
            request,
            leader.secret.clone(),
        );
        if store.is_shared() {
            store.set_leader(&leader).await?;
        }
        Ok(LeaderTasks { lock, leader, owner, cleanup })
    }
}

/// Makes up the user `admin` and its password, if the controller has no administrator.
pub async fn first_admin(store: &Store) -> Result<Option<(UserRow, String)>, StoreError> {
    if store.users().await?.iter().any(|row| row.user.role == Role::Admin || row.user.name == "admin") {
        return Ok(None);
    }
    let password = random_password();
    let user = User {
        name: "admin".to_owned(),
        role: Role::Admin,
        created_at: now_us() as f64 / 1e6,
        max_seats: None,
        max_seat_hours: None,
    };
    Ok(Some((UserRow { user, password: hash_password(&password) }, password)))
}

/// Settings for new connections.
#[derive(Clone)]
struct ConnectionContext {
    certificate: Arc<ServerCertificate>,
    proxy: Arc<LeaderProxy>,
    headers: Duration,
}

async fn accept(
    listener: TcpListener,
    connections: Arc<Connections>,
    context: ConnectionContext,
    mut stopping: watch::Receiver<bool>,
) {
    let stopped = stopping.clone();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = wait_for_stop(&mut stopping) => break,
        };
        match accepted {
            Ok((stream, peer)) => {
                let counted = connections.open(peer.ip());
                let served =
                    serve_connection(stream, peer, counted.clone(), context.clone(), stopped.clone());
                tokio::spawn(async move {
                    tokio::select! {
                        () = served => {}
                        () = counted.displaced() => tracing::debug!(%peer, "the address has too many connections"),
                    }
                });
            }
            Err(error) => {
                // The process may be out of descriptors until other connections close.
                tracing::warn!("accept: {error}");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
    drop(listener);
    // Sessions can send their last message before the connections close.
    tokio::time::sleep(Duration::from_millis(200)).await;
}

/// Renews the certificate after SIGHUP, when the configured files have changed, and when the
/// controller's own certificate reaches its renewal age.
async fn renew_certificate(certificate: Arc<ServerCertificate>, mut stopping: watch::Receiver<bool>) {
    let mut hangup = match signal(SignalKind::hangup()) {
        Ok(hangup) => hangup,
        Err(error) => return tracing::warn!("certificates are not renewed: {error}"),
    };
    let (mut since, mut seen) = (Instant::now(), certificate.changed_at());
    loop {
        let asked = tokio::select! {
            _ = hangup.recv() => true,
            () = tokio::time::sleep(CERTIFICATE_CHECK_INTERVAL) => false,
            () = wait_for_stop(&mut stopping) => return,
        };
        // The time is read before the files, so that a later change is noticed in the next round.
        let now = certificate.changed_at();
        if !asked && now == seen && (now.is_some() || since.elapsed() < RENEWAL_AGE) {
            continue;
        }
        seen = now;
        match certificate.renew() {
            Ok(()) => {
                since = Instant::now();
                tracing::info!("the certificate is renewed; sessions go on");
            }
            Err(error) => tracing::warn!("the old certificate stays in use: {error}"),
        }
    }
}

/// Waits until the controller must stop.
async fn wait_for_stop(stopping: &mut watch::Receiver<bool>) {
    let _ = stopping.wait_for(|stop| *stop).await;
}

async fn serve_connection(
    stream: TcpStream,
    peer: SocketAddr,
    counted: Arc<Connection>,
    context: ConnectionContext,
    mut stopping: watch::Receiver<bool>,
) {
    let _ = stream.set_nodelay(true);
    let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(MAX_UNSENT_BYTES);
    let acceptor = TlsAcceptor::from(context.certificate.current().server);
    let Ok(Ok(stream)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await else {
        return;
    };
    let peer = PeerAddress(peer.ip().to_canonical());
    let service = service_fn(move |request| {
        let (proxy, counted) = (context.proxy.clone(), counted.clone());
        async move { Ok::<_, Infallible>(proxy.serve(request, peer, counted).await) }
    });
    let connection = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(context.headers)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    tokio::pin!(connection);
    let result = tokio::select! {
        result = connection.as_mut() => result,
        () = wait_for_stop(&mut stopping) => {
            connection.as_mut().graceful_shutdown();
            tokio::time::timeout(CLOSE_TIMEOUT, connection).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = result {
        tracing::debug!(?peer, "connection: {error}");
    }
}

/// Raises the limit on open descriptors to the hard limit.
pub fn raise_descriptor_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let now = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: now.maximum, maximum: now.maximum });
}
