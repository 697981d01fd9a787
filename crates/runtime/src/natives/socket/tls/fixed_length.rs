//! Private keys whose signatures always have the same length. The length of an ECDSA signature depends on its random
//! number, and a simulation must send the same number of bytes in every run.

use std::sync::Arc;

use rustls::crypto::{KeyProvider, ring};
use rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

#[derive(Debug)]
pub(super) struct FixedLengthKeys;

#[derive(Debug)]
struct FixedLengthKey(Arc<dyn SigningKey>);

#[derive(Debug)]
struct FixedLengthSigner(Box<dyn Signer>);

impl KeyProvider for FixedLengthKeys {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        Ok(Arc::new(FixedLengthKey(ring::sign::any_supported_type(&key)?)))
    }
}

impl SigningKey for FixedLengthKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        Some(Box::new(FixedLengthSigner(self.0.choose_scheme(offered)?)))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        self.0.public_key()
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.0.algorithm()
    }
}

impl Signer for FixedLengthSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        // Half of all signatures have this length: DER pads exactly one of their two integers.
        let length = match self.scheme() {
            SignatureScheme::ECDSA_NISTP256_SHA256 => 71,
            SignatureScheme::ECDSA_NISTP384_SHA384 => 103,
            _ => return self.0.sign(message),
        };
        loop {
            let signature = self.0.sign(message)?;
            if signature.len() == length {
                return Ok(signature);
            }
        }
    }

    fn scheme(&self) -> SignatureScheme {
        self.0.scheme()
    }
}
