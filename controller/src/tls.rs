//! Certificate of the controller: configured by the administrator, or issued by the controller
//! itself. It can be renewed while connections stay open.
//!
//! The controller's own certificate is signed by a certificate authority of its own, whose key
//! stays in the data folder. Splayds and users pin the authority, so they accept renewed
//! certificates.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use crate::config::Config;

/// Lifetime of the certificate authority. A new authority needs new join tokens, so this should
/// never end.
const CA_DAYS: u64 = 30 * 365;

/// The authority is replaced when it has fewer days left.
const MIN_CA_DAYS: u64 = 30;

/// Lifetime of a certificate that the authority signs.
const CERTIFICATE_DAYS: u64 = 90;

/// Age at which the controller's own certificate is renewed.
pub const RENEWAL_AGE: Duration = Duration::from_secs(30 * DAY);

const DAY: u64 = 86_400;

/// Error of the certificate.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read or written.
    #[error("{0}: {1}")]
    File(PathBuf, std::io::Error),
    /// A file has invalid content.
    #[error("{0}: {1}")]
    Content(PathBuf, String),
    /// The controller cannot issue a certificate.
    #[error("make a certificate: {0}")]
    Make(#[from] rcgen::Error),
    /// The key does not belong to the certificate.
    #[error("certificate and key do not fit: {}", splay_certificates::explain_settings(.0))]
    Fit(#[from] rustls::Error),
}

/// Certificate for new connections.
#[derive(Clone)]
pub struct TlsIdentity {
    /// Configuration for rustls.
    pub server: Arc<ServerConfig>,
    /// SHA-256 that clients pin: of the authority, or of the configured certificate.
    pub fingerprint: [u8; 32],
    /// The certificate with this digest.
    trusted: CertificateDer<'static>,
}

impl TlsIdentity {
    /// The certificate that clients pin, in PEM.
    pub fn trusted_pem(&self) -> String {
        let text = STANDARD.encode(&self.trusted);
        let lines: Vec<&str> =
            text.as_bytes().chunks(64).filter_map(|line| str::from_utf8(line).ok()).collect();
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
    }
}

/// The current certificate.
pub struct ServerCertificate {
    config: Config,
    current: watch::Sender<TlsIdentity>,
}

impl ServerCertificate {
    /// Reads the certificate, or issues one.
    pub fn open(config: &Config) -> Result<ServerCertificate, TlsError> {
        Ok(ServerCertificate { config: config.clone(), current: watch::Sender::new(load_identity(config)?) })
    }

    /// Returns the certificate for new connections.
    pub fn current(&self) -> TlsIdentity {
        self.current.borrow().clone()
    }

    /// Subscribes to renewals.
    pub fn renewals(&self) -> watch::Receiver<TlsIdentity> {
        self.current.subscribe()
    }

    /// Reads the configured files again, or issues a new certificate. An error leaves the old
    /// certificate in use.
    pub fn renew(&self) -> Result<(), TlsError> {
        self.current.send_replace(load_identity(&self.config)?);
        Ok(())
    }

    /// Modification times of the configured files; `None`: the controller issues its own
    /// certificate.
    pub fn changed_at(&self) -> Option<[Option<SystemTime>; 2]> {
        let time = |path: &PathBuf| fs::metadata(path).and_then(|about| about.modified()).ok();
        Some([time(self.config.cert.as_ref()?), time(self.config.key.as_ref()?)])
    }
}

/// Reads the configured certificate, or issues one.
fn load_identity(config: &Config) -> Result<TlsIdentity, TlsError> {
    let (chain, key, known_by) = match (&config.cert, &config.key) {
        (Some(cert), Some(key)) => {
            let chain = CertificateDer::pem_file_iter(cert).and_then(Iterator::collect);
            let chain: Vec<CertificateDer<'static>> = chain.map_err(|error| content(cert, &error))?;
            let first = chain.first().ok_or_else(|| content(cert, &"no certificate in it"))?;
            splay_certificates::check_time(first, now()).map_err(|error| content(cert, &error))?;
            let fingerprint = splay_certificates::fingerprint(first);
            let text = fs::read(key).map_err(|error| TlsError::File(key.clone(), error))?;
            (
                chain,
                splay_certificates::private_key(&text).map_err(|error| content(key, &error))?,
                fingerprint,
            )
        }
        _ => issue_certificate(&config.data, &config.certified_names())?,
    };
    let pinned = |certificate: &&CertificateDer<'_>| splay_certificates::fingerprint(certificate) == known_by;
    let trusted = chain.iter().find(pinned).expect("the chain has what clients pin").clone();
    let provider = Arc::new(splay_certificates::crypto_provider());
    let mut server = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, key)?;
    server.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(TlsIdentity { server: Arc::new(server), fingerprint: known_by, trusted })
}

fn content(path: &Path, error: &dyn std::fmt::Display) -> TlsError {
    TlsError::Content(path.to_owned(), error.to_string())
}

fn now() -> i64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |time| time.as_secs() as i64)
}

/// Returns the fingerprint for join tokens. It is empty if the roots of the splayds' systems vouch for the configured
/// certificate. They never do for one that signs itself.
pub fn token_fingerprint(config: &Config) -> Result<String, TlsError> {
    let Some(cert) = &config.cert else {
        return fingerprint_of(&config.data.join("tls/cert.pem")).map(hex::encode);
    };
    let der = CertificateDer::from_pem_file(cert).map_err(|error| content(cert, &error))?;
    let pinned = splay_certificates::signs_itself(&der);
    Ok(if pinned { hex::encode(splay_certificates::fingerprint(&der)) } else { String::new() })
}

/// Returns the digest of the authority in a data folder, for join tokens that are created beside a
/// running controller.
pub fn fingerprint_of(cert: &Path) -> Result<[u8; 32], TlsError> {
    let der = CertificateDer::from_pem_file(cert).map_err(|error| content(cert, &error))?;
    Ok(Sha256::digest(&der).into())
}

/// Parameters of a certificate that is valid for `days`. It starts a day early, because a splayd's
/// clock may be behind.
fn certificate_params(
    names: Vec<String>,
    name: &str,
    days: u64,
) -> Result<rcgen::CertificateParams, rcgen::Error> {
    let mut params = rcgen::CertificateParams::new(names)?;
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    let now = SystemTime::now();
    params.not_before = (now - Duration::from_secs(DAY)).into();
    params.not_after = (now + Duration::from_secs(days * DAY)).into();
    Ok(params)
}

/// Certificate chain with the authority, private key, and digest of the authority.
type IssuedCertificate = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>, [u8; 32]);

fn issue_certificate(data: &Path, names: &[String]) -> Result<IssuedCertificate, TlsError> {
    let (authority, key) = load_authority(&data.join("tls"))?;
    let mut all = vec!["localhost".to_owned(), "127.0.0.1".to_owned(), "::1".to_owned()];
    all.extend(names.iter().cloned());
    let mut params = certificate_params(all, "splay-controller", CERTIFICATE_DAYS)?;
    params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth];
    // RFC 5280 requires it, and strict clients refuse a certificate without it.
    params.use_authority_key_identifier_extension = true;
    let pair = rcgen::KeyPair::generate()?;
    let issuer = rcgen::Issuer::new(certificate_params(vec![], splay_certificates::AUTHORITY, CA_DAYS)?, key);
    let made = params.signed_by(&pair, &issuer)?;
    let fingerprint = splay_certificates::fingerprint(&authority);
    let key = PrivatePkcs8KeyDer::from(pair.serialize_der());
    Ok((vec![made.der().clone(), authority], key.into(), fingerprint))
}

/// Reads the certificate authority. Creates one if it is missing or about to expire.
fn load_authority(folder: &Path) -> Result<(CertificateDer<'static>, rcgen::KeyPair), TlsError> {
    let (cert, key) = (folder.join("cert.pem"), folder.join("key.pem"));
    let file = |path: &Path| {
        let path = path.to_owned();
        move |error| TlsError::File(path, error)
    };
    if cert.exists() && key.exists() {
        let der = CertificateDer::from_pem_file(&cert).map_err(|error| content(&cert, &error))?;
        match splay_certificates::check_time(&der, now() + (MIN_CA_DAYS * DAY) as i64) {
            Ok(()) => {
                let pem = fs::read_to_string(&key).map_err(file(&key))?;
                let pair = rcgen::KeyPair::from_pem(&pem).map_err(|error| content(&key, &error))?;
                return Ok((der, pair));
            }
            Err(splay_certificates::TrustError::Expired(when)) => tracing::warn!(
                "the controller's authority expires {when}: a new one is made; splayds and users that know the old one \
                 need new join tokens and logins"
            ),
            Err(error) => return Err(content(&cert, &error)),
        }
    }
    let mut params = certificate_params(vec![], splay_certificates::AUTHORITY, CA_DAYS)?;
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Constrained(0));
    params.key_usages = vec![rcgen::KeyUsagePurpose::KeyCertSign, rcgen::KeyUsagePurpose::DigitalSignature];
    let pair = rcgen::KeyPair::generate()?;
    let made = params.self_signed(&pair)?;
    fs::create_dir_all(folder).map_err(file(folder))?;
    write_private(&key, pair.serialize_pem().as_bytes()).map_err(file(&key))?;
    // The certificate is written last: if it exists, the key does too.
    write_private(&cert, made.pem().as_bytes()).map_err(file(&cert))?;
    Ok((made.der().clone(), pair))
}

/// Writes a file atomically; only its owner can read it.
pub fn write_private(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let part = path.with_extension("part");
    let _ = fs::remove_file(&part);
    let mut file = splay_files::private::options().create_new(true).write(true).open(&part)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&part, path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn an_own_authority_is_kept_and_replaced_in_time() {
        let folder = tempfile::tempdir().unwrap();
        let config = Config { data: folder.path().to_owned(), ..Config::default() };
        let certificate = ServerCertificate::open(&config).unwrap();
        let first = certificate.current().fingerprint;
        certificate.renew().unwrap();
        assert_eq!(certificate.current().fingerprint, first);
        let tls = folder.path().join("tls");
        assert_eq!(fingerprint_of(&tls.join("cert.pem")).unwrap(), first);
        assert_eq!(fs::metadata(tls.join("key.pem")).unwrap().permissions().mode() & 0o777, 0o600);
        let pair = rcgen::KeyPair::generate().unwrap();
        let soon = certificate_params(vec![], splay_certificates::AUTHORITY, 29)
            .unwrap()
            .self_signed(&pair)
            .unwrap();
        fs::write(tls.join("cert.pem"), soon.pem()).unwrap();
        fs::write(tls.join("key.pem"), pair.serialize_pem()).unwrap();
        let next = ServerCertificate::open(&config).unwrap().current().fingerprint;
        assert!(next != first && next != splay_certificates::fingerprint(soon.der()));
    }

    #[test]
    fn tokens_pin_a_given_certificate_only_if_it_signs_itself() {
        let folder = tempfile::tempdir().unwrap();
        let cert = folder.path().join("cert.pem");
        let config = Config { cert: Some(cert.clone()), ..Config::default() };
        let (pair, other) = (rcgen::KeyPair::generate().unwrap(), rcgen::KeyPair::generate().unwrap());
        let params = |name| certificate_params(vec!["localhost".to_owned()], name, 10).unwrap();
        let own = params("lab").self_signed(&pair).unwrap();
        fs::write(&cert, own.pem()).unwrap();
        assert_eq!(
            token_fingerprint(&config).unwrap(),
            hex::encode(splay_certificates::fingerprint(own.der()))
        );
        let issuer = rcgen::Issuer::new(params("authority"), other);
        fs::write(&cert, params("lab").signed_by(&pair, &issuer).unwrap().pem()).unwrap();
        assert_eq!(token_fingerprint(&config).unwrap(), "");
    }

    #[test]
    fn an_issued_certificate_names_the_key_of_its_authority() {
        let folder = tempfile::tempdir().unwrap();
        let (chain, _, _) = issue_certificate(folder.path(), &[]).unwrap();
        // The 20 bytes at the end of the extension with this last byte of its identifier, 2.5.29.N.
        let key = |certificate: &CertificateDer<'_>, extension: u8| {
            let at = memchr::memmem::find(certificate, &[0x06, 0x03, 0x55, 0x1d, extension])?;
            let content = at + 7..at + 7 + usize::from(certificate[at + 6]);
            Some(certificate[content][..].last_chunk::<20>()?.to_owned())
        };
        let (authority_key, subject_key) = (key(&chain[0], 35), key(&chain[1], 14));
        assert!(authority_key.is_some() && authority_key == subject_key, "{authority_key:?} {subject_key:?}");
    }

    #[test]
    fn what_is_given_is_taken_over_only_if_it_is_good() {
        let folder = tempfile::tempdir().unwrap();
        let (cert, key) = (folder.path().join("cert.pem"), folder.path().join("key.pem"));
        let write = |days: u64| {
            let pair = rcgen::KeyPair::generate().unwrap();
            let mut params = certificate_params(vec!["localhost".to_owned()], "lab", days).unwrap();
            if days == 0 {
                params.not_after = (SystemTime::now() - Duration::from_secs(60)).into();
            }
            let made = params.self_signed(&pair).unwrap();
            fs::write(&cert, made.pem()).unwrap();
            fs::write(&key, pair.serialize_pem()).unwrap();
            splay_certificates::fingerprint(made.der())
        };
        let first = write(10);
        let config = Config { cert: Some(cert.clone()), key: Some(key.clone()), ..Config::default() };
        let certificate = ServerCertificate::open(&config).unwrap();
        assert_eq!(certificate.current().fingerprint, first);
        write(0);
        let error = certificate.renew().unwrap_err().to_string();
        assert!(error.contains("cert.pem: the controller's certificate expired "), "{error}");
        // Only one of the two files has been replaced so far.
        write(10);
        fs::write(&key, rcgen::KeyPair::generate().unwrap().serialize_pem()).unwrap();
        let error = certificate.renew().unwrap_err().to_string();
        assert!(error.starts_with("certificate and key do not fit"), "{error}");
        assert_eq!(certificate.current().fingerprint, first);
        let next = write(10);
        certificate.renew().unwrap();
        assert_eq!(certificate.current().fingerprint, next);
    }
}
