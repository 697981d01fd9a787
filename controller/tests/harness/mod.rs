//! A controller, clients and simulated splayds for tests. The splayds use real connections and the
//! real protocol, and keep reports until they are acknowledged. Their instances are simulated.
#![allow(dead_code)]

pub mod client;
pub mod dying_link;
pub mod identity;
pub mod keys;
pub mod process;
pub mod scripted;
pub mod splayd;

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use splay_controller::config::{Config, TimingConfig};
use splay_controller::server;
pub use splay_testing::postgres;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

pub use self::client::Client;
pub use self::splayd::{FakeSplayd, InstanceBehaviour};

/// A controller in this process.
pub struct Controller {
    pub config: Config,
    pub url: String,
    pub client: Client,
    stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<()>,
}

/// Short times, so that the tests are fast.
pub fn config(data: &Path) -> Config {
    Config {
        data: data.to_owned(),
        listen: "127.0.0.1:0".parse().unwrap(),
        timing: TimingConfig {
            offline_grace: 3.0,
            outage: 60.0,
            deploy: 5.0,
            load: 10.0,
            start_margin: 0.3,
            drain: 5.0,
            ahead: 1.0,
            lead: 1.0,
            absent: 1.0,
            keep: 600.0,
            overtake: 1800.0,
        },
        ..Config::default()
    }
}

impl Controller {
    /// Starts a controller and logs in as its administrator.
    pub async fn start(config: Config) -> Controller {
        let running = server::start(config.clone()).await.unwrap();
        let (url, address, fingerprint) = (running.url.clone(), running.address, running.fingerprint);
        let first = running.first_password.clone();
        let (stop, stopped) = oneshot::channel::<()>();
        let task = tokio::spawn(async move {
            running.run_until(async { drop(stopped.await) }).await.unwrap();
        });
        let mut client = Client { address, fingerprint, token: String::new() };
        let file = config.data.join("test-password");
        if let Some(password) = first {
            std::fs::write(&file, password).unwrap();
        }
        client.login("admin", &std::fs::read_to_string(&file).unwrap()).await;
        Controller { config, url, client, stop: Some(stop), task }
    }

    pub async fn stop(mut self) {
        drop(self.stop.take());
        self.task.await.unwrap();
    }

    /// Adds an ordinary user, and logs in.
    pub async fn user(&self, name: &str) -> Client {
        self.client.post("/users", json!({ "name": name, "password": "a-password", "role": "user" })).await;
        let mut user = self.client.with("");
        user.login(name, "a-password").await;
        user
    }

    /// Opens the database beside the controller.
    pub async fn database(&self) -> sqlx::AnyPool {
        sqlx::any::install_default_drivers();
        sqlx::AnyPool::connect(&self.config.database_url()).await.unwrap()
    }

    /// Returns the number of rows that `SELECT ... FROM` finds with this rest of the statement.
    pub async fn rows(&self, from: &str) -> i64 {
        let text = sqlx::AssertSqlSafe(format!("SELECT COUNT(*) FROM {from}"));
        sqlx::query_scalar(text).fetch_one(&self.database().await).await.unwrap()
    }

    /// Creates a join token for `uses` splayds.
    pub async fn join(&self, uses: u32) -> String {
        let made = self.client.post("/join-tokens", json!({ "uses": uses })).await;
        made["join"].as_str().unwrap().to_owned()
    }

    /// Starts splayds and waits until they are online.
    pub async fn splayds(&self, count: u32, seats: u32, life: InstanceBehaviour) -> Vec<FakeSplayd> {
        let join = self.join(count).await;
        let mut all = Vec::new();
        for number in 1..=count {
            all.push(FakeSplayd::start(&format!("node-{number}"), seats, &join, life.clone()));
        }
        let client = &self.client;
        until("splayds online", async || client.get("/health").await["splayds_online"] == count).await;
        all
    }

    /// Waits until a job is in a state.
    pub async fn job_is(&self, id: &str, state: &str) -> Value {
        let path = format!("/jobs/{id}");
        let client = &self.client;
        until(&format!("job {state}"), async || {
            let job = client.get(&path).await;
            assert!(
                job["state"] == state || job["ended_at"].is_null(),
                "{} and not {state}: {}",
                job["state"],
                job["why"]
            );
            job["state"] == state
        })
        .await;
        self.client.get(&path).await
    }
}

/// A small job; `more` has further fields of its submission.
pub fn job(instances: u32, more: Value) -> Value {
    let mut submission = json!({ "instances": instances });
    more.as_object().unwrap().iter().for_each(|(name, value)| submission[name] = value.clone());
    // "print(1)\n"
    json!({ "submission": submission, "app": "a.lua", "files": [{ "path": "a.lua", "base64": "cHJpbnQoMSkK" }] })
}

/// Adds a file `input` to a job, which has this byte `length` times.
pub fn with_input(mut job: Value, byte: u8, length: usize) -> Value {
    use base64::Engine as _;
    let base64 = base64::engine::general_purpose::STANDARD.encode(vec![byte; length]);
    job["files"].as_array_mut().unwrap().push(json!({ "path": "input", "base64": base64 }));
    job
}

/// A job that needs no splayd, and waits until it is killed.
pub fn waiting_job() -> Value {
    job(1, json!({ "scheduled_at": 9e9 }))
}

/// Waits until a condition is true.
pub async fn until(what: &str, mut so: impl AsyncFnMut() -> bool) {
    let begin = Instant::now();
    while !so().await {
        assert!(begin.elapsed() < Duration::from_secs(60), "waited for a minute: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
