//! Logins from the first machine of a detached command to the others. They use TLS, and both ends must have a key that exists
//! only for this command and reaches the machines through the user's own login.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use serde::{Deserialize, Serialize};
use splay_certificates::crypto_provider;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector, client::TlsStream};

use super::{Host, RECONNECT_TIMEOUT, detached, logout, start_daemon};

/// Only the user can read a process's environment, unlike its command line.
const CREDENTIALS_VARIABLE: &str = "SPLAY_PEER_KEY";
const SERVER_NAME: &str = "splay.invalid";
const OWN_PROGRAM: &str = "/proc/self/exe";

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// If the first machine hasn't made contact after this time, the command has failed to start.
const START_TIMEOUT: Duration = Duration::from_secs(300);

/// After that, a machine admits the first one for as long as a sweep may try to reconnect.
const SILENCE_TIMEOUT: Duration = RECONNECT_TIMEOUT.saturating_add(Duration::from_secs(120));

/// The first byte of a connection: start a shell, keep waiting, or exit.
const SHELL: u8 = b's';
pub const STAY: u8 = b'w';
pub const EXIT: u8 = b'x';

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Peer {
    pub name: String,
    pub address: SocketAddr,
    pub node: Option<String>,
    pub cores: usize,
}

impl Peer {
    pub fn host(&self) -> Host {
        let mut command = detached(OWN_PROGRAM, Some(Signal::TERM));
        command.args(["detached", "connect", &self.address.to_string()]);
        let mut host = Host { prologue: format!("cores={}", self.cores), ..Host::new(&self.name, command) };
        host.site.node.clone_from(&self.node);
        host
    }
}

/// A self-signed certificate and its key.
#[derive(Clone, Serialize, Deserialize)]
pub struct Credentials {
    certificate: Vec<u8>,
    key: Vec<u8>,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

impl Credentials {
    pub fn generate() -> io::Result<Credentials> {
        let made = rcgen::generate_simple_self_signed([SERVER_NAME.to_owned()]).map_err(io::Error::other)?;
        Ok(Credentials { certificate: made.cert.der().to_vec(), key: made.signing_key.serialize_der() })
    }

    fn parts(&self) -> (RootCertStore, Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let (mut trusted, chain) =
            (RootCertStore::empty(), vec![CertificateDer::from(self.certificate.clone())]);
        trusted.add_parsable_certificates(chain.clone());
        (trusted, chain, PrivateKeyDer::Pkcs8(self.key.clone().into()))
    }

    fn acceptor(&self) -> io::Result<TlsAcceptor> {
        let (trusted, chain, key) = self.parts();
        let verifier = WebPkiClientVerifier::builder_with_provider(trusted.into(), crypto_provider().into())
            .build()
            .map_err(io::Error::other)?;
        let config = ServerConfig::builder_with_provider(crypto_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, key);
        Ok(Arc::new(config.map_err(io::Error::other)?).into())
    }

    fn client(&self) -> io::Result<ClientConfig> {
        let (trusted, chain, key) = self.parts();
        ClientConfig::builder_with_provider(crypto_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_root_certificates(trusted)
            .with_client_auth_cert(chain, key)
            .map_err(io::Error::other)
    }
}

fn block_on<T>(future: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future)
}

/// Starts the process that admits the first machine, and returns its port.
pub fn admit_peer((first, last): (u16, u16), credentials: &Credentials) -> io::Result<u16> {
    // Instances take the lowest ports first.
    let ports: Vec<SocketAddr> =
        (first..=last).rev().map(|port| (Ipv4Addr::UNSPECIFIED, port).into()).collect();
    let listener = std::net::TcpListener::bind(&ports[..])?;
    let port = listener.local_addr()?.port();
    let mut command = logout::surviving(&std::env::current_exe()?);
    command.args(["detached", "admit"]).env(CREDENTIALS_VARIABLE, serde_json::to_string(credentials)?);
    start_daemon(command.stdin(OwnedFd::from(listener))).map(|()| port)
}

/// Serves the listener on standard input.
pub fn serve() -> io::Result<()> {
    let credentials = serde_json::from_str(&std::env::var(CREDENTIALS_VARIABLE).map_err(io::Error::other)?)?;
    block_on(admit(io::stdin().as_fd().try_clone_to_owned()?.into(), credentials))
}

async fn admit(listener: std::net::TcpListener, credentials: Credentials) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let (listener, acceptor) = (TcpListener::from_std(listener)?, credentials.acceptor()?);
    let (sender, mut requests) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(answer(stream, acceptor.clone(), sender.clone()))),
                // Descriptors become free when the handshakes of strangers time out.
                Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
            }
        }
    });
    let mut patience = START_TIMEOUT;
    while let Ok(Some(SHELL | STAY)) = timeout(patience, requests.recv()).await {
        patience = SILENCE_TIMEOUT;
    }
    Ok(())
}

async fn answer(
    stream: TcpStream,
    acceptor: TlsAcceptor,
    requests: mpsc::UnboundedSender<u8>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await??;
    let request = stream.read_u8().await?;
    if requests.send(request).is_err() || request != SHELL {
        return Ok(());
    }
    let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
    let end = || theirs.try_clone().map(OwnedFd::from);
    let mut shell = splay_drivers::system::descriptors::command("sh")
        .env_remove(CREDENTIALS_VARIABLE)
        .stdin(end()?)
        .stdout(end()?)
        .stderr(end()?)
        .spawn()?;
    drop(theirs);
    std::thread::spawn(move || shell.wait());
    ours.set_nonblocking(true)?;
    tokio::io::copy_bidirectional(&mut stream, &mut UnixStream::from_std(ours)?).await.map(drop)
}

async fn dial(address: SocketAddr, config: ClientConfig, request: u8) -> io::Result<TlsStream<TcpStream>> {
    let connected = timeout(HANDSHAKE_TIMEOUT, TcpStream::connect(address)).await;
    let stream = connected.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    stream.set_nodelay(true)?;
    let name = ServerName::try_from(SERVER_NAME).expect("it is a valid name");
    let mut stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
    stream.write_u8(request).await?;
    stream.flush().await.map(|()| stream)
}

/// Joins standard input and output to a shell on another machine.
pub fn connect(address: SocketAddr, credentials: &Credentials) -> io::Result<()> {
    block_on(async {
        let (mut from, mut to) = tokio::io::split(dial(address, credentials.client()?, SHELL).await?);
        let mut input = pipe::Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)?;
        let mut output = pipe::Sender::from_owned_fd(io::stdout().as_fd().try_clone_to_owned()?)?;
        // The caller notices the end of the connection, and the shell's last line says more than an error here would.
        tokio::select! {
            _ = tokio::io::copy(&mut input, &mut to) => Ok(()),
            _ = tokio::io::copy(&mut from, &mut output) => Ok(()),
        }
    })
}

/// Sends [`STAY`] or [`EXIT`] to all machines. One that is out of reach exits by itself.
pub fn tell_all(peers: &[Peer], credentials: &Credentials, request: u8) -> io::Result<()> {
    block_on(async {
        let mut calls = tokio::task::JoinSet::new();
        for peer in peers {
            let dialled = dial(peer.address, credentials.client()?, request);
            // Closing with unread data would reset the connection before the request is read.
            calls.spawn(timeout(HANDSHAKE_TIMEOUT, async { dialled.await?.read_u8().await }));
        }
        calls.join_all().await;
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_key_of_the_command_gets_a_shell() {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let (address, own) = (listener.local_addr().unwrap(), Credentials::generate().unwrap());
        let served = own.clone();
        std::thread::spawn(move || block_on(admit(listener, served)));
        let output = |config| {
            block_on(async {
                let mut stream = dial(address, config, SHELL).await?;
                stream.write_all(b"echo y; exit\n").await?;
                stream.read_u8().await
            })
            .ok()
        };
        let trusting = || {
            ClientConfig::builder_with_provider(crypto_provider().into())
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_root_certificates(own.parts().0)
        };
        let (_, chain, key) = Credentials::generate().unwrap().parts();
        assert_eq!(output(trusting().with_no_client_auth()), None);
        assert_eq!(output(trusting().with_client_auth_cert(chain, key).unwrap()), None);
        assert_eq!(output(own.client().unwrap()), Some(b'y'));
    }
}
