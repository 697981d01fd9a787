//! Entry point of all requests. The leading controller answers them itself. A standby controller
//! forwards them to the leader, including sessions of splayds and streams.

mod unread_body;

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::http::header::{CONNECTION, HOST, HeaderName, RETRY_AFTER, UPGRADE};
use axum::http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use axum::response::IntoResponse as _;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use rustls::pki_types::ServerName;
use splay_protocol::api::ErrorCode;
use splay_protocol::join::controller_address;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::api::ApiError;
use crate::connections::Connection;
use crate::peer::{PeerAddress, SeenCertificate};
use crate::secrets::constant_time_eq;
use crate::store::{Leader, Store};
use crate::tls::ServerCertificate;

/// Header with the leader's secret. It proves that another controller forwarded the request.
const FORWARDED_SECRET: HeaderName = HeaderName::from_static("x-splay-passed-on");
/// Header with the client's address.
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-splay-for");
/// Header with the fingerprint of the certificate that the client has seen.
const SEEN_CERTIFICATE: HeaderName = HeaderName::from_static("x-splay-shown");
/// Header of an answer to another controller, with the user for whom the connection counts.
const CONNECTION_USER: HeaderName = HeaderName::from_static("x-splay-user");

/// Timeout for a connection to the leader.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for the first byte of an answer. The placement of a large job can take long.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout for the leader's address from the database. A standby controller then answers that no
/// controller leads.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The database is asked for the leader at most once in this time.
const LEADER_CACHE_TIME: Duration = Duration::from_millis(500);

/// State of a leading controller.
struct LeaderService {
    router: Router,
    /// Longest time for a request with its body.
    limit: Duration,
    secret: String,
}

/// Shared by all connections.
pub struct LeaderProxy {
    store: Store,
    certificate: Arc<ServerCertificate>,
    leader_service: RwLock<Option<Arc<LeaderService>>>,
    leader: Mutex<Option<(Instant, Leader)>>,
}

impl LeaderProxy {
    /// Creates the proxy of a standby controller.
    pub fn new(store: Store, certificate: Arc<ServerCertificate>) -> LeaderProxy {
        LeaderProxy { store, certificate, leader_service: RwLock::default(), leader: Mutex::default() }
    }

    /// Makes this controller the leader.
    ///
    /// The router answers requests that take longer than `limit` with an error. The proxy then does
    /// not wait for the rest of their bodies.
    pub fn start_leading(&self, router: Router, limit: Duration, secret: String) {
        let leading = Arc::new(LeaderService { router, limit, secret });
        *self.leader_service.write().unwrap_or_else(PoisonError::into_inner) = Some(leading);
    }

    /// Answers a request, or forwards it to the leader.
    pub async fn serve(
        &self,
        request: Request<Incoming>,
        peer: PeerAddress,
        connection: Arc<Connection>,
    ) -> Response<Body> {
        let started = Instant::now();
        let mut request = request.map(Body::new);
        let forwarded = take_forwarded_headers(request.headers_mut());
        let leading = self.leader_service.read().unwrap_or_else(PoisonError::into_inner).clone();
        let Some(leading) = leading else {
            return match forwarded.secret {
                // The sender takes this controller for the leader, which it may become soon.
                // Forwarding could loop.
                Some(_) => unavailable("no controller leads at the moment"),
                None => {
                    self.forward(request, peer, &connection).await.unwrap_or_else(|why| unavailable(&why))
                }
            };
        };
        let trusted = forwarded
            .secret
            .is_some_and(|secret| constant_time_eq(secret.as_bytes(), leading.secret.as_bytes()));
        let peer = forwarded.from.filter(|_| trusted).map_or(peer, PeerAddress);
        if trusted {
            connection.count_for_address(peer.0);
        }
        request.extensions_mut().insert(peer);
        request.extensions_mut().insert(connection.clone());
        if let Some(seen) = forwarded.seen.filter(|_| trusted) {
            request.extensions_mut().insert(SeenCertificate(seen));
        }
        let (request, unread) = unread_body::split_request(request);
        let service = TowerToHyperService::new(leading.router.clone());
        let mut response = match hyper::service::Service::call(&service, request).await {
            Ok(response) => response,
            Err(never) => match never {},
        };
        if let Some(Ok(user)) = connection.user().filter(|_| trusted).map(HeaderValue::try_from) {
            response.headers_mut().insert(CONNECTION_USER, user);
        }
        unread.discard(leading.limit.saturating_sub(started.elapsed())).await;
        response
    }

    /// Looks up the leader in the database.
    async fn leader(&self) -> Result<Leader, String> {
        let cached = self.leader.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some((_, leader)) = cached.filter(|(since, _)| since.elapsed() < LEADER_CACHE_TIME) {
            return Ok(leader);
        }
        let found = tokio::time::timeout(DATABASE_TIMEOUT, self.store.leader()).await;
        let found = found.map_err(|_| "the controller's database does not answer".to_owned())?;
        let found = found.map_err(|error| {
            tracing::error!("{error}");
            "the controller's database fails; its log has more".to_owned()
        })?;
        let leader = found.ok_or("no controller has led yet")?;
        *self.leader.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), leader.clone()));
        Ok(leader)
    }

    async fn forward(
        &self,
        mut request: Request<Body>,
        peer: PeerAddress,
        connection: &Connection,
    ) -> Result<Response<Body>, String> {
        let leader = self.leader().await?;
        let failed = |what: String| {
            tracing::warn!(leader = leader.url, "a request cannot be forwarded: {what}");
            "the leading controller does not answer: another takes over in a moment".to_owned()
        };
        let connecting = tokio::time::timeout(CONNECT_TIMEOUT, connect(&leader)).await;
        let mut sender = connecting.unwrap_or(Err("no connection in time".to_owned())).map_err(failed)?;
        let upgraded = request.headers().contains_key(UPGRADE).then(|| hyper::upgrade::on(&mut request));
        let (parts, body) = request.into_parts();
        let target = parts.uri.path_and_query().map_or("/", |target| target.as_str());
        let mut forwarded_request = Request::builder().method(parts.method).uri(target);
        if let Some(headers) = forwarded_request.headers_mut() {
            *headers = parts.headers;
            if upgraded.is_none() {
                headers.remove(CONNECTION);
            }
            headers.entry(HOST).or_insert(HeaderValue::from_static("controller"));
            for (name, value) in [
                (FORWARDED_SECRET, leader.secret.clone()),
                (FORWARDED_FOR, peer.0.to_string()),
                (SEEN_CERTIFICATE, hex::encode(self.certificate.current().fingerprint)),
            ] {
                headers
                    .insert(name, HeaderValue::from_str(&value).map_err(|error| failed(error.to_string()))?);
            }
        }
        let forwarded_request = forwarded_request.body(body).map_err(|error| failed(error.to_string()))?;
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, sender.send_request(forwarded_request)).await;
        let answer = answer.map_err(|_| failed("no answer in time".to_owned()))?;
        let mut answer = answer.map_err(|error| failed(error.to_string()))?;
        if let Some(user) = answer.headers_mut().remove(CONNECTION_USER) {
            connection.count_for_user(&String::from_utf8_lossy(user.as_bytes()));
        }
        if answer.status() == StatusCode::SWITCHING_PROTOCOLS
            && let Some(near) = upgraded
        {
            let far = hyper::upgrade::on(&mut answer);
            tokio::spawn(async move {
                if let (Ok(near), Ok(far)) = tokio::join!(near, far) {
                    relay(TokioIo::new(near), TokioIo::new(far)).await;
                }
            });
        } else {
            answer.headers_mut().remove(CONNECTION);
        }
        Ok(answer.map(Body::new))
    }
}

/// Copies both ways until the leader closes. The leader bounds these connections, so a client must not be able to keep its side.
async fn relay(client: impl AsyncRead + AsyncWrite, leader: impl AsyncRead + AsyncWrite) {
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let (mut from_leader, mut to_leader) = tokio::io::split(leader);
    let requests = async {
        tokio::io::copy(&mut from_client, &mut to_leader).await?;
        to_leader.shutdown().await?;
        std::future::pending().await
    };
    let answers = async {
        tokio::io::copy(&mut from_leader, &mut to_client).await?;
        to_client.shutdown().await
    };
    let _: std::io::Result<()> = tokio::select! {
        ended = requests => ended,
        ended = answers => ended,
    };
}

async fn connect(leader: &Leader) -> Result<http1::SendRequest<Body>, String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let (host, port) = controller_address(&leader.url).ok_or("its address is not valid")?;
    let stream = TcpStream::connect((host, port)).await.map_err(|error| text(&error))?;
    let _ = stream.set_nodelay(true);
    let config = splay_certificates::client_config(&leader.fingerprint).map_err(|error| text(&error))?;
    let name = ServerName::try_from(host.to_owned()).map_err(|error| text(&error))?;
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    let stream = stream.map_err(|error| splay_certificates::explain(&error))?;
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(|error| text(&error))?;
    tokio::spawn(connection.with_upgrades());
    Ok(sender)
}

/// Headers that another controller adds to a request.
struct ForwardedHeaders {
    secret: Option<String>,
    from: Option<IpAddr>,
    seen: Option<Vec<u8>>,
}

/// Removes the headers, also if a client sent them.
fn take_forwarded_headers(headers: &mut HeaderMap) -> ForwardedHeaders {
    let mut text = |name| headers.remove(name).and_then(|value| value.to_str().ok().map(str::to_owned));
    ForwardedHeaders {
        secret: text(FORWARDED_SECRET),
        from: text(FORWARDED_FOR).and_then(|address| address.parse().ok()),
        seen: text(SEEN_CERTIFICATE).and_then(|digest| hex::decode(digest).ok()),
    }
}

fn unavailable(why: &str) -> Response<Body> {
    let mut answer = ApiError::new(ErrorCode::Unavailable, why).into_response();
    answer.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    answer
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn a_relay_ends_with_the_leader_although_the_client_keeps_its_side() {
        let ((mut client, near), (far, mut leader)) = (duplex(64), duplex(64));
        leader.write_all(b"refused").await.unwrap();
        drop(leader);
        tokio::time::timeout(Duration::from_secs(5), relay(near, far)).await.expect("the relay ends");
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert_eq!(answer, "refused");
    }
}
