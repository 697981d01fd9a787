//! Remote calls and messages as both their ends tell them to a host that traces calls; for others nothing is done.

use std::hash::Hasher;
use std::net::{IpAddr, SocketAddr};

use rustc_hash::FxHasher;
use splay_model::message_kind;

use crate::codec::benc::Items;
use crate::host::CallStep;
use crate::vm::{Ctx, ThreadEnd, ThreadOutcome};

/// Number of a traced call at one end.
pub type Span = Option<u64>;

/// Returns the name of the called function, and a hash that is the same at both ends.
fn identify(call: &[u8]) -> (String, u64) {
    let name = Items::new(call).ok().and_then(|mut items| {
        let first = items.next_item().ok()??;
        Some(String::from_utf8_lossy(first.as_bytes()?).into_owned())
    });
    let name = name.or_else(|| message_kind::of(call).map(str::to_owned));
    let mut hasher = FxHasher::default();
    hasher.write(call);
    (name.unwrap_or_else(|| "ping".to_owned()), hasher.finish())
}

#[inline]
fn begin(cx: &Ctx) -> Span {
    let traces = &cx.totals.traced_calls;
    let number = traces.get()?;
    traces.set(Some(number + 1));
    Some(number)
}

/// The instance makes a call, whose encoded form `call` gives.
pub fn made(cx: &Ctx, to: Option<SocketAddr>, call: impl FnOnce() -> Vec<u8>) -> Span {
    let number = begin(cx)?;
    let (name, key) = identify(&call());
    cx.report_call(number, CallStep::Made { to, name, key });
    Some(number)
}

/// The call is over for its caller.
pub fn over(cx: &Ctx, span: Span, error: Option<String>) {
    if let Some(number) = span {
        cx.report_call(number, CallStep::Over { error });
    }
}

/// The instance begins to serve a call.
pub fn taken(cx: &Ctx, from: impl FnOnce() -> Option<IpAddr>, call: &[u8]) -> Span {
    let number = begin(cx)?;
    let (name, key) = identify(call);
    cx.report_call(number, CallStep::Taken { from: from(), name, key });
    Some(number)
}

/// It has served the call.
pub fn served(cx: &Ctx, span: Span, error: Option<&str>) {
    if let Some(number) = span {
        cx.report_call(number, CallStep::Served { error: error.map(str::to_owned) });
    }
}

/// The instance has sent a message of `splay.messages`. It appears as a call that takes no time.
#[inline]
pub fn message_sent(cx: &Ctx, to: SocketAddr, parts: &[&[u8]]) {
    over(cx, made(cx, Some(to), || parts.concat()), None);
}

/// It has received one.
#[inline]
pub fn message_received(cx: &Ctx, from: SocketAddr, message: &[u8]) {
    served(cx, taken(cx, || Some(from.ip()), message), None);
}

/// Also reports the end of the serving thread.
pub fn with_end(end: Box<dyn ThreadEnd>, span: Span) -> Box<dyn ThreadEnd> {
    if span.is_some() { Box::new(Traced { end, span }) } else { end }
}

struct Traced {
    end: Box<dyn ThreadEnd>,
    span: Span,
}

impl ThreadEnd for Traced {
    fn ended(self: Box<Self>, cx: &Ctx, outcome: ThreadOutcome<'_>) {
        let error = match &outcome {
            ThreadOutcome::Error(message) => Some(*message),
            ThreadOutcome::Killed => Some("killed"),
            ThreadOutcome::Returned(..) => None,
        };
        served(cx, self.span, error);
        self.end.ended(cx, outcome);
    }
}
