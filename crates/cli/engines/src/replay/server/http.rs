//! The HTTP side of the replay server. It has only six routes, so it uses hyper directly: a web framework would add thirty
//! packages to the first build.
//!
//! Requests can run Lua code. So the server listens only on loopback, its address contains a secret, and it rejects requests
//! from other web pages. It exits when its last page is closed.

use std::convert::Infallible;
use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use http_body_util::{BodyExt, Either, Full, Limited};
use hyper::body::{Body, Bytes, Frame, Incoming};
use hyper::header::{CONTENT_TYPE, HOST, ORIGIN};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::DeserializeOwned;
use splay_common::failure::print_status;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Interval, interval};

use super::{Refused, Site, ask, branch, messages, page, refuse, watch};

/// The server ends when no page has been open for this time: a page that is loaded again is away for a moment.
const CLOSING_TIME: Duration = Duration::from_secs(4);

/// Interval of the signs of life to a page, which show the server that it is gone.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// Requests contain only what a user has typed.
const MAX_REQUEST_BYTES: usize = 2 << 20;

const TEXT: &str = "text/plain; charset=utf-8";

type Reply = Response<Either<Full<Bytes>, OpenPage>>;

struct Server {
    site: Site,
    /// The secret with which every path begins, between slashes.
    prefix: String,
    /// The values of the `Host` header that lead here.
    hosts: [String; 2],
    open_pages: AtomicUsize,
}

pub(super) async fn serve(site: Site) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let port = listener.local_addr()?.port();
    let prefix = format!("/{}/", hex::encode(rand::random::<[u8; 16]>()));
    print_status(&format!(
        "http://127.0.0.1:{port}{prefix} shows the run, until the page is closed or Ctrl-C"
    ));
    let hosts = [format!("127.0.0.1:{port}"), format!("localhost:{port}")];
    let server = Arc::new(Server { site, prefix, hosts, open_pages: AtomicUsize::new(0) });
    let accept = async {
        loop {
            tokio::spawn(serve_connection(server.clone(), listener.accept().await?.0));
        }
    };
    tokio::select! {
        failed = accept => failed,
        _ = tokio::signal::ctrl_c() => Ok(()),
        () = all_closed(&server) => Ok(()),
    }
}

/// Waits until pages were open and all of them have been closed.
async fn all_closed(server: &Server) {
    let mut closed_for = None::<Duration>;
    loop {
        tokio::time::sleep(HEARTBEAT / 2).await;
        closed_for = match (server.open_pages.load(Ordering::Relaxed), closed_for) {
            (0, None) => None,
            (0, Some(time)) if time >= CLOSING_TIME => return,
            (0, Some(time)) => Some(time + HEARTBEAT / 2),
            _ => Some(Duration::ZERO),
        };
    }
}

async fn serve_connection(server: Arc<Server>, stream: TcpStream) {
    let service = service_fn(|request| async {
        let answer = route(&server, request).await;
        Ok::<_, Infallible>(answer.unwrap_or_else(|reason| reply(StatusCode::BAD_REQUEST, TEXT, reason)))
    });
    // Closing a page breaks its connection, which is no error.
    let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

async fn route(server: &Arc<Server>, request: Request<Incoming>) -> Result<Reply, Refused> {
    let (head, body) = request.into_parts();
    if !is_from_own_page(server, &head.headers) {
        return Ok(reply(StatusCode::FORBIDDEN, TEXT, String::new()));
    }
    let site = &server.site;
    Ok(match (head.method.as_str(), head.uri.path().strip_prefix(&server.prefix)) {
        ("GET" | "HEAD", Some("")) => {
            let query = head.uri.query().unwrap_or_default();
            let shown = query.split('&').find_map(|field| field.strip_prefix("branch="));
            let shown = shown.map(str::parse).transpose().map_err(|_| refuse("`branch` must be a number"))?;
            reply(StatusCode::OK, "text/html; charset=utf-8", page(site, shown))
        }
        ("GET", Some("live")) => Response::new(Either::Right(OpenPage::new(server.clone()))),
        ("POST", Some("ask")) => json_reply(ask(site, read_json(body).await?).await?),
        ("POST", Some("watch")) => json_reply(watch(site, read_json(body).await?).await?),
        ("POST", Some("messages")) => {
            reply(StatusCode::OK, "application/json", messages(site, read_json(body).await?).await?)
        }
        ("POST", Some("branch")) => json_reply(branch(site, read_json(body).await?).await?),
        _ => reply(StatusCode::NOT_FOUND, TEXT, String::new()),
    })
}

/// False if another page has sent the request, or if it has reached this address under a foreign name.
fn is_from_own_page(server: &Server, headers: &HeaderMap) -> bool {
    let is_own = |host: &[u8]| server.hosts.iter().any(|own| own.as_bytes() == host);
    headers.get(HOST).is_some_and(|host| is_own(host.as_bytes()))
        && headers
            .get(ORIGIN)
            .is_none_or(|origin| origin.as_bytes().strip_prefix(b"http://").is_some_and(is_own))
}

async fn read_json<T: DeserializeOwned>(body: Incoming) -> Result<T, Refused> {
    let collected = Limited::new(body, MAX_REQUEST_BYTES).collect().await.map_err(refuse)?;
    serde_json::from_slice(&collected.to_bytes()).map_err(refuse)
}

fn json_reply(value: impl Serialize) -> Reply {
    reply(StatusCode::OK, "application/json", serde_json::to_string(&value).expect("answers are plain data"))
}

fn reply(status: StatusCode, content_type: &str, text: String) -> Reply {
    let head = Response::builder().status(status).header(CONTENT_TYPE, content_type);
    head.body(Either::Left(text.into())).expect("the content types are valid headers")
}

/// An endless response, with one byte per heartbeat. hyper drops it when the page is closed.
struct OpenPage {
    server: Arc<Server>,
    heartbeats: Interval,
}

impl OpenPage {
    fn new(server: Arc<Server>) -> OpenPage {
        server.open_pages.fetch_add(1, Ordering::Relaxed);
        OpenPage { server, heartbeats: interval(HEARTBEAT) }
    }
}

impl Drop for OpenPage {
    fn drop(&mut self) {
        self.server.open_pages.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Body for OpenPage {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.heartbeats.poll_tick(context).map(|_| Some(Ok(Frame::data(Bytes::from_static(b".")))))
    }
}
