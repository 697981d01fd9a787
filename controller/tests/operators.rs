//! Tests the traces of removed users and machines, and the views of operators: removed users and splayds, exclusive jobs, drained
//! splayds, parts of lists, the certificate, and the dashboard.

use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use serde_json::{Value, json};
use splay_protocol::session::{Clock, Status, ToController};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::harness::identity::send_message;
use crate::harness::scripted::ScriptedSplayd;
use crate::harness::{Client, Controller, InstanceBehaviour, config, job, until};

async fn add_user(admin: &Client, name: &str) -> Client {
    let password = format!("{name}-password");
    admin.post("/users", json!({ "name": name, "password": password, "role": "user" })).await;
    let mut client = admin.with("");
    client.login(name, &password).await;
    client
}

fn ids(list: &Value) -> Vec<String> {
    list.as_array().unwrap().iter().map(|item| item["id"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_new_user_inherits_nothing_from_a_removed_one() {
    let folder = tempfile::tempdir().unwrap();
    let mut settings = config(folder.path());
    (settings.timing.keep, settings.timing.drain) = (0.2, 0.2);
    let controller = Controller::start(settings.clone()).await;
    let admin = &controller.client;
    let _splayds = controller.splayds(1, 4, InstanceBehaviour::forever()).await;
    let ann = add_user(admin, "ann").await;
    admin.send(Method::PATCH, "/users/ann", Some(json!({ "max_seats": 2 }))).await;
    // The first job leaves memory, the second one runs.
    let old = ann.submit(job(1, json!({}))).await;
    controller.job_is(&old, "running").await;
    ann.post(&format!("/jobs/{old}/kill"), json!({})).await;
    controller.job_is(&old, "killed").await;
    tokio::time::sleep(Duration::from_millis(600)).await;
    let running = ann.submit(job(2, json!({ "factor": 1.0 }))).await;
    controller.job_is(&running, "running").await;

    assert_eq!(admin.send(Method::DELETE, "/users/ann", None).await.status, 204);
    let ended = controller.job_is(&running, "killed").await;
    assert_eq!(
        (&ended["why"], &ended["owner"]),
        (&json!("the user ann was removed"), &json!("ann (removed)"))
    );
    let ann = add_user(admin, "ann").await;
    assert_eq!(ann.get("/jobs").await, json!([]));
    assert_eq!(ann.get("/users/me").await.get("max_seats"), None);
    for id in [&old, &running] {
        for path in [format!("/jobs/{id}"), format!("/jobs/{id}/logs")] {
            assert_eq!(ann.send(Method::GET, &path, None).await.status, 403, "{path}");
        }
        assert_eq!(admin.get(&format!("/jobs/{id}")).await["owner"], "ann (removed)");
    }
    let metrics = admin.send(Method::GET, "/metrics", None).await.text();
    assert!(!metrics.contains("splay_seat_seconds{user=\"ann\"}"), "{metrics}");
    // It stays so after a restart.
    settings.listen = controller.client.address;
    controller.stop().await;
    let controller = Controller::start(settings).await;
    let client = controller.client.with(&ann.token);
    assert_eq!(client.get("/jobs").await, json!([]));
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn lists_have_parts_and_old_clients_get_all() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let client = &controller.client;
    let mut jobs = Vec::new();
    for _ in 0..7 {
        // There are no splayds, so each is refused at once.
        jobs.push(client.submit(job(1, json!({}))).await);
    }
    assert_eq!(ids(&client.get("/jobs").await), jobs);
    assert_eq!(ids(&client.get("/jobs?limit=3").await), jobs[4..]);
    for name in ["ann", "bob", "eve"] {
        add_user(client, name).await;
    }
    for (list, first, id) in
        [("/jobs", "limit=3", "id"), ("/audit", "limit=4", "id"), ("/users", "limit=2", "name")]
    {
        let all = client.get(list).await;
        let names = |list: &Value| -> Vec<Value> {
            list.as_array().unwrap().iter().map(|item| item[id].clone()).collect()
        };
        let (mut parts, mut next) = (Vec::new(), first.to_owned());
        loop {
            let reply = client.send(Method::GET, &format!("{list}?{next}"), None).await;
            parts.push(names(&reply.json()));
            let Some(link) = reply.headers.get("link") else { break };
            let link = link.to_str().unwrap();
            next = link.strip_prefix("<?").unwrap().strip_suffix(">; rel=\"next\"").unwrap().to_owned();
        }
        // The latest jobs and entries come first, and each part is in the order of time.
        if next.contains("before") {
            parts.reverse();
        }
        assert!(parts.len() > 1, "{list}");
        assert_eq!(parts.concat(), names(&all), "{list}");
    }
    let wrong = client.send(Method::GET, "/users?after=nobody", None).await;
    assert!(
        wrong.status == 404 && wrong.text().contains("query: after: there is no `nobody`"),
        "{}",
        wrong.text()
    );
    assert_eq!(client.send(Method::GET, "/jobs?before=j0", None).await.status, 404);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_machine_that_is_gone_can_be_forgotten() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let client = &controller.client;
    let splayds = controller.splayds(2, 1, InstanceBehaviour::of(Duration::from_millis(100))).await;
    let id = client.submit(job(2, json!({ "factor": 1.0 }))).await;
    controller.job_is(&id, "ended").await;
    let all = client.get("/splayds").await;
    let gone = all.as_array().unwrap().iter().find(|splayd| splayd["name"] == "node-1").unwrap();
    let path = format!("/splayds/{}", gone["id"].as_str().unwrap());
    let early = client.send(Method::DELETE, &path, None).await;
    assert!(early.status == 409 && early.text().contains("`node-1` is online"), "{}", early.text());
    splayds[0].kill();
    until("it is offline", async || client.get(&path).await["state"] != "online").await;
    assert_eq!(client.send(Method::DELETE, &path, None).await.status, 204);
    let left = client.get("/splayds").await;
    assert_eq!((left.as_array().unwrap().len(), &left[0]["name"]), (1, &json!("node-2")));
    assert_eq!(client.send(Method::GET, &path, None).await.status, 404);
    assert_eq!(client.send(Method::DELETE, &path, None).await.status, 404);
    let metrics = client.send(Method::GET, "/metrics", None).await.text();
    assert!(!metrics.contains("node-1"), "{metrics}");
    // Jobs that ran there still say so.
    let job = client.get(&format!("/jobs/{id}")).await;
    assert!(job["members"].to_string().contains("node-1"), "{job}");
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn an_exclusive_job_has_its_machines_alone_and_leaves_others_to_the_rest() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let admin = &controller.client;
    let _splayds = controller.splayds(4, 3, InstanceBehaviour::forever()).await;
    let (ann, bob) = (add_user(admin, "ann").await, add_user(admin, "bob").await);
    let exclusive = |instances| job(instances, json!({ "exclusive": true }));
    // Half of the four splayds are the most for ordinary users.
    let refused = ann.submit(exclusive(7)).await;
    let why = controller.job_is(&refused, "refused").await["why"].as_str().unwrap().to_owned();
    assert!(why.starts_with("exclusive jobs may keep 2 of 4 splayds together"), "{why}");
    let measured = ann.submit(exclusive(2)).await;
    controller.job_is(&measured, "running").await;
    let kept = async || {
        let all = admin.get("/splayds").await;
        all.as_array().unwrap().iter().filter(|splayd| splayd["exclusive"] == json!(measured)).count()
    };
    assert_eq!(kept().await, 2);
    let second = bob.submit(exclusive(1)).await;
    let others = bob.submit(job(6, json!({ "factor": 1.0 }))).await;
    let running = controller.job_is(&others, "running").await;
    let hosts = |job: &Value| -> std::collections::BTreeSet<String> {
        job["members"].as_array().unwrap().iter().map(|member| member["splayd"].to_string()).collect()
    };
    assert!(hosts(&running).is_disjoint(&hosts(&admin.get(&format!("/jobs/{measured}")).await)));
    let further = bob.submit(job(1, json!({}))).await;
    until("it waits", async || {
        let job = bob.get(&format!("/jobs/{further}")).await;
        job["state"] == "queued"
            && job["why"].as_str().unwrap().contains("2 of them are kept for exclusive jobs")
    })
    .await;
    assert_eq!(bob.get(&format!("/jobs/{second}")).await["state"], "queued");
    // All seats of its machines count for her.
    assert_eq!(ann.get(&format!("/jobs/{measured}")).await["kept_seats"], 6);
    ann.post(&format!("/jobs/{measured}/kill"), json!({})).await;
    controller.job_is(&second, "running").await;
    controller.job_is(&further, "running").await;
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_job_waits_for_machines_that_are_drained_or_restart() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let client = &controller.client;
    let splayds = controller.splayds(2, 1, InstanceBehaviour::forever()).await;
    let waits = async |id: &str, reason: &str| {
        let path = format!("/jobs/{id}");
        until(reason, async || {
            let job = client.get(&path).await;
            assert_eq!(job["state"], "queued", "{job}");
            job["why"].as_str().unwrap().contains(reason)
        })
        .await;
    };
    let all = client.get("/splayds").await;
    let path = format!("/splayds/{}", all[0]["id"].as_str().unwrap());
    client.send(Method::PATCH, &path, Some(json!({ "drained": true }))).await;
    let first = client.submit(job(2, json!({ "factor": 1.0 }))).await;
    waits(&first, "1 takes no new instances").await;
    client.send(Method::PATCH, &path, Some(json!({ "drained": false }))).await;
    controller.job_is(&first, "running").await;
    client.post(&format!("/jobs/{first}/kill"), json!({})).await;
    controller.job_is(&first, "killed").await;

    splayds[0].crash(Duration::from_secs(4));
    until("it is offline", async || client.get("/health").await["splayds_online"] == 1).await;
    let second = client.submit(job(2, json!({ "factor": 1.0 }))).await;
    waits(&second, "1 is offline").await;
    controller.job_is(&second, "running").await;
    let never = client.submit(job(3, json!({}))).await;
    controller.job_is(&never, "refused").await;
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn programs_can_verify_the_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let client = &controller.client;
    let pem = client.with("").send(Method::GET, "/certificate", None).await.text();
    let certificate = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    assert_eq!(splay_certificates::fingerprint(&certificate), client.fingerprint);
    // A client that trusts it, and checks the name as all do.
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate).unwrap();
    let provider = Arc::new(splay_certificates::crypto_provider());
    let settings = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(settings));
    let connect = async |name: &str| {
        let stream = TcpStream::connect(client.address).await.unwrap();
        connector.connect(ServerName::try_from(name.to_owned()).unwrap(), stream).await
    };
    assert!(connect("localhost").await.is_ok() && connect("127.0.0.1").await.is_ok());
    assert!(connect("other.example.org").await.is_err());
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn metrics_at_the_default_path_show_ordinary_users_only_their_own_usage() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let _splayds = controller.splayds(1, 4, InstanceBehaviour::forever()).await;
    let (ann, bob) = (controller.user("ann").await, controller.user("bob").await);
    ann.submit(job(1, json!({}))).await;
    let scrape = async |client: &Client| client.send_to(Method::GET, "/metrics", &[], Vec::new()).await;
    for client in [&ann, &controller.client] {
        assert!(scrape(client).await.text().contains("splay_seats_held{user=\"ann\"}"));
    }
    let of_bob = scrape(&bob).await.text();
    assert!(of_bob.contains("splay_seats 4") && !of_bob.contains("\"ann\""), "{of_bob}");
    assert_eq!(scrape(&bob.with("")).await.status, 401);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn the_dashboard_asks_for_figures_that_exist_and_rates_of_counters() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let metrics = controller.client.send(Method::GET, "/metrics", None).await.text();
    let kind = |name: &str| {
        let line = metrics.lines().find_map(|line| line.strip_prefix(&format!("# TYPE {name} ")));
        line.unwrap_or_else(|| panic!("there is no {name}")).to_owned()
    };
    let dashboard = include_str!("../../packaging/grafana/splay.json");
    let mut rates = 0;
    for part in dashboard.split("\"expr\": \"").skip(1) {
        let expression = part.split('"').next().unwrap();
        let word = |c: char| !(c.is_ascii_alphanumeric() || c == '_');
        for name in expression.split(word).filter(|word| word.starts_with("splay_")) {
            let of_change =
                ["rate(", "increase(", "delta("].iter().any(|of| expression.contains(&format!("{of}{name}")));
            rates += usize::from(of_change);
            assert!(!of_change || kind(name) == "counter", "{expression}: {name} is a {}", kind(name));
        }
    }
    assert!(rates >= 2, "{rates}");
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_clock_that_is_behind_has_one_sign_everywhere() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let client = &controller.client;
    let mut splayd = ScriptedSplayd::enrol(&controller, "late", 1).await;
    let clock = Some(Clock { offset_us: 10_800_000_000, round_trip_us: 2000 });
    let status = ToController::Status(Status { clock, ..Status::default() });
    send_message(&mut splayd.socket, &status).await.unwrap();
    until("its status", async || client.get("/splayds").await[0]["status"].is_object()).await;
    assert_eq!(client.get("/splayds").await[0]["status"]["clock"], json!([-10_800.0, 0.001]));
    let metrics = client.send(Method::GET, "/metrics", None).await.text();
    assert!(metrics.contains("splay_splayd_clock_ahead_seconds{splayd=\"late\"} -10800\n"), "{metrics}");
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_user_has_a_limited_number_of_queued_jobs() {
    let folder = tempfile::tempdir().unwrap();
    let settings = splay_controller::config::Config { max_queued_jobs: 2, ..config(folder.path()) };
    let controller = Controller::start(settings).await;
    let _splayds = controller.splayds(1, 1, InstanceBehaviour::forever()).await;
    let client = &controller.client;
    client.post("/users", json!({ "name": "ann", "password": "ann-password", "role": "user" })).await;
    let mut ann = client.clone();
    ann.login("ann", "ann-password").await;
    let running = ann.submit(job(1, json!({}))).await;
    let queued = [ann.submit(job(1, json!({}))).await, ann.submit(job(1, json!({}))).await];
    for (path, body) in
        [("/jobs".to_owned(), Some(job(1, json!({})))), (format!("/jobs/{running}/resubmit"), None)]
    {
        let refused = ann.send(Method::POST, &path, body).await;
        assert_eq!(refused.status, 429, "{path}");
        let reason =
            "ann has 2 queued jobs, and no more are allowed (the controller's option max_queued_jobs)";
        assert!(refused.text().contains(reason), "{}", refused.text());
    }
    client.submit(job(1, json!({}))).await;
    ann.submit(job(1, json!({ "strict": true }))).await;
    ann.post(&format!("/jobs/{}/kill", queued[0]), json!({})).await;
    ann.submit(job(1, json!({}))).await;
    controller.stop().await;
}
