//! Configuration of TLS sessions: trusted and own certificates, keys, versions. Touches no file: the program
//! reads those.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::time_provider::TimeProvider;
use rustls::{
    ClientConfig, ClientConnection, Connection, DigitallySignedStruct, Error, ServerConfig, ServerConnection,
    SignatureScheme, SupportedProtocolVersion,
};
use splay_certificates::{Authorities, Clock, Verifier};

use super::fixed_length::FixedLengthKeys;
use crate::vm::Ctx;

/// Reason why a context or a session cannot be made.
#[derive(Debug, thiserror::Error)]
pub(super) enum ContextError {
    /// The text for `what` is not PEM, or contains no such item.
    #[error("no {what} in PEM form")]
    Pem { what: &'static str },
    #[error(transparent)]
    Key(#[from] splay_certificates::KeyError),
    /// A server needs a certificate and a key.
    #[error("a server needs a certificate and a key")]
    NoIdentity,
    /// Protocol names have 1 to 255 bytes.
    #[error("invalid alpn protocols")]
    Protocols,
    /// No certificate could be for this name.
    #[error("invalid server name: {0}")]
    Name(String),
    /// The certificate and the key do not match, or have another fault.
    #[error("{}", splay_certificates::explain_settings(.0))]
    Rejected(#[from] Error),
    /// There is no certificate to check clients with.
    #[error("a server that verifies its clients needs a cafile")]
    NoAuthority,
}

/// Settings of a context, as the program gives them.
#[derive(Debug, Default)]
pub(super) struct ContextSettings<'a> {
    pub(super) server: bool,
    /// Check the other side's certificate.
    pub(super) verify: bool,
    /// A server that checks certificates refuses clients without one.
    pub(super) required: bool,
    /// Trusted certificates in PEM form; `None`: those of the web's authorities.
    pub(super) authorities: Option<&'a [u8]>,
    /// Own certificate and those up to its authority, in PEM form.
    pub(super) certificate: Option<&'a [u8]>,
    pub(super) key: Option<&'a [u8]>,
    /// Oldest and newest version, 2 or 3 for TLS 1.2 and 1.3.
    pub(super) versions: (u8, u8),
    pub(super) alpn: Vec<Vec<u8>>,
}

/// One side's configuration; cheap to copy.
#[derive(Clone)]
pub(super) enum Context {
    Client(Arc<ClientConfig>),
    Server(Arc<ServerConfig>),
}

/// The driver's wall clock decides whether a certificate has expired.
#[derive(Debug)]
struct DriverClock;

impl TimeProvider for DriverClock {
    fn current_time(&self) -> Option<UnixTime> {
        let seconds = Ctx::with_running(Ctx::wall).expect("an instance runs").as_secs();
        Some(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
    }
}

/// Accepts any certificate. The other side must still prove that it has the certificate's key.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, signature, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, signature, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

fn certificates(pem: &[u8], what: &'static str) -> Result<Vec<CertificateDer<'static>>, ContextError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        _ => Err(ContextError::Pem { what }),
    }
}

type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

impl ContextSettings<'_> {
    fn identity(&self) -> Result<Option<Identity>, ContextError> {
        let (Some(certificate), Some(key)) = (self.certificate, self.key) else { return Ok(None) };
        Ok(Some((certificates(certificate, "certificate")?, splay_certificates::private_key(key)?)))
    }

    fn verifier(&self, clock: Clock) -> Result<Verifier, ContextError> {
        let authorities = match self.authorities {
            Some(pem) => Authorities::named(certificates(pem, "certificate of an authority")?)?,
            None if self.server => return Err(ContextError::NoAuthority),
            None => Authorities::of_anchors(webpki_roots::TLS_SERVER_ROOTS),
        };
        let verifier = Verifier::new(authorities, clock);
        Ok(if self.required { verifier } else { verifier.with_optional_clients() })
    }

    fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let (oldest, newest) = self.versions;
        [(2, &rustls::version::TLS12), (3, &rustls::version::TLS13)]
            .into_iter()
            .filter(|(version, _)| (oldest..=newest).contains(version))
            .map(|(_, version)| version)
            .collect()
    }

    pub(super) fn build(&self, cx: &Ctx) -> Result<Context, ContextError> {
        if self.alpn.len() > 16 || self.alpn.iter().any(|name| name.is_empty() || name.len() > 255) {
            return Err(ContextError::Protocols);
        }
        let (clock, provider) = if cx.driver().is_virtual() {
            (
                Clock::Virtual,
                CryptoProvider { key_provider: &FixedLengthKeys, ..splay_certificates::crypto_provider() },
            )
        } else {
            (Clock::Real, splay_certificates::crypto_provider())
        };
        let (provider, time, versions) = (Arc::new(provider), Arc::new(DriverClock), self.versions());
        if self.server {
            let (chain, key) = self.identity()?.ok_or(ContextError::NoIdentity)?;
            let builder =
                ServerConfig::builder_with_details(provider, time).with_protocol_versions(&versions)?;
            let builder = if self.verify {
                builder.with_client_cert_verifier(Arc::new(self.verifier(clock)?))
            } else {
                builder.with_no_client_auth()
            };
            let mut config = builder.with_single_cert(chain, key)?;
            config.alpn_protocols.clone_from(&self.alpn);
            // No program resumes sessions, and a client that only sends never reads the tickets.
            config.send_tls13_tickets = 0;
            config.session_storage = Arc::new(NoServerSessionStorage {});
            return Ok(Context::Server(Arc::new(config)));
        }
        let builder =
            ClientConfig::builder_with_details(provider.clone(), time).with_protocol_versions(&versions)?;
        let verifier: Arc<dyn ServerCertVerifier> =
            if self.verify { Arc::new(self.verifier(clock)?) } else { Arc::new(AnyCertificate(provider)) };
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let mut config = match self.identity()? {
            Some((chain, key)) => builder.with_client_auth_cert(chain, key)?,
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols.clone_from(&self.alpn);
        // The cache would take memory at once, for servers that most instances contact once.
        config.resumption = Resumption::disabled();
        Ok(Context::Client(Arc::new(config)))
    }
}

impl Context {
    /// Starts a session. A client checks the certificate against the server's name or address.
    pub(super) fn session(&self, server: &str) -> Result<Connection, ContextError> {
        Ok(match self {
            Context::Client(config) => {
                let name = ServerName::try_from(server.to_owned())
                    .map_err(|_| ContextError::Name(server.to_owned()))?;
                Connection::Client(ClientConnection::new(config.clone(), name)?)
            }
            Context::Server(config) => Connection::Server(ServerConnection::new(config.clone())?),
        })
    }
}
