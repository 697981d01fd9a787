//! Verification of a controller's certificate: by the fingerprint of its authority or certificate, or by the system's
//! roots if there is no fingerprint. An expired certificate is always refused.
//!
//! A controller's own authority is a certificate that signs nothing but the controller's certificates, each valid for a few
//! months. A client with the authority's fingerprint accepts all of them, and no others.

#![forbid(unsafe_code)]

/// The methods that check signatures, which do not depend on the accepted certificates.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let known = &self.provider.signature_verification_algorithms;
            verify_tls12_signature(message, certificate, signature, known)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let known = &self.provider.signature_verification_algorithms;
            verify_tls13_signature(message, certificate, signature, known)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.provider.signature_verification_algorithms.supported_schemes()
        }
    };
}

mod chain;
mod key;
mod reason;
mod verifier;

use std::sync::{Arc, OnceLock};

pub use chain::Authorities;
pub use key::{KeyError, private_key};
pub use reason::{explain_settings, reason};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme,
};
use sha2::{Digest as _, Sha256};
pub use verifier::{Clock, Verifier};
use x509_cert::Certificate;
use x509_cert::der::Decode as _;
use x509_cert::time::Time;

/// The reason why the controller's certificate is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    /// It is not the certificate that the token names.
    #[error("the controller's certificate (sha256 {0}) is not the one that was trusted")]
    Fingerprint(String),
    /// It has expired.
    #[error("the controller's certificate expired {0}; renew it there")]
    Expired(String),
    /// It is not valid yet.
    #[error("the controller's certificate is valid only from {0}; are both clocks right?")]
    NotYet(String),
    /// It cannot be decoded.
    #[error("the controller's certificate cannot be read")]
    Damaged,
    /// The system has no root certificates.
    #[error("this system has no root certificates, and no fingerprint is named")]
    NoRoots,
}

/// Common name of a controller's authority. An institution's authority signs other certificates too, so its
/// digest does not identify a controller.
pub const AUTHORITY: &str = "SPLAY controller";

/// SHA-256 of a certificate.
pub fn fingerprint(certificate: &CertificateDer<'_>) -> [u8; 32] {
    Sha256::digest(certificate.as_ref()).into()
}

/// The algorithms of every TLS connection.
#[expect(deprecated, reason = "rustls prefers aws-lc-rs, which would add a large C library to every build")]
pub fn crypto_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Makes the TLS settings for a controller whose certificate has this fingerprint (hexadecimal; empty: any
/// that the system's roots accept).
pub fn client_config(pinned: &str) -> Result<ClientConfig, TrustError> {
    let provider = Arc::new(crypto_provider());
    let verifier: Arc<dyn ServerCertVerifier> = if pinned.is_empty() {
        let mut known = rustls_native_certs::load_native_certs().certs;
        // The system may have certificates that rustls cannot read.
        known.retain(|certificate| RootCertStore::empty().add(certificate.clone()).is_ok());
        if known.is_empty() {
            return Err(TrustError::NoRoots);
        }
        Arc::new(Verifier::new(Authorities::named(known).map_err(|_| TrustError::NoRoots)?, Clock::Real))
    } else {
        Arc::new(PinnedVerifier { fingerprint: pinned.to_lowercase(), provider: provider.clone() })
    };
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring speaks TLS 1.2 and 1.3")
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    Ok(config)
}

/// Returns the certificate that identifies a controller: its authority's, if the controller shows it.
fn known_by<'a, 'b>(shown: &'a CertificateDer<'b>, rest: &'a [CertificateDer<'b>]) -> &'a CertificateDer<'b> {
    let is_authority = |certificate: &&CertificateDer<'_>| {
        Certificate::from_der(certificate).is_ok_and(|parsed| {
            let content = parsed.tbs_certificate();
            let common_name = format!("CN={AUTHORITY}");
            content.subject() == content.issuer()
                && content.subject().to_string().split(',').any(|part| part == common_name)
        })
    };
    rest.iter().find(is_authority).unwrap_or(shown)
}

/// Whether no authority has signed a certificate but its own key, as `openssl req -x509` makes it.
pub fn signs_itself(certificate: &CertificateDer<'_>) -> bool {
    Certificate::from_der(certificate)
        .is_ok_and(|parsed| parsed.tbs_certificate().subject() == parsed.tbs_certificate().issuer())
}

/// Accepts one certificate, and the certificates that it has signed as a controller's authority.
#[derive(Debug)]
struct PinnedVerifier {
    fingerprint: String,
    provider: Arc<CryptoProvider>,
}

/// Checks that a certificate is valid at a time in seconds since 1970.
pub fn check_time(certificate: &CertificateDer<'_>, now: i64) -> Result<(), TrustError> {
    let parsed = Certificate::from_der(certificate).map_err(|_| TrustError::Damaged)?;
    let validity = parsed.tbs_certificate().validity();
    let seconds = |time: &Time| i64::try_from(time.to_unix_duration().as_secs()).unwrap_or(i64::MAX);
    if now > seconds(&validity.not_after) {
        return Err(TrustError::Expired(validity.not_after.to_string()));
    }
    if now < seconds(&validity.not_before) {
        return Err(TrustError::NotYet(validity.not_before.to_string()));
    }
    Ok(())
}

impl ServerCertVerifier for PinnedVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let distrust = |why: TrustError| Error::from(CertificateError::Other(OtherError(Arc::new(why))));
        let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let known_by = known_by(end_entity, rest);
        let shown = hex::encode(fingerprint(known_by));
        if shown != self.fingerprint {
            return Err(distrust(TrustError::Fingerprint(shown)));
        }
        check_time(end_entity, seconds).map_err(distrust)?;
        if known_by != end_entity {
            check_time(known_by, seconds).map_err(distrust)?;
            let mut roots = RootCertStore::empty();
            roots.add(known_by.clone().into_owned())?;
            let parsed = ParsedCertificate::try_from(end_entity)?;
            let algorithms = self.provider.signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, &roots, &[], now, algorithms)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}

/// Accepts every certificate and stores its fingerprint.
#[derive(Debug)]
struct FingerprintRecorder {
    shown: Arc<OnceLock<String>>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for FingerprintRecorder {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let _ = self.shown.set(hex::encode(fingerprint(known_by(end_entity, rest))));
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}

/// Makes settings that accept any certificate and store its fingerprint, so that a user can decide. Nothing
/// secret may be sent over such a connection.
pub fn unverified_config() -> (ClientConfig, Arc<OnceLock<String>>) {
    let shown = Arc::new(OnceLock::new());
    let provider = Arc::new(crypto_provider());
    let verifier = Arc::new(FingerprintRecorder { shown: shown.clone(), provider: provider.clone() });
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring speaks TLS 1.2 and 1.3")
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    (config, shown)
}

/// Explains a TLS error of a connection in one line for users.
pub fn explain(error: &std::io::Error) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(error) => explain_tls(error),
        None => error.to_string(),
    }
}

/// Explains a TLS error in one line for users.
pub fn explain_tls(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(why @ CertificateError::Other(_)) => reason(why),
        Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            "the controller's certificate has expired; renew it there".to_owned()
        }
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "no root certificate of this system vouches for the controller's certificate".to_owned()
        }
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Connects a client with `config` to a server with this certificate for `localhost`.
    fn meet(config: ClientConfig, key: &rcgen::CertifiedKey<rcgen::KeyPair>) -> Result<(), std::io::Error> {
        shown(config, key, &[])
    }

    /// Connects a client to a server that shows further certificates.
    fn shown(
        config: ClientConfig,
        key: &rcgen::CertifiedKey<rcgen::KeyPair>,
        rest: &[&rcgen::Certificate],
    ) -> Result<(), std::io::Error> {
        let mut chain = vec![key.cert.der().clone()];
        chain.extend(rest.iter().map(|certificate| certificate.der().clone()));
        let private = rustls::pki_types::PrivateKeyDer::try_from(key.signing_key.serialize_der()).unwrap();
        let provider = Arc::new(crypto_provider());
        let server = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain, private)
            .unwrap();
        let mut server = rustls::ServerConnection::new(Arc::new(server)).unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        let mut client = rustls::ClientConnection::new(Arc::new(config), name).unwrap();
        let mut wire = Vec::new();
        while client.is_handshaking() || server.is_handshaking() {
            wire.clear();
            client.write_tls(&mut wire).unwrap();
            server.read_tls(&mut wire.as_slice()).unwrap();
            let _ = server.process_new_packets();
            wire.clear();
            while server.wants_write() {
                server.write_tls(&mut wire).unwrap();
            }
            let mut rest = wire.as_slice();
            while !rest.is_empty() {
                client.read_tls(&mut rest).unwrap();
                client.process_new_packets().map_err(std::io::Error::other)?;
            }
        }
        Ok(())
    }

    fn key() -> rcgen::CertifiedKey<rcgen::KeyPair> {
        rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap()
    }

    #[test]
    fn the_pinned_certificate_and_no_other() {
        let (ours, other) = (key(), key());
        let pinned = hex::encode(fingerprint(ours.cert.der()));
        meet(client_config(&pinned.to_uppercase()).unwrap(), &ours).unwrap();
        let shown = hex::encode(fingerprint(other.cert.der()));
        let error = explain(&meet(client_config(&pinned).unwrap(), &other).unwrap_err());
        let reported =
            format!("the controller's certificate (sha256 {shown}) is not the one that was trusted");
        assert_eq!(error, reported);
    }

    #[test]
    fn an_unknown_certificate_is_shown_and_not_trusted_by_itself() {
        let key = key();
        let (config, shown) = unverified_config();
        meet(config, &key).unwrap();
        assert_eq!(shown.get(), Some(&hex::encode(fingerprint(key.cert.der()))));
    }

    #[test]
    fn an_expired_certificate_is_refused() {
        let mut parameters = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
        parameters.not_after = rcgen::date_time_ymd(2020, 1, 1);
        let signing_key = rcgen::KeyPair::generate().unwrap();
        let cert = parameters.self_signed(&signing_key).unwrap();
        let pinned = hex::encode(fingerprint(cert.der()));
        let key = rcgen::CertifiedKey { cert, signing_key };
        let error = explain(&meet(client_config(&pinned).unwrap(), &key).unwrap_err());
        assert!(error.starts_with("the controller's certificate expired"), "{error}");
    }

    fn named(name: &str) -> rcgen::CertificateParams {
        let mut parameters = rcgen::CertificateParams::new(Vec::new()).unwrap();
        parameters.distinguished_name.push(rcgen::DnType::CommonName, name);
        parameters
    }

    /// Makes a certificate that this authority has signed, valid until a year.
    fn signed(authority: &rcgen::KeyPair, name: &str, year: i32) -> rcgen::CertifiedKey<rcgen::KeyPair> {
        let signing_key = rcgen::KeyPair::generate().unwrap();
        let mut parameters = named("splay-controller");
        parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
        let cert = parameters.signed_by(&signing_key, &rcgen::Issuer::new(named(name), authority)).unwrap();
        rcgen::CertifiedKey { cert, signing_key }
    }

    #[test]
    fn a_pinned_authority_covers_the_certificates_that_it_signs() {
        let (ours, other) = (rcgen::KeyPair::generate().unwrap(), rcgen::KeyPair::generate().unwrap());
        let authority = named(AUTHORITY).self_signed(&ours).unwrap();
        let pinned = || client_config(&hex::encode(fingerprint(authority.der()))).unwrap();
        for _ in 0..2 {
            shown(pinned(), &signed(&ours, AUTHORITY, 4000), &[&authority]).unwrap();
        }
        let (config, seen) = unverified_config();
        shown(config, &signed(&ours, AUTHORITY, 4000), &[&authority]).unwrap();
        assert_eq!(seen.get(), Some(&hex::encode(fingerprint(authority.der()))));
        // Anybody can show the authority's certificate, but not sign with its key.
        let error = shown(pinned(), &signed(&other, AUTHORITY, 4000), &[&authority]).unwrap_err();
        assert!(explain(&error).contains("BadSignature"), "{}", explain(&error));
        shown(pinned(), &key(), &[&authority]).unwrap_err();
        let error = explain(&shown(pinned(), &signed(&ours, AUTHORITY, 2020), &[&authority]).unwrap_err());
        assert!(error.starts_with("the controller's certificate expired"), "{error}");
    }

    #[test]
    fn an_authority_that_signs_other_certificates_does_not_identify_a_controller() {
        let pair = rcgen::KeyPair::generate().unwrap();
        let authority = named("Some University").self_signed(&pair).unwrap();
        let controller = signed(&pair, "Some University", 4000);
        let (config, seen) = unverified_config();
        shown(config, &controller, &[&authority]).unwrap();
        assert_eq!(seen.get(), Some(&hex::encode(fingerprint(controller.cert.der()))));
        let pinned = client_config(&hex::encode(fingerprint(authority.der()))).unwrap();
        assert!(
            explain(&shown(pinned, &controller, &[&authority]).unwrap_err())
                .contains("is not the one that was trusted")
        );
    }
}
