//! Client of a controller's HTTP API. Requests are JSON; responses are JSON or streams.

use std::io::{BufReader, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use splay_common::failure::Failure;
use splay_model::quantity::size_and_limit_text;
use splay_protocol::api::{BASE, ErrorBody, ErrorCode, Health};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{Connector as _, TcpConnector};
use ureq::{Agent, Body, http};

use super::connector::Tls;

/// Long enough for a controller on another continent.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Placing a large job, or uploading its files, delays the response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// A controller sends a comment every few seconds on an idle stream.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Largest response that is read into memory: a list of tens of thousands of instances.
const MAX_RESPONSE_BYTES: u64 = 1 << 30;

#[derive(Debug)]
pub struct Client {
    agent: Agent,
    url: String,
    token: Option<String>,
}

/// A response that is read as it arrives.
pub type Stream = BufReader<Box<dyn Read + Send>>;

/// Smaller uploads are sent without a question about the limits.
const ALWAYS_ACCEPTED: (usize, u64) = (1000, 1 << 20);

/// False if every controller accepts an upload of this size.
pub fn may_be_too_large(files: usize, bytes: u64) -> bool {
    files > ALWAYS_ACCEPTED.0 || bytes > ALWAYS_ACCEPTED.1
}

impl Client {
    /// Connects to the controller at `url`. Its certificate must have this fingerprint, or be trusted by the
    /// system if the fingerprint is empty.
    pub fn new(url: &str, fingerprint: &str, token: Option<String>) -> Result<Client, Failure> {
        let config = splay_certificates::client_config(fingerprint)
            .map_err(|why| Failure::Controller { url: url.to_owned(), message: why.to_string() })?;
        Ok(Client::with_tls(url, Arc::new(config), token))
    }

    /// Uses other TLS settings.
    pub fn with_tls(url: &str, tls: Arc<rustls::ClientConfig>, token: Option<String>) -> Client {
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None)
            .max_redirects(0)
            .user_agent(concat!("splay/", env!("CARGO_PKG_VERSION")))
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_recv_response(Some(RESPONSE_TIMEOUT))
            .timeout_per_read(Some(READ_TIMEOUT))
            .build();
        let connector = ().chain(TcpConnector::default()).chain(Tls(tls));
        let agent = Agent::with_parts(config, connector, DefaultResolver::default());
        Client { agent, url: url.trim_end_matches('/').to_owned(), token }
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Sends `GET` and parses the response.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        let response = self.request("GET", path, &[], None)?;
        self.parse(response)
    }

    /// Sends a request with a body and parses the response.
    pub fn send<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Failure> {
        let body = serde_json::to_vec(body).expect("API bodies are JSON");
        let response = self.request(method, path, &[("content-type", "application/json")], Some(body))?;
        self.parse(response)
    }

    /// Refuses files that the controller would refuse after it has received them.
    pub fn check_upload(&self, files: usize, bytes: u64) -> Result<(), Failure> {
        if !may_be_too_large(files, bytes) {
            return Ok(());
        }
        match exceeded_limit(&self.get("/health")?, files, bytes) {
            Some(message) => Err(Failure::Refused { code: ErrorCode::TooLarge, message }),
            None => Ok(()),
        }
    }

    /// Sends a request and ignores the body of the response.
    pub fn send_empty(&self, method: &str, path: &str, body: Option<&impl Serialize>) -> Result<(), Failure> {
        let body = body.map(|body| serde_json::to_vec(body).expect("API bodies are JSON"));
        let kind: &[_] = if body.is_some() { &[("content-type", "application/json")] } else { &[] };
        self.request(method, path, kind, body).map(drop)
    }

    /// Sends `GET` and returns the response as a stream.
    pub fn stream(&self, path: &str, headers: &[(&str, &str)]) -> Result<Stream, Failure> {
        let body = self.request("GET", path, headers, None)?;
        Ok(BufReader::new(Box::new(body.into_reader())))
    }

    fn parse<T: DeserializeOwned>(&self, body: Body) -> Result<T, Failure> {
        let bytes = body
            .into_with_config()
            .limit(MAX_RESPONSE_BYTES)
            .read_to_vec()
            .map_err(|error| self.unreachable(&error))?;
        serde_json::from_slice(&bytes).map_err(|error| {
            let message = format!("sent a response that this version cannot read: {error}");
            Failure::Controller { url: self.url.clone(), message }
        })
    }

    fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<Vec<u8>>,
    ) -> Result<Body, Failure> {
        let mut request = http::Request::builder().method(method).uri(format!("{}{BASE}{path}", self.url));
        for (name, parse) in headers {
            request = request.header(*name, *parse);
        }
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let invalid_url =
            |error: http::Error| Failure::Usage(format!("`{}` is not an address: {error}", self.url));
        let response = match body {
            Some(body) => self.agent.run(request.body(body).map_err(invalid_url)?),
            None => self.agent.run(request.body(()).map_err(invalid_url)?),
        };
        let mut response = response.map_err(|error| self.unreachable(&error))?;
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        let status = response.status();
        let text = response.body_mut().read_to_string().unwrap_or_default();
        match serde_json::from_str::<ErrorBody>(&text) {
            Ok(body) => Err(Failure::Refused { code: body.error.code, message: body.error.message }),
            Err(_) => {
                let message = format!("unexpected response ({status}); is this a SPLAY controller?");
                Err(Failure::Controller { url: self.url.clone(), message })
            }
        }
    }

    fn unreachable(&self, error: &ureq::Error) -> Failure {
        Failure::Controller { url: self.url.clone(), message: explain(error) }
    }
}

/// Names the limit of a controller that an upload exceeds.
fn exceeded_limit(controller: &Health, files: usize, bytes: u64) -> Option<String> {
    let most = controller.max_upload_files;
    if files > most as usize {
        return Some(format!("too many files ({files}): this controller accepts at most {most}"));
    }
    if bytes <= controller.max_upload_bytes {
        return None;
    }
    let (bytes, most) = size_and_limit_text(bytes, controller.max_upload_bytes);
    Some(format!(
        "the upload is too large ({bytes}): this controller accepts at most {most} (max_upload_bytes)"
    ))
}

/// Whether a later attempt may succeed: the controller is unreachable or shuts down.
pub fn is_temporary(failure: &Failure) -> bool {
    match failure {
        Failure::Controller { .. } => true,
        Failure::Refused { code, .. } => matches!(code, ErrorCode::Unavailable | ErrorCode::Internal),
        _ => false,
    }
}

/// Repeats requests that change nothing until the controller answers, for as long as a restart or a takeover can take.
pub fn retry<T>(mut requests: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
    let mut first_failure = None;
    loop {
        match requests() {
            Err(failure)
                if is_temporary(&failure)
                    && first_failure.get_or_insert_with(Instant::now).elapsed() < RESTART_TIMEOUT =>
            {
                std::thread::sleep(RETRY_INTERVAL);
            }
            result => return result,
        }
    }
}

/// A transport error, with advice.
fn explain(error: &ureq::Error) -> String {
    use std::io::ErrorKind;
    match error {
        ureq::Error::Io(error) => match error.kind() {
            ErrorKind::ConnectionRefused => {
                "nothing is listening there; check the port, and that the controller is running".to_owned()
            }
            ErrorKind::ConnectionReset | ErrorKind::UnexpectedEof | ErrorKind::BrokenPipe => {
                "the connection was lost".to_owned()
            }
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => {
                format!("{error}: is this machine on the network?")
            }
            _ => splay_certificates::explain(error),
        },
        ureq::Error::HostNotFound => "unknown host; check the spelling".to_owned(),
        ureq::Error::Timeout(_) => "timed out; check that the host is reachable".to_owned(),
        error => error.to_string(),
    }
}

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Escapes text for one segment of a path.
pub fn path_segment(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_are_escaped() {
        assert_eq!(path_segment("a/b ü.txt"), "a%2Fb%20%C3%BC.txt");
    }

    #[test]
    fn the_limit_that_an_upload_exceeds_is_named() {
        let controller: Health = serde_json::from_value(serde_json::json!({
            "status": "ok", "version": "", "time": 0, "started_at": 0, "splayds_online": 0, "jobs_active": 0,
            "max_upload_bytes": 64 << 20, "max_upload_files": 10_000
        }))
        .unwrap();
        let exceeded = |files, bytes| exceeded_limit(&controller, files, bytes);
        assert_eq!(exceeded(10_000, 64 << 20), None);
        assert_eq!(
            exceeded(10_001, 7).unwrap(),
            "too many files (10001): this controller accepts at most 10000"
        );
        assert_eq!(
            exceeded(1, (64 << 20) + 9).unwrap(),
            "the upload is too large (67108873 bytes): this controller accepts at most 67108864 bytes (max_upload_bytes)"
        );
    }

    #[test]
    fn an_unreachable_controller_is_named() {
        let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("https://{}", socket.local_addr().unwrap());
        drop(socket);
        let client = Client::new(&url, &"ab".repeat(32), None).unwrap();
        let error = client.get::<serde_json::Value>("/health").unwrap_err();
        assert_eq!(error.status(), 7);
        let expected = format!(
            "controller {url}: nothing is listening there; check the port, and that the controller is running"
        );
        assert_eq!(error.to_string(), expected);
    }
}
