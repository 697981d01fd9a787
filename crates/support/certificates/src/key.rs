//! Private keys in PEM form.

use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::{self, PemObject as _};

/// Reason why a text gives no private key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error("the private key is encrypted; write it without a password: openssl pkey -in KEY -out PLAIN-KEY")]
    Encrypted,
    #[error("no private key in PEM form")]
    Missing,
    #[error("the private key cannot be read: {0}")]
    Damaged(pem::Error),
}

/// Reads the first private key of a text.
pub fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, KeyError> {
    let has = |mark: &str| text.windows(mark.len()).any(|part| part == mark.as_bytes());
    // PKCS #8, and the older form of OpenSSL.
    if has("-----BEGIN ENCRYPTED PRIVATE KEY-----") || has("Proc-Type: 4,ENCRYPTED") {
        return Err(KeyError::Encrypted);
    }
    PrivateKeyDer::from_pem_slice(text).map_err(|error| match error {
        pem::Error::NoItemsFound => KeyError::Missing,
        error => KeyError::Damaged(error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_named() {
        let plain = rcgen::KeyPair::generate().unwrap().serialize_pem();
        private_key(plain.as_bytes()).unwrap();
        let encrypted = plain.replace("PRIVATE", "ENCRYPTED PRIVATE");
        let older =
            plain.replacen("-----\n", "-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,25\n\n", 1);
        for text in [encrypted, older] {
            assert!(matches!(private_key(text.as_bytes()), Err(KeyError::Encrypted)), "{text}");
        }
        assert!(matches!(private_key(b"-----BEGIN"), Err(KeyError::Missing)));
        let damaged = plain.replacen("-----\n", "-----\n?", 1);
        assert!(matches!(private_key(damaged.as_bytes()), Err(KeyError::Damaged(_))));
    }
}
