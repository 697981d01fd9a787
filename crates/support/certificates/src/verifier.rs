//! Verifies the certificate of a server or client: a named one counts for itself, any other needs a chain.
//!
//! `openssl req -x509` makes a certificate that signs itself and may sign others. webpki accepts it as an authority,
//! but not as the certificate of a server or client, as OpenSSL does.

use std::net::IpAddr;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_cert::Certificate;
use x509_cert::der::Decode as _;
use x509_cert::der::oid::ObjectIdentifier;

use crate::chain::{Authorities, Role};

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");
const SUBJECT_ALTERNATIVE_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.17");

/// Kind of the clock that gives a verifier its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Clock {
    /// All certificates of a chain must be valid at the clock's time.
    Real,
    /// The clock is years behind the real one. All certificates of a chain must be valid at one time, which may be
    /// later than the clock's.
    Virtual,
}

/// Accepts the servers and clients that some authorities vouch for.
#[derive(Debug)]
pub struct Verifier {
    authorities: Authorities,
    clock: Clock,
    requires_client_certificate: bool,
    provider: CryptoProvider,
}

impl Verifier {
    pub fn new(authorities: Authorities, clock: Clock) -> Verifier {
        Verifier { authorities, clock, requires_client_certificate: true, provider: crate::crypto_provider() }
    }

    /// Accepts clients without a certificate too.
    pub fn with_optional_clients(self) -> Verifier {
        Verifier { requires_client_certificate: false, ..self }
    }

    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let algorithms = self.provider.signature_verification_algorithms.all;
        let verify_at = |time| self.authorities.verify(leaf, intermediates, role, time, algorithms);
        let mut result = verify_at(now);
        if self.clock == Clock::Virtual {
            // If periods overlap, the overlap begins with one of them.
            for start in self.authorities.starts_after(now, leaf, intermediates) {
                let Err(refusal) = &result else { break };
                let later = verify_at(start);
                if later.is_ok() || *refusal == CertificateError::NotValidYet {
                    result = later;
                }
            }
        }
        result
    }
}

fn check_name(certificate: &CertificateDer<'_>, server: &ServerName<'_>) -> Result<(), Error> {
    verify_server_name(&ParsedCertificate::try_from(certificate)?, server)
}

/// Whether a named certificate is for a server. One without alternative names is for its common name, as for curl.
fn is_for(certificate: &CertificateDer<'_>, server: &ServerName<'_>) -> bool {
    if check_name(certificate, server).is_ok() {
        return true;
    }
    let Ok(parsed) = Certificate::from_der(certificate) else { return false };
    let content = parsed.tbs_certificate();
    let mut extensions = content.extensions().into_iter().flatten();
    if extensions.any(|extension| extension.extn_id == SUBJECT_ALTERNATIVE_NAME) {
        return false;
    }
    let parts = content.subject().iter();
    parts.filter(|part| part.oid == COMMON_NAME).any(|part| {
        let name = std::str::from_utf8(part.value.value()).unwrap_or_default();
        match server {
            ServerName::IpAddress(address) => name.parse() == Ok(IpAddr::from(*address)),
            _ => name.eq_ignore_ascii_case(&server.to_str()),
        }
    })
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(leaf, intermediates, Role::Server, now)?;
        if !self.authorities.names(leaf) {
            check_name(leaf, server)?;
        } else if !is_for(leaf, server) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.requires_client_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.authorities.subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(leaf, intermediates, Role::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures!();
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair, SanType};

    use super::*;

    /// A certificate as `openssl req -x509` makes it: it signs itself, and is an authority.
    fn own(common_name: &str, names: Vec<SanType>, last_year: i32) -> CertificateDer<'static> {
        let mut parameters = CertificateParams::new(Vec::new()).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, common_name);
        parameters.subject_alt_names = names;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        parameters.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    fn verifier(trusted: &CertificateDer<'static>) -> Verifier {
        Verifier::new(Authorities::named(vec![trusted.clone()]).unwrap(), Clock::Real)
    }

    fn verify(
        trusted: &CertificateDer<'static>,
        shown: &CertificateDer<'static>,
        name: &str,
    ) -> Result<(), Error> {
        let verifier = verifier(trusted);
        let name = ServerName::try_from(name.to_owned()).unwrap();
        verifier.verify_server_cert(shown, &[], &name, &[], UnixTime::now()).map(drop)
    }

    #[test]
    fn a_named_certificate_is_accepted_for_its_names() {
        let names = vec![
            SanType::DnsName("lab.example".try_into().unwrap()),
            SanType::IpAddress([127, 0, 0, 1].into()),
        ];
        let lab = own("ignored.example", names, 4000);
        verify(&lab, &lab, "lab.example").unwrap();
        verify(&lab, &lab, "127.0.0.1").unwrap();
        for name in ["ignored.example", "127.0.0.2", "example"] {
            let refused = verify(&lab, &lab, name).unwrap_err();
            assert_eq!(refused, CertificateError::NotValidForName.into(), "{name}");
        }
        let plain = own("LAB.example", Vec::new(), 4000);
        verify(&plain, &plain, "lab.example").unwrap();
        verify(&plain, &plain, "other.example").unwrap_err();
        let address = own("::1", Vec::new(), 4000);
        verify(&address, &address, "::1").unwrap();
    }

    #[test]
    fn other_and_expired_certificates_are_refused() {
        let (lab, other) = (own("lab.example", Vec::new(), 4000), own("lab.example", Vec::new(), 4000));
        verify(&lab, &other, "lab.example").unwrap_err();
        let old = own("lab.example", Vec::new(), 2020);
        assert_eq!(verify(&old, &old, "lab.example").unwrap_err(), CertificateError::Expired.into());
    }

    #[test]
    fn clients_may_show_a_named_certificate() {
        let (client, other) = (own("client", Vec::new(), 4000), own("client", Vec::new(), 4000));
        let verifier = verifier(&client);
        verifier.verify_client_cert(&client, &[], UnixTime::now()).unwrap();
        verifier.verify_client_cert(&other, &[], UnixTime::now()).unwrap_err();
        assert!(verifier.client_auth_mandatory());
        assert!(!verifier.with_optional_clients().client_auth_mandatory());
    }
}
