//! HTTPS and WebSocket clients that pin the controller's certificate.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::StreamExt as _;
use hyper::client::conn::http1;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

#[derive(Clone)]
pub struct Client {
    pub address: SocketAddr,
    pub fingerprint: [u8; 32],
    pub token: String,
}

pub struct Reply {
    pub status: StatusCode,
    pub headers: hyper::HeaderMap,
    pub body: Vec<u8>,
}

impl Reply {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("no JSON: {}", self.text()))
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

impl Client {
    pub async fn login(&mut self, user: &str, password: &str) {
        let reply =
            self.send(Method::POST, "/login", Some(json!({ "user": user, "password": password }))).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
        self.token = reply.json()["token"].as_str().unwrap().to_owned();
    }

    pub fn with(&self, token: &str) -> Client {
        Client { token: token.to_owned(), ..self.clone() }
    }

    /// Returns the body of a successful answer.
    pub async fn get(&self, path: &str) -> Value {
        let reply = self.send(Method::GET, path, None).await;
        assert!(reply.status.is_success(), "{path}: {}", reply.text());
        reply.json()
    }

    /// Returns the body of a successful answer.
    pub async fn post(&self, path: &str, body: Value) -> Value {
        let reply = self.send(Method::POST, path, Some(body)).await;
        assert!(reply.status.is_success(), "{path}: {}", reply.text());
        reply.json()
    }

    /// Submits a job and returns its identifier.
    pub async fn submit(&self, job: Value) -> String {
        self.post("/jobs", job).await["id"].as_str().unwrap().to_owned()
    }

    pub async fn send(&self, method: Method, path: &str, body: Option<Value>) -> Reply {
        let bytes = body.map(|body| body.to_string().into_bytes()).unwrap_or_default();
        let headers: &[(&str, &str)] =
            if bytes.is_empty() { &[] } else { &[("content-type", "application/json")] };
        self.send_bytes(method, path, headers, bytes).await
    }

    /// Reads a stream until it ends or breaks.
    pub async fn stream(&self, path: &str) -> Vec<u8> {
        let stream = connect(self.address, self.fingerprint).await.unwrap();
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        let request = Request::get(format!("/api/v1{path}"))
            .header("host", "localhost")
            .header("authorization", format!("Bearer {}", self.token))
            .body(axum::body::Body::empty())
            .unwrap();
        let body = axum::body::Body::new(sender.send_request(request).await.unwrap().into_body());
        let mut pieces = body.into_data_stream();
        let mut bytes = Vec::new();
        while let Some(Ok(piece)) = pieces.next().await {
            bytes.extend_from_slice(&piece);
        }
        bytes
    }

    pub async fn send_bytes(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Reply {
        self.send_to(method, &format!("/api/v1{path}"), headers, body).await
    }

    /// `path` starts at the server's root.
    pub async fn send_to(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Reply {
        let stream = connect(self.address, self.fingerprint).await.unwrap();
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
        let driver = tokio::spawn(connection);
        let mut request = Request::builder().method(method).uri(path).header("host", "localhost");
        if !self.token.is_empty() {
            request = request.header("authorization", format!("Bearer {}", self.token));
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(axum::body::Body::from(body)).unwrap();
        let response = sender.send_request(request).await.unwrap();
        let (status, headers) = (response.status(), response.headers().clone());
        let body = axum::body::to_bytes(axum::body::Body::new(response.into_body()), usize::MAX)
            .await
            .unwrap()
            .to_vec();
        driver.abort();
        Reply { status, headers, body }
    }
}

/// Opens a TLS connection to a server with this fingerprint.
pub async fn connect(address: SocketAddr, fingerprint: [u8; 32]) -> std::io::Result<TlsStream<TcpStream>> {
    let config = splay_certificates::client_config(&hex::encode(fingerprint)).unwrap();
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    TlsConnector::from(Arc::new(config)).connect(ServerName::from(address.ip()), stream).await
}
