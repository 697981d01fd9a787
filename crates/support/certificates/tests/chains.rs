//! Verifies chains of all kinds of certificates, and compares the verdicts with `openssl verify`.

use std::process::Command;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SigningKey as _, date_time_ymd,
};
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier as _;
use splay_certificates::{Authorities, Clock, Verifier};
use x509_cert::der::asn1::BitString;
use x509_cert::der::{Any, Decode as _, Encode as _, Tagged as _};

use self::Kind::*;

/// The year of the real clock in these tests, and that of a simulation.
const TODAY: i32 = 2030;
const SIMULATED: i32 = 2000;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Good,
    Expired,
    NotYetValid,
    OnlyForClients,
    Version1,
    NoAuthority,
    NoConstraints,
    OnlyKeyUsage,
    NoCertSign,
    PathLength(u8),
}

const LEAVES: &[Kind] = &[Good, Expired, NotYetValid, OnlyForClients];
const ISSUERS: &[Kind] = &[
    Good,
    Expired,
    NotYetValid,
    OnlyForClients,
    Version1,
    NoAuthority,
    NoConstraints,
    OnlyKeyUsage,
    NoCertSign,
    PathLength(0),
    PathLength(1),
];

fn parameters(kind: Kind, name: &str, is_leaf: bool) -> CertificateParams {
    let mut made = CertificateParams::new(["localhost".to_owned()]).expect("a name");
    made.distinguished_name.push(DnType::CommonName, name);
    let (first, last) = match kind {
        Expired => (TODAY - 10, TODAY - 9),
        NotYetValid => (TODAY + 1, TODAY + 5),
        _ => (TODAY - 1, TODAY + 5),
    };
    (made.not_before, made.not_after) = (date_time_ymd(first, 1, 1), date_time_ymd(last, 1, 1));
    made.is_ca = match kind {
        NoConstraints | OnlyKeyUsage => IsCa::NoCa,
        PathLength(most) => IsCa::Ca(BasicConstraints::Constrained(most)),
        _ if is_leaf || kind == NoAuthority => IsCa::ExplicitNoCa,
        _ => IsCa::Ca(BasicConstraints::Unconstrained),
    };
    match kind {
        OnlyKeyUsage => made.key_usages = vec![KeyUsagePurpose::KeyCertSign],
        NoCertSign => made.key_usages = vec![KeyUsagePurpose::DigitalSignature],
        OnlyForClients => made.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth],
        _ => {}
    }
    made
}

fn as_version_1(certificate: &[u8], signer: &KeyPair) -> CertificateDer<'static> {
    let mut parts = Vec::<Any>::from_der(certificate).expect("DER");
    // The version and the extensions are the only fields with tags of their own.
    let mut content: Vec<Any> = parts[0].decode_as().expect("a sequence");
    content.retain(|field| !field.tag().is_context_specific());
    let signature = signer.sign(&content.to_der().expect("DER")).expect("a signature");
    parts[0] = Any::encode_from(&content).expect("DER");
    parts[2] = Any::encode_from(&BitString::from_bytes(&signature).expect("bits")).expect("DER");
    parts.to_der().expect("DER").into()
}

/// Makes certificates from the root to the leaf.
fn chain(kinds: &[Kind]) -> Vec<CertificateDer<'static>> {
    let mut above: Option<Issuer<'_, KeyPair>> = None;
    let mut certificates = Vec::new();
    for (level, kind) in kinds.iter().enumerate() {
        let own = parameters(*kind, &format!("level {level}"), level + 1 == kinds.len());
        let itself = Issuer::new(own.clone(), KeyPair::generate().expect("a key"));
        let issuer = above.as_ref().unwrap_or(&itself);
        let made = own.signed_by(itself.key(), issuer).expect("a certificate").der().clone();
        certificates.push(if *kind == Version1 { as_version_1(&made, issuer.key()) } else { made });
        above = Some(itself);
    }
    certificates
}

/// A peer's certificates, and those of the side that verifies them.
struct Case {
    named: Vec<CertificateDer<'static>>,
    shown: Vec<CertificateDer<'static>>,
    leaf: CertificateDer<'static>,
    is_client: bool,
}

fn seconds(year: i32) -> u64 {
    date_time_ymd(year, 1, 1).unix_timestamp().unsigned_abs()
}

impl Case {
    /// A server with a chain, whose first `named` certificates are trusted.
    fn new(kinds: &[Kind], named: usize) -> Case {
        let mut all = chain(kinds);
        let named = all[..named].to_vec();
        Case { named, leaf: all.pop().expect("a leaf"), shown: all, is_client: false }
    }

    /// Returns "ok", or the reason of the refusal.
    fn verdict(&self, clock: Clock) -> String {
        let verifier = Verifier::new(Authorities::named(self.named.clone()).expect("readable"), clock);
        let year = if clock == Clock::Real { TODAY } else { SIMULATED };
        let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds(year)));
        let result = if self.is_client {
            verifier.verify_client_cert(&self.leaf, &self.shown, now).map(drop)
        } else {
            let name = "localhost".try_into().expect("a name");
            verifier.verify_server_cert(&self.leaf, &self.shown, &name, &[], now).map(drop)
        };
        match result {
            Ok(()) => "ok".to_owned(),
            Err(rustls::Error::InvalidCertificate(error)) => splay_certificates::reason(&error),
            Err(other) => other.to_string(),
        }
    }

    fn is_accepted_by_openssl(&self) -> bool {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let files = [("named", &self.named), ("shown", &self.shown), ("leaf", &vec![self.leaf.clone()])];
        for (name, certificates) in files {
            let block = |der| {
                format!(
                    "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                    BASE64_STANDARD.encode(der)
                )
            };
            let text: String = certificates.iter().map(block).collect();
            std::fs::write(folder.path().join(name), text).expect("writable");
        }
        let mut command = Command::new("openssl");
        command.args(["verify", "-no-CApath", "-no-CAstore", "-CAfile", "named", "-untrusted", "shown"]);
        command.args(["-purpose", if self.is_client { "sslclient" } else { "sslserver" }]);
        command.args(["-attime", &seconds(TODAY).to_string(), "leaf"]).current_dir(&folder);
        command.output().expect("openssl runs").status.success()
    }
}

fn has_openssl() -> bool {
    splay_testing::needs("openssl", Command::new("openssl").arg("version").output().is_ok())
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn verdicts_are_those_of_openssl() {
    if !has_openssl() {
        return;
    }
    let mut chains: Vec<Vec<Kind>> = LEAVES.iter().map(|leaf| vec![Good, Good, *leaf]).collect();
    for &kind in ISSUERS {
        chains.extend([vec![kind, Good], vec![kind, Good, Good], vec![Good, kind, Good]]);
        chains.extend([vec![kind, Good, Good, Good], vec![Good, kind, Good, Good]]);
    }
    let (mut verdicts, mut wrong) = (Vec::new(), Vec::new());
    for kinds in chains {
        for (named, is_client) in [(1, false), (1, true), (kinds.len() - 1, false)] {
            let case = Case { is_client, ..Case::new(&kinds, named) };
            let verdict = case.verdict(Clock::Real);
            if (verdict == "ok") != case.is_accepted_by_openssl() {
                wrong.push(format!("{kinds:?}, {named} named, client: {is_client}: {verdict}"));
            }
            verdicts.push(verdict == "ok");
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(verdicts.contains(&true) && verdicts.contains(&false));
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_refusal_has_its_reason() {
    for (kinds, reason) in [
        (&[NoAuthority, Good][..], "invalid CA certificate"),
        (&[PathLength(0), Good, Good], "invalid CA certificate"),
        (&[Good, NoCertSign, Good], "invalid CA certificate"),
        (&[Expired, Good], "expired"),
        (&[NotYetValid, Good], "not valid yet"),
        (&[Good, OnlyForClients], "not valid for this purpose"),
        (&[Good, Version1], "openssl x509 -req -extfile"),
        (&[Good, PathLength(0)], "basicConstraints=CA:FALSE"),
    ] {
        let verdict = Case::new(kinds, 1).verdict(Clock::Real);
        assert!(verdict.contains(reason), "{kinds:?}: {verdict}");
    }
    let stranger = Case { named: chain(&[Good, Good])[1..].to_vec(), ..Case::new(&[Version1, Good], 0) };
    assert_eq!(stranger.verdict(Clock::Real), "unknown issuer");
}

#[test]
fn a_named_certificate_needs_no_root() {
    let mut case = Case::new(&[Good, Good, Good], 0);
    for named in [case.shown[1].clone(), case.leaf.clone()] {
        case.named = vec![named];
        assert_eq!(case.verdict(Clock::Real), "ok");
    }
    assert_eq!(Case::new(&[NoAuthority], 1).verdict(Clock::Real), "ok");
}

#[test]
fn a_virtual_clock_accepts_certificates_that_are_valid_at_one_time() {
    for (kinds, verdict) in [
        (&[Good][..], "ok"),
        (&[Good, Good], "ok"),
        (&[Good, Good, Good, Good], "ok"),
        (&[NotYetValid, Good, Good], "ok"),
        (&[Good, NotYetValid, Good], "ok"),
        (&[Expired, Expired], "ok"),
        (&[Expired, Good], "expired"),
        (&[Good, Expired, Good], "expired"),
        (&[Good, Good, Expired], "expired"),
        (&[NoAuthority, Good], "invalid CA certificate"),
    ] {
        for is_client in [false, true] {
            let mut case = Case { is_client, ..Case::new(kinds, 1) };
            // Other trusted certificates change nothing.
            let other = parameters(NotYetValid, "other", false).self_signed(&KeyPair::generate().unwrap());
            case.named.push(other.unwrap().der().clone());
            assert_eq!(case.verdict(Clock::Virtual), verdict, "{kinds:?}, client: {is_client}");
        }
    }
}
