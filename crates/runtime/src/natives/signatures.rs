//! `splay.signatures_core`: signatures with keys that follow from the job's seed and the node's position.

use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use sha2::{Digest, Sha256, Sha512};
use splay_scheduler::processor::Cost;

use super::function_table;
use crate::codec::message::encode_canonical;
use crate::native;
use crate::natives::job::position_of;
use crate::vm::{Ctx, NativeModule, Return, Stack};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.signatures_core",
    open: |_, stack| {
        function_table(
            stack,
            &[(c"sign", sign), (c"verify", verify), (c"has_job", has_job), (c"charge", charge)],
        )
    },
};

/// Key pairs by position. Deriving one takes as long as signing.
#[derive(Default)]
struct KeyPairs(std::cell::RefCell<rustc_hash::FxHashMap<u32, Ed25519KeyPair>>);

fn private_key(cx: &Ctx, position: u32) -> [u8; 32] {
    let seed = cx.job.as_ref().map_or(0, |job| job.lists.seed().number);
    let key = Sha256::new_with_prefix("splay.signatures").chain_update(seed.to_be_bytes());
    key.chain_update(position.to_be_bytes()).finalize().into()
}

fn with_key_pair<T>(cx: &Ctx, position: u32, apply: impl FnOnce(&Ed25519KeyPair) -> T) -> T {
    let derive = || Ed25519KeyPair::from_seed_unchecked(&private_key(cx, position)).expect("it has 32 bytes");
    apply(cx.extension::<KeyPairs>().0.borrow_mut().entry(position).or_insert_with(derive))
}

/// The signature of a simulation: a keyed hash of the size of an Ed25519 signature.
fn stand_in(cx: &Ctx, position: u32, message: &[u8]) -> [u8; 64] {
    Sha512::new_with_prefix(private_key(cx, position)).chain_update(message).finalize().into()
}

/// The position that Lua has taken from a `job` table of the program's own, as `generate_job` makes it.
fn stated_position(stack: Stack, index: i32) -> Option<u32> {
    stack.number(index).map(|number| number as u32)
}

fn encoded(stack: Stack, index: i32) -> Result<Vec<u8>, String> {
    let mut message = Vec::new();
    encode_canonical(stack, index, &mut message)
        .map_err(|error| format!("the value has no signature: {error}"))?;
    Ok(message)
}

native! {
    /// `sign(value, position) -> signature`. The position counts only if no engine has given the instance one.
    fn sign(cx, stack) {
        let message = encoded(stack, 1)?;
        let position = cx.job.as_ref().map(|job| job.position).or_else(|| stated_position(stack, 2));
        let position = position.ok_or("signatures need a job: start the program with `splay run` or `splay sim`")?;
        if cx.driver().is_virtual() {
            stack.push_bytes(&stand_in(cx, position, &message));
        } else {
            stack.push_bytes(with_key_pair(cx, position, |pair| pair.sign(&message)).as_ref());
        }
        Ok(Return::Values(1))
    }

    /// `verify(node, value, signature) -> boolean`
    fn verify(cx, stack) {
        let message = encoded(stack, 2)?;
        let signer = if cx.job.is_some() { position_of(cx, stack) } else { stated_position(stack, 1) };
        let signature = stack.bytes(3).unwrap_or_default();
        let is_valid = signer.is_some_and(|position| {
            if cx.driver().is_virtual() {
                return stand_in(cx, position, &message) == *signature;
            }
            let key = with_key_pair(cx, position, |pair| *pair.public_key());
            UnparsedPublicKey::new(&ED25519, key).verify(&message, &signature).is_ok()
        });
        stack.push_bool(is_valid);
        Ok(Return::Values(1))
    }

    /// `has_job() -> boolean`: whether an engine has given the instance its position.
    fn has_job(cx, stack) {
        stack.push_bool(cx.job.is_some());
        Ok(Return::Values(1))
    }

    /// `charge(seconds)`: the modelled work of a signature.
    fn charge(cx, stack) {
        cx.charge_thread(Cost::Signature, super::cpu::work_at(stack, 1)?);
        Ok(Return::Values(0))
    }
}
