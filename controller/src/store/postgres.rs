//! The options of connections to PostgreSQL.
//!
//! By default, PostgreSQL's clients accept any certificate, and plain text too. The database holds password hashes and every
//! job's files and keys, so the controller verifies a server on another machine, unless the operator has chosen an `sslmode`.

use std::io::ErrorKind;

use splay_model::node::is_loopback;
use sqlx::Error;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx_core::Url;

pub(super) fn options(url: &str) -> Result<PgConnectOptions, Error> {
    // The parameter only affects floating-point numbers that are sent as text, and sqlx asks for binary ones.
    let options = url.parse::<PgConnectOptions>()?.extra_float_digits(None);
    let url: Url = url.parse().map_err(Error::config)?;
    let setting = |keys: &[&str], variable: &str| {
        let given = url.query_pairs().filter(|(key, _)| keys.contains(&key.as_ref())).last();
        given.map(|(_, value)| value.into_owned()).or_else(|| std::env::var(variable).ok())
    };
    if let Some(mode) = setting(&["sslmode", "ssl-mode"], "PGSSLMODE") {
        return Ok(options.ssl_mode(mode.parse()?));
    }
    let host = options.get_host().trim_matches(['[', ']']);
    let is_local = (options.get_socket().is_some() || host.starts_with('/') || is_loopback(host))
        && setting(&["hostaddr"], "PGHOSTADDR").is_none_or(|address| is_loopback(&address));
    Ok(if is_local { options } else { options.ssl_mode(PgSslMode::VerifyFull) })
}

/// Whether a connection has failed because the server has no TLS, or the wrong certificate.
pub(super) fn is_tls_failure(error: &Error) -> bool {
    match error {
        Error::Tls(_) => true,
        // That's how rustls reports a failed handshake.
        Error::Io(error) => error.kind() == ErrorKind::InvalidData,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_server_is_verified_unless_the_url_says_otherwise() {
        for (url, is_verified) in [
            ("postgres://ann:secret@db.example.org/splay", true),
            ("postgres://192.0.2.1/splay?sslrootcert=ca.pem", true),
            ("postgres://localhost.example.org/splay", true),
            ("postgres://localhost/splay?host=db.example.org", true),
            ("postgres://localhost/splay?hostaddr=192.0.2.1", true),
            ("postgres://ann:sslmode=disable@db.example.org/splay", true),
            ("postgres://localhost/splay?sslmode=verify-full", true),
            ("postgres://db.example.org/splay?sslmode=prefer", false),
            ("postgres://db.example.org/splay?ssl-mode=disable", false),
            ("postgres://localhost/splay", false),
            ("postgres://127.0.0.2:6432/splay", false),
            ("postgres://[::1]/splay", false),
            ("postgres:///splay?host=/run/postgresql", false),
            ("postgres://%2Frun%2Fpostgresql/splay", false),
        ] {
            let mode = options(url).unwrap().get_ssl_mode();
            assert_eq!(matches!(mode, PgSslMode::VerifyFull), is_verified, "{url}");
        }
    }
}
