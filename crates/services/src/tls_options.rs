//! TLS options that several commands share. Their names are those of nbdkit and libnbd.

use std::path::PathBuf;

use clap::{Args, ValueHint};

#[derive(Debug, Args)]
pub struct ServerCertificates {
    /// Folder with server-cert.pem, server-key.pem and ca-cert.pem.
    #[arg(id = "tls_certificates", long = "tls-certificates", value_name = "FOLDER", default_value = ".", value_hint = ValueHint::DirPath)]
    pub folder: PathBuf,
    /// Require client certificates signed by ca-cert.pem.
    #[arg(id = "tls_verify_peer", long = "tls-verify-peer")]
    pub verify_peer: bool,
}

#[derive(Debug, Args)]
pub struct ClientCertificates {
    /// Folder with ca-cert.pem, which signs the server's certificate, and with client-cert.pem and
    /// client-key.pem if the server requires them.
    #[arg(id = "tls_certificates", long = "tls-certificates", value_name = "FOLDER", default_value = ".", value_hint = ValueHint::DirPath)]
    pub folder: PathBuf,
    /// Name in the server's certificate, if it differs from the address.
    #[arg(id = "tls_hostname", long = "tls-hostname", value_name = "NAME")]
    pub hostname: Option<String>,
}
