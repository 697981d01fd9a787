//! Creates certificates for tests, in files with the names that `--tls-certificates` requires.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use super::Workspace;

/// Writes `ca-cert.pem`, and a certificate and key for `server` and for `client`, both valid for `names`.
pub fn write(workspace: &Workspace, names: &[&str]) {
    let mut params = CertificateParams::new(Vec::<String>::new()).expect("no names");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "authority");
    let key = KeyPair::generate().expect("a key");
    let issuer = CertifiedIssuer::self_signed(params, key).expect("a certificate");
    workspace.write("ca-cert.pem", &issuer.pem());
    for owner in ["server", "client"] {
        let key = KeyPair::generate().expect("a key");
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names).expect("names");
        params.distinguished_name.push(DnType::CommonName, owner);
        let certificate = params.signed_by(&key, &issuer).expect("a certificate");
        workspace.write(&format!("{owner}-cert.pem"), &certificate.pem());
        workspace.write(&format!("{owner}-key.pem"), &key.serialize_pem());
    }
}
