//! `splay.layer_calls_core`: the calls of layers. They are urpc calls whose requests and replies can be [transfers](transfer).
//!
//! A transfer can take much longer than a round trip, so the call's timeout starts again whenever it makes progress. A patient
//! call also counts it as progress when the server answers a retransmission by saying that the handler is still working.
//!
//! At 10% loss, urpc's three or four copies all fail in one of a few hundred calls, and a ring then takes live nodes for dead. More
//! copies would worsen congestion, so a patient call sends two more, and any call seven while its node has evidence of loss: a lost
//! part, or a request whose first copy never came.

use std::cell::OnceCell;
use std::fmt::NumBuffer;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use splay_drivers::driver::Nanos;
use splay_model::message_kind;

use super::call::{Outgoing, make_for};
use super::caller::add_proof;
use super::link;
use super::reply::Style;
use super::urpc::Urpc;
use crate::native;
use crate::natives::function_table;
use crate::natives::transfer::{self, Order, Route};
use crate::vm::reporting::kinds::Kind;
use crate::vm::{Ctx, NativeModule};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.layer_calls_core",
    open: |_, stack| {
        function_table(
            stack,
            &[(c"acall", acall), (c"call", call), (c"ping", ping), (c"patient_acall", patient_acall)],
        );
    },
};

/// How long evidence of loss counts.
pub(super) const LOSS_MEMORY: Duration = Duration::from_secs(60);

/// How long a handler may keep a patient call waiting.
const LONGEST_WORK: Duration = Duration::from_secs(40);

/// The caller's state of such a call.
#[derive(Default)]
pub struct LayerCall {
    /// For a request that is a transfer: when the server had all of it.
    confirmed_at: Option<Rc<OnceCell<Nanos>>>,
    /// For a patient call: when it stops waiting for a handler.
    patient_until: Option<Duration>,
}

impl LayerCall {
    pub(super) fn is_patient(&self) -> bool {
        self.patient_until.is_some()
    }

    /// The `type` of a retransmission.
    fn repeated_type(&self) -> &'static [u8; 4] {
        if self.is_patient() { b"wait" } else { b"redo" }
    }

    fn confirmed_at(&self) -> Option<Duration> {
        self.confirmed_at.as_ref()?.get().copied().map(Duration::from_nanos)
    }
}

native! {
    fn acall(cx, stack) { make_for(cx.extension::<Urpc>(), cx, stack, Style::Acall, Some(LayerCall::default())) }
    fn call(cx, stack) { make_for(cx.extension::<Urpc>(), cx, stack, Style::Call, Some(LayerCall::default())) }
    fn ping(cx, stack) { make_for(cx.extension::<Urpc>(), cx, stack, Style::Ping, Some(LayerCall::default())) }

    /// Like `acall`, with a third result, true, if the call has waited for its handler or for a transfer.
    fn patient_acall(cx, stack) {
        let call = LayerCall { confirmed_at: None, patient_until: Some(cx.now() + LONGEST_WORK) };
        make_for(cx.extension::<Urpc>(), cx, stack, Style::Acall, Some(call))
    }
}

/// Sends a request or a reply, for the first time or again. `call` is that of a request.
#[inline]
pub(super) fn send(
    cx: &Ctx,
    route: Route,
    to: SocketAddr,
    bytes: &[u8],
    digest: impl FnOnce() -> u64,
    call: Option<&mut LayerCall>,
) {
    let (socket, kind) = route;
    if !transfer::is_needed(bytes.len()) {
        return link::send_to(cx, socket, kind, bytes, to);
    }
    link::charge_send(cx, kind, bytes.len());
    let digest = digest();
    if !transfer::probe(cx, to, digest) {
        let layer = message_kind::layer_of_call(bytes).filter(|layer| message_kind::is_layer(layer));
        let label = String::from_utf8_lossy(layer.unwrap_or_default()).into();
        let confirmed_at = call.map(|call| call.confirmed_at.get_or_insert_default().clone());
        transfer::start(cx, Order { to, route, label, digest, payload: bytes.into(), confirmed_at });
    }
}

/// Only the key and the timeout follow the type, and both consist of digits.
fn mark_as_repeated(request: &mut [u8], repeated_type: &[u8; 4]) {
    let key = request.windows(5).rposition(|bytes| bytes == b"3:key").unwrap_or(0);
    if request[..key].ends_with(b"long") {
        request[key - 4..key].copy_from_slice(repeated_type);
    }
}

impl Urpc {
    /// Sends any request, for the first time or again.
    #[inline]
    pub(super) fn send_request(&self, cx: &Ctx, route: Route, to: SocketAddr, outgoing: &mut Outgoing) {
        let ((socket, kind), number) = (route, outgoing.number);
        let Some(call) = &mut outgoing.of_layer else {
            return link::send_to(cx, socket, kind, &outgoing.message, to);
        };
        let digest = || self.digest_of_key(number);
        let has_arrived = kind == Kind::URPC_RETRANSMISSION
            && (transfer::arriving(cx, digest()).is_some() || self.working_at(number).is_some());
        if call.confirmed_at().is_none() && !has_arrived {
            if kind == Kind::URPC_RETRANSMISSION {
                mark_as_repeated(&mut outgoing.message, call.repeated_type());
            }
            send(cx, route, to, &outgoing.message, digest, Some(call));
        } else {
            // The server has the request, so the key is enough to ask for a lost reply.
            let mut reminder = [&b"d4:type4:"[..], call.repeated_type(), b"3:key"].concat();
            self.key(number, &mut reminder);
            reminder.push(b'e');
            add_proof(cx, to, &mut reminder);
            link::send_to(cx, socket, kind, &reminder, to);
        }
    }

    /// When a large request, the handler of a patient call, or a large reply last made progress.
    pub(super) fn last_progress(&self, cx: &Ctx, outgoing: &Outgoing) -> Option<Duration> {
        let (call, to) = (outgoing.of_layer.as_ref()?, outgoing.to?);
        let digest = self.digest_of_key(outgoing.number);
        let request = call.confirmed_at().or_else(|| transfer::leaving(cx, to, digest));
        let handler = self.working_at(outgoing.number).min(call.patient_until);
        request.max(handler).max(transfer::arriving(cx, digest))
    }

    #[inline]
    pub(super) fn cancel_transfer(&self, cx: &Ctx, outgoing: &Outgoing) {
        if let (Some(LayerCall { confirmed_at: Some(_), .. }), Some(to)) = (&outgoing.of_layer, outgoing.to) {
            transfer::cancel(cx, to, self.digest_of_key(outgoing.number));
        }
    }

    fn digest_of_key(&self, number: u64) -> u64 {
        transfer::digest(&[self.prefix(), number.format_into(&mut NumBuffer::new()).as_bytes()].concat())
    }
}
