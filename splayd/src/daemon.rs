//! The running daemon: connects session, job host and signals on one thread.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use splay_drivers::real::perimeter::is_elsewhere;
use splay_protocol::join::JoinToken;
use splay_protocol::release::RELEASE;
use splay_protocol::session::{Leave, RefusedCode, SplaydInfo, ToController};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use crate::clock::{Reference, SharedClock, peers};
use crate::config::Config;
use crate::confine;
use crate::host::{HostChannels, JobHost};
use crate::identity::{DataFolder, IdentityError, JoinedController, SplaydKey};
use crate::machine::host_name;
use crate::session::{
    self, ControllerAddress, SessionConfig, SessionError, SessionEvent, SessionTask, SharedState,
};
use crate::spool::Spool;
use crate::unstored::UnstoredResults;

/// Interval at which deadlines are checked.
const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// Time for the controller to store the last reports before splayd exits.
const FINAL_REPORTS_TIMEOUT: Duration = Duration::from_secs(5);

/// Further time to put the results that wait for the link into the spool.
const SPOOLING_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval at which a splayd tries the two certificates of one address.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Messages that can wait between two parts of the daemon.
const QUEUE_LENGTH: usize = 256;

/// Error that ends the daemon.
#[derive(Debug, thiserror::Error)]
pub enum DaemonError {
    /// The data folder cannot be used.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("this splayd has not joined a controller: run `splayd join TOKEN` with a token made there")]
    NotJoined,
    /// The token is for another controller.
    #[error("this splayd has joined {0}: run `splayd join TOKEN` to join another controller")]
    Joined(String),
    #[error(transparent)]
    Session(#[from] SessionError),
    /// Operation and its error.
    #[error("{0}: {1}")]
    Io(&'static str, io::Error),
}

fn incarnation() -> String {
    hex::encode(rand::random::<[u8; 16]>())
}

/// Describes this splayd to the controller.
fn describe_splayd(config: &Config) -> SplaydInfo {
    let system = rustix::system::uname();
    SplaydInfo {
        name: config.name.clone(),
        labels: config.labels.clone(),
        address: config.address.clone(),
        version: RELEASE.to_owned(),
        os: std::env::consts::OS.to_owned(),
        architecture: std::env::consts::ARCH.to_owned(),
        kernel: system.release().to_string_lossy().into_owned(),
        max_instances: config.max_instances,
        ports: config.ports,
        maxima: config.maxima.clone(),
        country: config.country.clone(),
        place: config.place,
        native: config.native_libraries.clone(),
        degraded: confine::degraded(config),
        unconfined: confine::refuses_native_code(config).into(),
        ephemeral: 0,
    }
}

/// Chooses the controller: the one that was joined, or the token's.
fn session_config(
    config: &Config,
    data: &DataFolder,
    token: Option<JoinToken>,
) -> Result<SessionConfig, DaemonError> {
    let address = match (data.controller()?, token) {
        (Some(joined), Some(token)) if joined.url != token.url => {
            return Err(DaemonError::Joined(joined.url));
        }
        (Some(JoinedController { url, fingerprint, .. }), _) => ControllerAddress { url, fingerprint },
        (None, Some(token)) => return Ok(joining_config(config, data.key()?, token)),
        (None, None) => return Err(DaemonError::NotJoined),
    };
    let (key, info) = (data.key()?, describe_splayd(config));
    Ok(SessionConfig { address, key, token: None, info, incarnation: incarnation() })
}

/// Shows a join token to its controller.
fn joining_config(config: &Config, key: SplaydKey, token: JoinToken) -> SessionConfig {
    let address = ControllerAddress { url: token.url.clone(), fingerprint: token.fingerprint.clone() };
    let info = describe_splayd(config);
    SessionConfig { address, key, token: Some(token), info, incarnation: incarnation() }
}

fn save_controller(
    data: &DataFolder,
    session_config: &SessionConfig,
    splayd: &str,
) -> Result<(), DaemonError> {
    let ControllerAddress { url, fingerprint } = session_config.address.clone();
    Ok(data.set_controller(&JoinedController { url, fingerprint, splayd: splayd.to_owned() })?)
}

/// Joins a controller, also if this splayd has joined one before. Returns the identifier that it gives this splayd.
pub async fn join(config: &Config, token: JoinToken) -> Result<String, DaemonError> {
    let data = DataFolder::open(&config.data_directory)?;
    if let Some(other) = data.replace_machine(&host_name())? {
        tracing::warn!(
            "{other} has joined with {} too, so both are one splayd: give each machine its own --data-directory",
            data.path().display()
        );
    }
    enrol(config, &data, token).await
}

/// If the token names another certificate at the known address, waits until either answers, and joins a new controller. The
/// token can also be the older of the two.
async fn follow_new_controller(
    config: &Config,
    data: &DataFolder,
    token: &JoinToken,
) -> Result<(), DaemonError> {
    let is_replaced =
        |known: &JoinedController| known.url == token.url && known.fingerprint != token.fingerprint;
    let Some(JoinedController { url, fingerprint, .. }) = data.controller()?.filter(is_replaced) else {
        return Ok(());
    };
    let known = ControllerAddress { url, fingerprint };
    while !matches!(timeout(RETRY_INTERVAL, session::connect_tls(&known)).await, Ok(Ok(_))) {
        match enrol(config, data, token.clone()).await {
            Err(DaemonError::Session(error)) if !error.is_final() => {
                tracing::warn!(%error, "no session; trying again")
            }
            joined => return joined.map(drop),
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    Ok(())
}

async fn enrol(config: &Config, data: &DataFolder, token: JoinToken) -> Result<String, DaemonError> {
    let mut session_config = joining_config(config, data.key()?, token);
    let opened = match session::open(&session_config, Vec::new(), (0, 0)).await {
        // A revoked key stays revoked, but a token enrols any new key.
        Err(SessionError::Refused(_, RefusedCode::Key)) => {
            let (key, bytes) = data.new_key()?;
            session_config.key = key;
            let opened = session::open(&session_config, Vec::new(), (0, 0)).await?;
            data.set_key(&bytes)?;
            opened
        }
        opened => opened?,
    };
    let (mut socket, welcome) = opened;
    // A controller that was restored elsewhere knows this splayd, and gets its reports. Others must not see them.
    let known = data.controller().ok().flatten().is_some_and(|before| before.splayd == welcome.splayd);
    if !known {
        let spool = Spool::open(&data.path().join("spool"), config.spool_bytes);
        let is_empty = spool.map_err(|error| DaemonError::Io("spool", error))?.bytes() == 0;
        if !is_empty || data.has_results() {
            let aside = data.set_aside()?;
            tracing::warn!(
                "reports that the previous controller may lack are in {0}; `splayd run --data-directory {0}` delivers them",
                aside.display()
            );
        }
    }
    save_controller(data, &session_config, &welcome.splayd)?;
    let _ = timeout(FINAL_REPORTS_TIMEOUT, socket.close(None)).await;
    Ok(welcome.splayd)
}

/// Runs until a signal ends it, or until the controller refuses this splayd permanently.
pub async fn run(
    mut config: Config,
    token: Option<JoinToken>,
    is_ephemeral: bool,
) -> Result<(), DaemonError> {
    // The folder itself may have the key of a permanent splayd.
    config.data_directory.extend(is_ephemeral.then_some("ephemeral"));
    let data = DataFolder::open(&config.data_directory)?;
    if is_ephemeral {
        data.clear()?;
    } else if let Some(token) = &token {
        follow_new_controller(&config, &data, token).await?;
    }
    let mut session_config = session_config(&config, &data, token)?;
    session_config.info.ephemeral = is_ephemeral.into();
    for missing in &session_config.info.degraded {
        tracing::warn!("confinement: {missing}");
    }
    if config.address.parse().is_ok_and(|address| is_elsewhere(&address)) {
        tracing::warn!(
            "this machine does not have the address {}: a router must forward the ports to it",
            config.address
        );
    }
    if !config.address.is_empty() && tokio::net::lookup_host((config.address.as_str(), 0)).await.is_err() {
        tracing::warn!(
            "the address `{}` is no interface and no known name: instances may be unreachable",
            config.address
        );
    }
    let spool = Spool::open(&data.path().join("spool"), config.spool_bytes)
        .map_err(|error| DaemonError::Io("spool", error))?;
    let reference = match (config.clock_port, config.clock_reference) {
        (Some(_), None) => Reference::Own,
        (_, Some(_)) => Reference::Peer,
        (None, None) => Reference::Controller,
    };
    let unstored = UnstoredResults::open(data.path().join("unstored"), config.spool_bytes)
        .map_err(|error| DaemonError::Io("unstored", error))?;
    let shared = Arc::new(SharedState {
        spool: Mutex::new(spool),
        spooled: Notify::new(),
        acknowledged: Notify::new(),
        unstored: Mutex::new(unstored),
        clock: SharedClock::new(reference),
        controller: Mutex::default(),
    });
    if let Some(port) = config.clock_port {
        peers::serve(port, shared.clock.clone()).map_err(|error| DaemonError::Io("clock_port", error))?;
    }
    if !config.peers.is_empty() {
        peers::watch(&config.peers, shared.clock.clone()).map_err(|error| DaemonError::Io("peers", error))?;
    }
    if let Some(address) = config.clock_reference {
        peers::follow(address.into(), shared.clock.clone())
            .await
            .map_err(|error| DaemonError::Io("clock_reference", error))?;
    }
    let (messages, outgoing) = mpsc::channel(QUEUE_LENGTH);
    let (hosted_sender, hosted) = watch::channel(Vec::new());
    let (jobd_sender, mut jobd_events) = mpsc::channel(QUEUE_LENGTH);
    let (collected, mut finished_collections) = mpsc::channel(QUEUE_LENGTH);
    let (events, mut session_events) = mpsc::channel(QUEUE_LENGTH);
    let controller = Arc::new(session_config.address.clone());
    let channels =
        HostChannels { messages, hosted: hosted_sender, jobd_events: jobd_sender, collected, controller };
    let mut host = JobHost::new(Arc::new(config), shared.clone(), channels)
        .map_err(|error| DaemonError::Io("jobs", error))?;
    host.recover().await.map_err(|error| DaemonError::Io("jobs", error))?;
    let mut enrolling = session_config.token.as_ref().map(|_| session_config.address.clone());
    let task =
        SessionTask { config: session_config, shared: shared.clone(), hosted, messages: outgoing, events };
    let mut session = tokio::spawn(task.run());

    let signals = |kind| signal(kind).map_err(|error| DaemonError::Io("signals", error));
    let mut terminate = signals(SignalKind::terminate())?;
    let mut interrupt = signals(SignalKind::interrupt())?;
    let mut ticks = interval(TICK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut ending: Option<Instant> = None;
    loop {
        tokio::select! {
            Some(from) = jobd_events.recv() => host.handle_jobd_event(from),
            Some(done) = finished_collections.recv() => host.results_collected(&done),
            Some(event) = session_events.recv() => match event {
                SessionEvent::Opened(welcome) => {
                    if let Some(ControllerAddress { url, fingerprint }) = enrolling.take() {
                        let splayd = welcome.splayd.clone();
                        data.set_controller(&JoinedController { url, fingerprint, splayd })?;
                    }
                    shared.set_paced(true);
                    host.session_opened(*welcome);
                }
                SessionEvent::Closed => shared.set_paced(false),
                SessionEvent::Order(order) => host.handle_order(*order),
            },
            _ = ticks.tick() => host.tick(),
            error = &mut session => {
                host.stop_all();
                return Err(error.map_or_else(|error| DaemonError::Io("session", io::Error::other(error)), Into::into));
            }
            () = stop_signal(&mut terminate, &mut interrupt) => {
                if ending.is_some() {
                    tracing::warn!("second signal: splayd ends at once");
                    break;
                }
                tracing::info!("signal received: splayd stops its jobs and ends");
                host.stop_all();
                ending = Some(Instant::now());
            }
        }
        if let Some(since) = ending {
            let delivered = shared.spool().is_delivered();
            let idle = host.is_idle();
            let limit = host.max_stop_time() + FINAL_REPORTS_TIMEOUT;
            if idle && delivered {
                break;
            }
            if let Some(late) = since.elapsed().checked_sub(limit) {
                shared.set_paced(false);
                shared.move_backlog();
                if idle || late > SPOOLING_TIMEOUT {
                    let bytes = shared.spool().waiting_bytes();
                    tracing::warn!(
                        bytes,
                        "reports have not reached the controller, and wait for the next start"
                    );
                    break;
                }
            }
        }
    }
    host.remove_folders();
    if is_ephemeral {
        host.send_unnumbered(ToController::Leave(Leave {}));
    }
    drop(host);
    // When the host is dropped, the session has no more messages to send and closes.
    let _ = timeout(Duration::from_secs(1), &mut session).await;
    Ok(())
}

async fn stop_signal(
    terminate: &mut tokio::signal::unix::Signal,
    interrupt: &mut tokio::signal::unix::Signal,
) {
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}
