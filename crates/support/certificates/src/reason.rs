//! Explains why a certificate is refused, with the remedy if it is not obvious.

use rustls::{CertificateError, OtherError};

const VERSION_1: &str = "X.509 version 1 is not supported; sign the certificate again with an extension: \
    openssl x509 -req -extfile FILE, with subjectAltName=DNS:NAME in FILE";

const AUTHORITY_AS_LEAF: &str =
    "the certificate is that of an authority; sign it again with basicConstraints=CA:FALSE";

/// Returns the reason in a few words.
pub fn reason(error: &CertificateError) -> String {
    let known = match error {
        CertificateError::UnknownIssuer => "unknown issuer",
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "not valid for this name"
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "expired",
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => "not valid yet",
        CertificateError::InvalidPurpose => "not valid for this purpose",
        CertificateError::Other(OtherError(other)) => match other.downcast_ref() {
            Some(webpki::Error::UnsupportedCertVersion) => VERSION_1,
            Some(webpki::Error::CaUsedAsEndEntity) => AUTHORITY_AS_LEAF,
            Some(webpki::Error::EndEntityUsedAsCa | webpki::Error::PathLenConstraintViolated) => {
                "invalid CA certificate"
            }
            _ => return other.to_string(),
        },
        other => return other.to_string(),
    };
    known.to_owned()
}

/// Explains why rustls refuses the own certificate, its key, or a trusted certificate.
pub fn explain_settings(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(error) => format!("invalid certificate ({})", reason(error)),
        other => other.to_string(),
    }
}
