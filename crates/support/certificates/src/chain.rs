//! Finds a chain from a certificate to a trusted one. Knows no server names and no clock.
//!
//! webpki checks signatures, name constraints and the certificates below the trust anchor. It reads only the name and
//! the key of an anchor (RFC 5280, 6.1.1). This file also checks the anchor's dates and constraints, and the key usage
//! of every issuer, as OpenSSL does.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime};
use rustls::{CertificateError, DistinguishedName, OtherError, RootCertStore};
use webpki::{EndEntityCert, VerifiedPath};
use x509_cert::der::Decode as _;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage};
use x509_cert::time::Time;
use x509_cert::{Certificate, TbsCertificate, Version};

/// Side of the connection that shows a certificate.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Role {
    Server,
    Client,
}

impl Role {
    /// Extended key usage (RFC 5280, 4.2.1.12), for webpki and as an identifier.
    fn usage(self) -> (webpki::KeyUsage, ObjectIdentifier) {
        match self {
            Role::Server => {
                (webpki::KeyUsage::server_auth(), ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1"))
            }
            Role::Client => {
                (webpki::KeyUsage::client_auth(), ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2"))
            }
        }
    }
}

/// Trusted certificates.
#[derive(Debug, Default)]
pub struct Authorities {
    /// Certificates that the user names. Each counts for itself.
    named: Vec<CertificateDer<'static>>,
    subjects: Vec<DistinguishedName>,
    /// Ends of chains.
    anchors: Vec<TrustAnchor<'static>>,
    /// Certificate of each anchor; empty for the authorities of the web.
    anchor_certificates: Vec<CertificateDer<'static>>,
    /// Named certificates whose issuer is named too. A chain continues to the issuer.
    intermediates: Vec<CertificateDer<'static>>,
}

impl Authorities {
    /// Trusts these certificates, and those that they may sign.
    pub fn named(named: Vec<CertificateDer<'static>>) -> Result<Authorities, rustls::Error> {
        let contents: Vec<_> = named.iter().map(|certificate| parse(certificate).ok()).collect();
        let has_named_issuer = |content: &TbsCertificate| {
            !is_self_issued(content)
                && contents.iter().flatten().any(|other| other.subject() == content.issuer())
        };
        let mut store = RootCertStore::empty();
        for certificate in &named {
            store.add(certificate.clone())?;
        }
        let mut authorities = Authorities { subjects: store.subjects(), ..Authorities::default() };
        for ((certificate, content), anchor) in named.iter().zip(&contents).zip(store.roots) {
            if content.as_ref().is_some_and(has_named_issuer) {
                authorities.intermediates.push(certificate.clone());
            } else {
                authorities.anchors.push(anchor);
                authorities.anchor_certificates.push(certificate.clone());
            }
        }
        Ok(Authorities { named, ..authorities })
    }

    /// Trusts anchors that have no certificates, and so no dates.
    pub fn of_anchors(anchors: &[TrustAnchor<'static>]) -> Authorities {
        Authorities { anchors: anchors.to_vec(), ..Authorities::default() }
    }

    pub(crate) fn names(&self, certificate: &CertificateDer<'_>) -> bool {
        self.named.iter().any(|named| named.as_ref() == certificate.as_ref())
    }

    pub(crate) fn subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    /// Returns the times after `now` at which a shown or named certificate becomes valid, but none before the leaf does.
    pub(crate) fn starts_after(
        &self,
        now: UnixTime,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> BTreeSet<UnixTime> {
        let start =
            |certificate| parse(certificate).ok().map(|content| unix_time(content.validity().not_before));
        let first = start(leaf).map_or(now, |start| start.max(now));
        let starts = intermediates.iter().chain(&self.named).chain([leaf]).filter_map(start);
        starts.filter(|start| *start > now && *start >= first).collect()
    }

    /// Checks that a certificate is named or has a chain, and that all is valid at `time`.
    pub(crate) fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        shown: &[CertificateDer<'_>],
        role: Role,
        time: UnixTime,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> Result<(), CertificateError> {
        let refuse = |error| certificate_error(error, leaf);
        if self.names(leaf) {
            return parse(leaf).and_then(|content| check_dates(&content, time)).map_err(refuse);
        }
        // webpki cannot read a root of version 1 that a peer shows. It belongs to no chain below an anchor.
        let is_old_root =
            |content: TbsCertificate| content.version() == Version::V1 && is_self_issued(&content);
        let candidates = shown.iter().filter(|certificate| !parse(certificate).is_ok_and(is_old_root));
        let candidates: Vec<_> = candidates.chain(&self.intermediates).cloned().collect();
        let check_issuers = |path: &VerifiedPath<'_>| self.check_issuers(path, role, time);
        let parsed = EndEntityCert::try_from(leaf).map_err(refuse)?;
        let (usage, _) = role.usage();
        parsed
            .verify_for_usage(algorithms, &self.anchors, &candidates, time, usage, None, Some(&check_issuers))
            .map(drop)
            .map_err(refuse)
    }

    fn check_issuers(
        &self,
        path: &VerifiedPath<'_>,
        role: Role,
        time: UnixTime,
    ) -> Result<(), webpki::Error> {
        let index = self.anchors.iter().position(|anchor| std::ptr::eq(anchor, path.anchor()));
        let anchor = index.and_then(|index| self.anchor_certificates.get(index)).cloned();
        let mut depth = 0;
        for issuer in path.intermediate_certificates().map(|certificate| certificate.der()).chain(anchor) {
            let issuer = parse(&issuer)?;
            check_dates(&issuer, time)?;
            if !may_sign(&issuer, role, depth).map_err(|_| webpki::Error::BadDer)? {
                return Err(webpki::Error::EndEntityUsedAsCa);
            }
            // RFC 5280, 4.2.1.9.
            depth += usize::from(!is_self_issued(&issuer));
        }
        Ok(())
    }
}

fn parse(certificate: &CertificateDer<'_>) -> Result<TbsCertificate, webpki::Error> {
    Certificate::from_der(certificate)
        .map(|parsed| parsed.tbs_certificate().clone())
        .map_err(|_| webpki::Error::BadDer)
}

fn is_self_issued(content: &TbsCertificate) -> bool {
    content.subject() == content.issuer()
}

fn unix_time(time: Time) -> UnixTime {
    UnixTime::since_unix_epoch(time.to_unix_duration())
}

fn check_dates(content: &TbsCertificate, time: UnixTime) -> Result<(), webpki::Error> {
    let (not_before, not_after) =
        (unix_time(content.validity().not_before), unix_time(content.validity().not_after));
    if time > not_after {
        return Err(webpki::Error::CertExpired { time, not_after });
    }
    if time < not_before {
        return Err(webpki::Error::CertNotValidYet { time, not_before });
    }
    Ok(())
}

/// Whether a certificate may be an issuer with `depth` intermediates below it.
fn may_sign(issuer: &TbsCertificate, role: Role, depth: usize) -> Result<bool, x509_cert::der::Error> {
    let signs_certificates = issuer.get_extension::<KeyUsage>()?.map(|(_, usage)| usage.key_cert_sign());
    let is_authority = match issuer.get_extension::<BasicConstraints>()? {
        Some((_, constraints)) => {
            constraints.ca && constraints.path_len_constraint.is_none_or(|most| depth <= most.into())
        }
        // Version 1 has no extensions.
        None => signs_certificates.unwrap_or(issuer.version() == Version::V1 && is_self_issued(issuer)),
    };
    let (_, purpose) = role.usage();
    let fits_role =
        issuer.get_extension::<ExtendedKeyUsage>()?.is_none_or(|(_, usage)| usage.0.contains(&purpose));
    Ok(is_authority && signs_certificates != Some(false) && fits_role)
}

fn certificate_error(error: webpki::Error, leaf: &CertificateDer<'_>) -> CertificateError {
    match error {
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
        // Such a certificate is accepted if it is named.
        webpki::Error::CaUsedAsEndEntity if crate::signs_itself(leaf) => CertificateError::UnknownIssuer,
        webpki::Error::CertExpired { .. } => CertificateError::Expired,
        webpki::Error::CertNotValidYet { .. } => CertificateError::NotValidYet,
        webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        webpki::Error::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    }
}
