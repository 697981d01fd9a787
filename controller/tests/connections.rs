//! A flood of connections costs neither the streams of a user nor the session of a machine at the same address.

use std::time::Duration;

use serde_json::json;
use splay_controller::config::Config;
use splay_protocol::session::{RefusedCode, ToSplayd};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::harness::client::connect;
use crate::harness::identity::{Identity, receive};
use crate::harness::keys::{Keys, access};
use crate::harness::process::spawn;
use crate::harness::{Client, Controller, InstanceBehaviour, config, job, postgres, until, waiting_job};

const MAX_OF_ADDRESS: usize = 5;

/// Shorter than every timeout of the controller.
const SOON: Duration = Duration::from_secs(5);

/// Sends a request, reads the start of its answer, and keeps the connection.
async fn hold(client: &Client, path: &str) -> TlsStream<TcpStream> {
    let mut stream = connect(client.address, client.fingerprint).await.unwrap();
    let request =
        format!("GET /api/v1{path} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {}\r\n\r\n", client.token);
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    stream
}

async fn closes_within(time: Duration, stream: &mut (impl AsyncRead + Unpin)) -> bool {
    tokio::time::timeout(time, stream.read_to_end(&mut Vec::new())).await.is_ok()
}

async fn stays_open(stream: &mut (impl AsyncRead + Unpin)) -> bool {
    !closes_within(Duration::from_millis(100), stream).await
}

/// Opens twice the connections that the address may have, and checks that the later half stays.
async fn flood(client: &Client) -> Vec<TcpStream> {
    let mut streams = Vec::new();
    for _ in 0..2 * MAX_OF_ADDRESS {
        streams.push(TcpStream::connect(client.address).await.unwrap());
    }
    let (earlier, later) = streams.split_at_mut(MAX_OF_ADDRESS);
    for stream in earlier {
        assert!(closes_within(SOON, stream).await);
    }
    for stream in later {
        assert!(stays_open(stream).await);
    }
    streams
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_address_loses_its_oldest_connection() {
    let folder = tempfile::tempdir().unwrap();
    let max_address_connections = MAX_OF_ADDRESS as u32;
    let controller =
        Controller::start(Config { max_address_connections, max_user_streams: 1, ..config(folder.path()) })
            .await;
    let splayds = controller.splayds(1, 1, InstanceBehaviour::forever()).await;
    let (ann, bob) = (controller.user("ann").await, controller.user("bob").await);
    let mut events = hold(&ann, &format!("/jobs/{}/events", ann.submit(waiting_job()).await)).await;
    let mut of_bob =
        [hold(&bob, "/users/me").await, hold(&bob, "/users/me").await, hold(&bob, "/users/me").await];
    let (mut without_hello, _) = Identity::new("silent", 1, &controller.join(1).await).dial().await.unwrap();
    let states = controller.rows("splayd_states").await;

    let _flood = flood(&ann).await;
    assert!(
        stays_open(&mut events).await && stays_open(&mut of_bob[0]).await && stays_open(&mut of_bob[1]).await
    );
    assert!(closes_within(SOON, &mut of_bob[2]).await, "a user has two connections for each stream");
    let last = receive(&mut without_hello).await;
    assert!(
        matches!(&last, Some(ToSplayd::Refused(refused)) if refused.code == RefusedCode::Busy),
        "{last:?}"
    );
    assert_eq!(ann.get("/health").await["splayds_online"], splayds.len());
    assert_eq!(controller.rows("splayd_states").await, states);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: needs other programs, or root"]
async fn a_standby_bounds_connections_like_the_leader() {
    let Some(server) = postgres::server() else { return };
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let settings = format!("database = \"{}\"\nmax_address_connections = {MAX_OF_ADDRESS}", server.url());
    let leader = spawn(first.path(), 0, &settings).await;
    std::fs::copy(first.path().join("password"), second.path().join("password")).unwrap();
    let standby = spawn(second.path(), 0, &settings).await;
    let client = &standby.client;
    let mut events = hold(client, &format!("/jobs/{}/events", client.submit(waiting_job()).await)).await;
    let _floods = (flood(client).await, flood(&leader.client).await);
    assert!(stays_open(&mut events).await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: slow"]
async fn the_jobs_of_a_user_share_their_connections_to_key_stores() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(Config { max_etcd_connections: 1, ..config(folder.path()) }).await;
    let splayds = controller.splayds(1, 9, InstanceBehaviour::forever()).await;
    let (ann, bob) = (controller.user("ann").await, controller.user("bob").await);
    let mut ids = Vec::new();
    for user in [&ann, &ann, &bob] {
        let id = user.submit(job(1, json!({ "etcd": true }))).await;
        controller.job_is(&id, "running").await;
        ids.push(id);
    }
    let open = async |id: &String| Keys::open(&controller.client, id, &access(&splayds, id)).await;
    let held = open(&ids[0]).await.unwrap();
    assert_eq!(open(&ids[1]).await.err().unwrap(), 429);
    assert!(open(&ids[2]).await.is_ok());
    drop(held);
    until("a closed connection makes room", async || open(&ids[1]).await.is_ok()).await;
    controller.stop().await;
}
