//! A service that answers HTTP requests on connections that others accept. Changes are applied at once, or by
//! [`Changes::apply`] if they are stored first.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use tokio::sync::{mpsc, oneshot};

use super::body::Body;
use super::changes::{Changes, PendingChange, failed};
use super::{browsers, now};
use crate::error::{Code, KeyError};
use crate::member::Member;
use crate::reply::Reply;
use crate::request::{Call, MAX_FORM_BYTES, Request, Write};
use crate::service::{Entry, Outcome, Service};
use crate::store::WatcherId;

/// Events that a slow client may have waiting before its watch ends, as in etcd.
const MAX_PENDING_EVENTS: usize = 100;

/// Time between two searches for expired keys, as in etcd.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct State {
    pub service: Service,
    watchers: HashMap<WatcherId, mpsc::Sender<Bytes>>,
}

impl State {
    /// Sends the notices to watchers.
    pub fn notify(&mut self) {
        for notice in self.service.take_notices() {
            let Some(watcher) = self.watchers.get(&notice.watcher) else { continue };
            let behind = watcher.try_send(notice.body).is_err();
            if notice.last || behind {
                self.watchers.remove(&notice.watcher);
                self.service.unwatch(notice.watcher);
            }
        }
    }
}

/// Conditions for clients.
#[derive(Debug, Clone)]
pub struct ClientLimits {
    /// Value of the field `Authorization` that every request must have; `None`: anybody may send requests.
    pub authorization: Option<String>,
    /// Greatest size of a body in bytes.
    pub max_body_bytes: usize,
    /// Whether the server only listens on loopback, where no client needs a domain name.
    pub is_loopback: bool,
}

impl Default for ClientLimits {
    fn default() -> Self {
        ClientLimits { authorization: None, max_body_bytes: MAX_FORM_BYTES, is_loopback: false }
    }
}

/// A service with its conditions. See the module.
pub struct Site {
    member: Member,
    limits: ClientLimits,
    state: Mutex<State>,
    /// Takes changes to be stored; `None`: nothing is stored.
    log: Option<Mutex<Option<mpsc::UnboundedSender<PendingChange>>>>,
}

impl Site {
    fn with(
        service: Service,
        limits: ClientLimits,
        log: Option<Mutex<Option<mpsc::UnboundedSender<PendingChange>>>>,
    ) -> Arc<Site> {
        let member = service.member().clone();
        let state = Mutex::new(State { service, watchers: HashMap::new() });
        Arc::new(Site { member, limits, state, log })
    }

    /// Makes a site that stores nothing.
    pub fn new(service: Service, limits: ClientLimits) -> Arc<Site> {
        Site::with(service, limits, None)
    }

    /// Makes a site whose changes are stored by the holder of [`Changes`].
    pub fn logged(service: Service, limits: ClientLimits) -> (Arc<Site>, Changes) {
        let (sender, received) = mpsc::unbounded_channel();
        let site = Site::with(service, limits, Some(Mutex::new(Some(sender))));
        (site.clone(), Changes::new(received, site))
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics while it holds the state")
    }

    /// Calls a function with the service.
    pub fn with_service<T>(&self, call: impl FnOnce(&Service) -> T) -> T {
        call(&self.state().service)
    }

    /// Takes no more changes. [`Changes`] still returns the earlier ones.
    pub fn finish(&self) {
        if let Some(log) = &self.log {
            log.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
    }

    pub(super) fn unwatch(&self, id: WatcherId) {
        let mut state = self.state();
        state.watchers.remove(&id);
        state.service.unwatch(id);
    }

    /// Applies a change once it is stored.
    async fn change(&self, entry: Entry, brief: bool) -> Reply {
        let Some(log) = &self.log else {
            let mut state = self.state();
            if let Some(refused) = state.service.refusal(&entry.write, 0) {
                return refused;
            }
            let reply = state.service.apply(entry, brief);
            state.notify();
            return reply;
        };
        let (answer, answered) = oneshot::channel();
        if let Some(log) = &*log.lock().unwrap_or_else(PoisonError::into_inner) {
            // If the other side is gone, so is the answer.
            let _ = log.send(PendingChange { entry, brief, answer });
        }
        answered.await.unwrap_or_else(|_| failed("etcdserver: server stopped"))
    }

    /// Serves one connection to its end.
    pub async fn serve<C>(self: Arc<Self>, connection: C)
    where
        C: hyper::rt::Read + hyper::rt::Write + Unpin + 'static,
    {
        let answer = service_fn(|request| {
            let site = self.clone();
            async move { Ok::<_, Infallible>(site.answer(request).await) }
        });
        // An error concerns only this connection.
        let _ = hyper::server::conn::http1::Builder::new()
            .title_case_headers(true)
            .serve_connection(connection, answer)
            .await;
    }

    async fn answer(self: &Arc<Self>, request: hyper::Request<Incoming>) -> Response<Body> {
        let (parts, incoming) = request.into_parts();
        let sent = collect(incoming, self.limits.max_body_bytes).await;
        if let Some(why) =
            browsers::refusal(&parts.headers, self.limits.is_loopback, &self.member.client_urls)
        {
            return self.respond(Reply::message(403, why), None);
        }
        if let Some(wanted) = &self.limits.authorization {
            let given = parts.headers.get(AUTHORIZATION).map_or(&[][..], HeaderValue::as_bytes);
            if !same(given, wanted.as_bytes()) {
                return self.respond(Reply::message(401, "Insufficient credentials"), None);
            }
        }
        if sent.len() > self.limits.max_body_bytes {
            let error = KeyError::request(Code::InvalidForm, "http: POST too large");
            return self.respond(error.into(), None);
        }
        let now = now();
        let target = parts.uri.path_and_query().map_or("/", |target| target.as_str());
        let call = Call::read(
            &Request {
                method: parts.method.as_str(),
                target: target.as_bytes(),
                content_type: parts.headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes),
                body: &sent,
            },
            now,
        );
        let (reply, body) = match call {
            Call::Write { write, brief } => (self.change(Entry { now, write }, brief).await, None),
            call => self.ask(call, now).await,
        };
        self.respond(reply, body)
    }

    /// Answers a request that does not change the tree.
    async fn ask(self: &Arc<Self>, call: Call, now: i64) -> (Reply, Option<Body>) {
        let (entry, brief) = {
            let mut state = self.state();
            match state.service.call(call, now) {
                Outcome::Reply(reply) => return (reply, None),
                Outcome::Watch { head, watcher, stream, first } => {
                    let receiver = match first {
                        Some(first) => Body::past(first, stream),
                        None => {
                            let (sender, receiver) =
                                mpsc::channel(if stream { MAX_PENDING_EVENTS } else { 1 });
                            state.watchers.insert(watcher, sender);
                            Body::watch(watcher, receiver, self.clone())
                        }
                    };
                    return (head, Some(receiver));
                }
                Outcome::Write { entry, brief } => (entry, brief),
            }
        };
        (self.change(entry, brief).await, None)
    }

    fn respond(&self, mut reply: Reply, body: Option<Body>) -> Response<Body> {
        let body = body.unwrap_or_else(|| Body::whole(std::mem::take(&mut reply.body)));
        let mut response = Response::new(body);
        *response.status_mut() = StatusCode::from_u16(reply.status).expect("our statuses are HTTP's");
        let headers = response.headers_mut();
        reply.fields(&self.member, |name, value| {
            let name = HeaderName::from_bytes(name.as_bytes()).expect("our names are HTTP's");
            // A location may have any bytes of a path; they are escaped.
            if let Ok(value) = HeaderValue::from_str(value) {
                headers.append(name, value);
            }
        });
        response
    }

    /// Removes expired keys, without end.
    pub async fn sweep(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(EXPIRY_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let now = now();
            let due = self.state().service.next_expiry().is_some_and(|end| end <= now);
            if due {
                self.change(Entry { now, write: Write::Expire }, true).await;
            }
        }
    }
}

/// Compares secrets in a time that does not depend on where they differ.
fn same(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.iter().zip(other).fold(0, |all, (a, b)| all | (a ^ b)) == 0
}

/// Reads a body. Bytes beyond the limit are read and dropped.
async fn collect(mut incoming: Incoming, most: usize) -> Bytes {
    let mut whole = Vec::new();
    while !incoming.is_end_stream() {
        let frame =
            std::future::poll_fn(|context| std::pin::Pin::new(&mut incoming).poll_frame(context)).await;
        let Some(Ok(frame)) = frame else { break };
        if let Some(data) = frame.data_ref().filter(|_| whole.len() <= most) {
            whole.extend_from_slice(data);
        }
    }
    whole.into()
}
