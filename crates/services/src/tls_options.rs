//! TLS options that several commands share. Their names are those of nbdkit and libnbd.

use std::path::PathBuf;

use clap::{Args, ValueHint};

#[derive(Debug, Args)]
pub struct ServerCertificates {
    /// Read server-cert.pem, server-key.pem and ca-cert.pem from this folder.
    #[arg(id = "tls_certificates", long = "tls-certificates", value_name = "FOLDER", default_value = ".", value_hint = ValueHint::DirPath)]
    pub folder: PathBuf,
    /// Require client certificates signed by ca-cert.pem.
    #[arg(id = "tls_verify_peer", long = "tls-verify-peer")]
    pub verify_peer: bool,
}

#[derive(Debug, Args)]
pub struct ClientCertificates {
    /// Read ca-cert.pem from this folder, and client-cert.pem and client-key.pem if the server requires them.
    #[arg(id = "tls_certificates", long = "tls-certificates", value_name = "FOLDER", default_value = ".", value_hint = ValueHint::DirPath)]
    pub folder: PathBuf,
    /// Expect this name in the server's certificate, instead of the address.
    #[arg(id = "tls_hostname", long = "tls-hostname", value_name = "NAME")]
    pub hostname: Option<String>,
}
