//! Configuration of the controller: a TOML file, and command-line flags that override it. An
//! unknown key is an error.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use splay_model::quantity::fields;

use crate::state::{StorageLimits, Timing, micros};
use crate::store::file_url;

/// Default address.
pub const DEFAULT_LISTEN: &str = "0.0.0.0:8443";

/// A configuration file.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Address and port to listen on.
    pub listen: SocketAddr,
    /// Folder of the database, results and the certificate.
    pub data: PathBuf,
    /// `postgres://user:password@host/name`; absent: SQLite in the data folder.
    pub database: Option<String>,
    /// URL at which splayds and users reach the controller, for join tokens: `https://host:port`.
    pub url: Option<String>,
    /// Certificate chain (PEM); absent: the controller issues its own certificate.
    pub cert: Option<PathBuf>,
    /// Private key of the certificate (PEM).
    pub key: Option<PathBuf>,
    /// Names in the controller's own certificate, besides `localhost` and the host of `url`.
    pub names: Vec<String>,
    /// Largest size of a submission with its files, in bytes.
    #[serde(deserialize_with = "fields::bytes")]
    pub max_upload_bytes: usize,
    /// Largest size of the files and records of one user's jobs, in bytes; `None`: half of the space, at most 8 GiB.
    #[serde(deserialize_with = "fields::optional_bytes")]
    pub max_user_submission_bytes: Option<u64>,
    /// Most API tokens of one user, and most logins.
    pub max_user_tokens: u32,
    /// Most streams of logs, events and results that one user has open.
    pub max_user_streams: u32,
    /// Most connections of one address that have shown neither a token nor the key of a splayd.
    pub max_address_connections: u32,
    /// Entries of one user that the audit log keeps.
    pub max_user_audit_entries: u32,
    /// Free space of the disk below which logs and results are not stored; `None`: 256 MiB, or a tenth of a smaller disk.
    #[serde(deserialize_with = "fields::optional_bytes")]
    pub min_free_disk_bytes: Option<u64>,
    /// Largest size of the logs of all jobs together after compression, in bytes; `None`: no bound but the disk.
    #[serde(deserialize_with = "fields::optional_bytes")]
    pub max_total_log_bytes: Option<u64>,
    /// Largest size of the logs of one user after compression, in bytes; `None`: half of the space for logs.
    #[serde(deserialize_with = "fields::optional_bytes")]
    pub max_user_log_bytes: Option<u64>,
    /// Largest size of one job's logs after compression, in bytes.
    #[serde(deserialize_with = "fields::bytes")]
    pub max_log_bytes: u64,
    /// Largest size of one result file, in bytes.
    #[serde(deserialize_with = "fields::bytes")]
    pub max_result_bytes: u64,
    /// Largest size of the result files of all jobs together, in bytes; `None`: no bound but the disk.
    #[serde(deserialize_with = "fields::optional_bytes")]
    pub max_total_result_bytes: Option<u64>,
    /// Largest size of the result files of one user, in bytes; `None`: half of the space for results.
    #[serde(deserialize_with = "fields::optional_bytes")]
    pub max_user_result_bytes: Option<u64>,
    /// Largest size of a job's key store, in bytes: keys, values and the last thousand changes.
    #[serde(deserialize_with = "fields::bytes")]
    pub max_etcd_bytes: usize,
    /// Most connections to the key stores of one user's jobs. An instance needs one, and another for each key that it watches.
    pub max_etcd_connections: u32,
    /// Fraction of the splayds that the exclusive jobs of ordinary users may keep together, from 0 to 1.
    pub max_exclusive_share: f64,
    /// Most queued jobs of one user.
    pub max_queued_jobs: u32,
    /// Seconds between two status messages of a splayd.
    #[serde(deserialize_with = "fields::whole_seconds")]
    pub status_seconds: u32,
    /// Seconds without any message after which either side closes a session.
    #[serde(deserialize_with = "fields::whole_seconds")]
    pub silence_seconds: u32,
    /// Seconds that a request and its body may take to arrive.
    #[serde(deserialize_with = "fields::whole_seconds")]
    pub request_seconds: u32,
    /// Folder of result files; several controllers must share it. Absent: a folder in the data
    /// folder or, with PostgreSQL, the database.
    pub results: Option<PathBuf>,
    /// URL at which other controllers on the same database reach this one; absent: the address that
    /// it listens on.
    pub internal_url: Option<String>,
    /// Rules for the removal of logs and results.
    pub retention: Retention,
    /// Timeouts and intervals of the state machine.
    pub timing: TimingConfig,
}

/// Timeouts and intervals, in seconds.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TimingConfig {
    /// A splayd can be offline for this time before its instances count as lost.
    #[serde(deserialize_with = "fields::seconds")]
    pub offline_grace: f64,
    /// The same time while most splayds are offline.
    #[serde(deserialize_with = "fields::seconds")]
    pub outage: f64,
    /// Time for splayds to deploy a job.
    #[serde(deserialize_with = "fields::seconds")]
    pub deploy: f64,
    /// Time for splayds to load a job.
    #[serde(deserialize_with = "fields::seconds")]
    pub load: f64,
    /// Time between the start order and the start.
    #[serde(deserialize_with = "fields::seconds")]
    pub start_margin: f64,
    /// Time for the last logs and results to arrive.
    #[serde(deserialize_with = "fields::seconds")]
    pub drain: f64,
    /// Churn steps are sent this time ahead.
    #[serde(deserialize_with = "fields::seconds")]
    pub ahead: f64,
    /// A scheduled job is deployed this time before its start.
    #[serde(deserialize_with = "fields::seconds")]
    pub lead: f64,
    /// Before a job's start, a splayd can be offline for this time before other splayds replace it.
    #[serde(deserialize_with = "fields::seconds")]
    pub absent: f64,
    /// A job stays in memory for this time after its end.
    #[serde(deserialize_with = "fields::seconds")]
    pub keep: f64,
    /// A job that has waited for seats for this time is not overtaken by later ones.
    #[serde(deserialize_with = "fields::seconds")]
    pub overtake: f64,
}

/// Rules for the removal of logs and results of ended jobs. By default there are none. The jobs,
/// their events and their programs stay.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Retention {
    /// Number of jobs of each user whose logs and results are kept; 0: no limit.
    pub jobs: u32,
    /// Days after the end of a job; 0: no limit.
    pub days: f64,
}

impl Default for TimingConfig {
    fn default() -> Self {
        let t = Timing::default();
        let seconds = |us: u64| us as f64 / 1e6;
        TimingConfig {
            offline_grace: seconds(t.offline_grace),
            outage: seconds(t.outage),
            deploy: seconds(t.deploy),
            load: seconds(t.load),
            start_margin: seconds(t.start_margin),
            drain: seconds(t.drain),
            ahead: seconds(t.ahead),
            lead: seconds(t.lead),
            absent: seconds(t.absent),
            keep: seconds(t.keep),
            overtake: seconds(t.overtake),
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Config {
            listen: DEFAULT_LISTEN.parse().expect("an address and a port"),
            data: PathBuf::from("splay-controller-data"),
            database: None,
            url: None,
            cert: None,
            key: None,
            names: Vec::new(),
            max_upload_bytes: 64 << 20,
            max_user_submission_bytes: None,
            max_user_tokens: 1000,
            max_user_streams: 2000,
            max_address_connections: 1000,
            max_user_audit_entries: 100_000,
            min_free_disk_bytes: None,
            max_total_log_bytes: None,
            max_user_log_bytes: None,
            max_log_bytes: 1 << 30,
            max_result_bytes: 1 << 30,
            max_total_result_bytes: None,
            max_user_result_bytes: None,
            max_etcd_bytes: 16 << 20,
            max_etcd_connections: 20_000,
            max_exclusive_share: 0.5,
            max_queued_jobs: 10_000,
            status_seconds: 10,
            silence_seconds: 60,
            request_seconds: 300,
            results: None,
            internal_url: None,
            retention: Retention::default(),
            timing: TimingConfig::default(),
        }
    }
}

/// Error in the configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("read {0}")]
    Read(PathBuf, #[source] std::io::Error),
    /// The file is not valid TOML, or has an unknown key or an invalid value.
    #[error("{0}: {1}")]
    Parse(PathBuf, String),
    /// A value is out of range, or two values contradict each other.
    #[error("{0}")]
    Value(String),
}

impl Config {
    /// Reads a configuration file.
    pub fn load(path: &Path) -> Result<Config, ConfigError> {
        let bytes = std::fs::read(path).map_err(|error| ConfigError::Read(path.to_owned(), error))?;
        let text = splay_import::text::decode(&bytes)
            .map_err(|message| ConfigError::Parse(path.to_owned(), message))?;
        let parse = |error: toml::de::Error| {
            let line = error.span().map(|span| text[..span.start.min(text.len())].matches('\n').count() + 1);
            let line = line.map(|line| format!("line {line}: ")).unwrap_or_default();
            ConfigError::Parse(path.to_owned(), format!("{line}{}", error.message()))
        };
        let mut table = toml::de::DeTable::parse(&text).map_err(parse)?;
        // Releases up to 0.8.0 had this key, and their files must still open.
        let private_jobs = table.get_mut().remove("private_jobs");
        if private_jobs.is_some_and(|value| value.get_ref().as_bool() != Some(true)) {
            let path = path.display();
            tracing::warn!(
                "{path}: private_jobs is ignored; jobs are private unless submitted with --public"
            );
        }
        Config::deserialize(toml::Deserializer::from(table)).map_err(parse)
    }

    /// Checks the ranges of the values, and that they fit together.
    pub fn check(&self) -> Result<(), ConfigError> {
        let wrong = |text: &str| Err(ConfigError::Value(text.to_owned()));
        if self.cert.is_some() != self.key.is_some() {
            return wrong("cert and key go together: give both or neither");
        }
        let is_url = |url: &String| {
            ["postgres:", "postgresql:", "sqlite:"].iter().any(|scheme| url.starts_with(scheme))
        };
        if !self.database.as_ref().is_none_or(is_url) {
            // The value can have a password.
            return wrong("database is not of the form postgres://user:password@host/name");
        }
        if let Some(url) = self.url.as_ref().filter(|url| !splay_protocol::join::is_controller_url(url)) {
            return wrong(&format!("url `{url}` is not of the form https://host:port"));
        }
        for (name, value) in
            [("silence_seconds", self.silence_seconds), ("request_seconds", self.request_seconds)]
        {
            if !(1..=3600).contains(&value) {
                return wrong(&format!("{name} is {value}: 1 to 3600 are allowed"));
            }
        }
        if let Some(url) =
            self.internal_url.as_ref().filter(|url| !splay_protocol::join::is_controller_url(url))
        {
            return wrong(&format!("internal_url `{url}` is not of the form https://host:port"));
        }
        if !(0.0..=1.0).contains(&self.max_exclusive_share) {
            let share = self.max_exclusive_share;
            return wrong(&format!("max_exclusive_share is {share}: it must be a fraction from 0 to 1"));
        }
        for (name, value) in [
            ("max_user_tokens", self.max_user_tokens),
            ("max_user_streams", self.max_user_streams),
            ("max_address_connections", self.max_address_connections),
            ("max_etcd_connections", self.max_etcd_connections),
            ("max_user_audit_entries", self.max_user_audit_entries),
            ("max_queued_jobs", self.max_queued_jobs),
        ] {
            if value == 0 {
                return wrong(&format!("{name} is 0: it must be at least 1"));
            }
        }
        if !(0.0..=36_500.0).contains(&self.retention.days) {
            return wrong(&format!(
                "retention.days is {}: days from 0 to 36500 are allowed",
                self.retention.days
            ));
        }
        let t = &self.timing;
        for (name, value) in [
            ("offline_grace", t.offline_grace),
            ("outage", t.outage),
            ("deploy", t.deploy),
            ("load", t.load),
            ("start_margin", t.start_margin),
            ("drain", t.drain),
            ("ahead", t.ahead),
            ("lead", t.lead),
            ("absent", t.absent),
            ("keep", t.keep),
            ("overtake", t.overtake),
        ] {
            if !(0.0..=1e6).contains(&value) {
                return wrong(&format!("timing.{name} is {value}: seconds from 0 to 1000000 are allowed"));
            }
        }
        Ok(())
    }

    /// Converts the times to microseconds.
    pub fn timing(&self) -> Timing {
        let t = &self.timing;
        Timing {
            offline_grace: micros(t.offline_grace),
            outage: micros(t.outage),
            deploy: micros(t.deploy),
            load: micros(t.load),
            start_margin: micros(t.start_margin),
            drain: micros(t.drain),
            ahead: micros(t.ahead),
            lead: micros(t.lead),
            absent: micros(t.absent),
            keep: micros(t.keep),
            overtake: micros(t.overtake),
        }
    }

    /// Limits for the logs and results of jobs.
    pub fn storage_limits(&self) -> StorageLimits {
        StorageLimits {
            job_logs: self.max_log_bytes,
            user_logs: self.max_user_log_bytes,
            total_logs: self.max_total_log_bytes.unwrap_or(u64::MAX),
            result_file: self.max_result_bytes,
            user_results: self.max_user_result_bytes,
            total_results: self.max_total_result_bytes.unwrap_or(u64::MAX),
        }
    }

    /// Returns the address of the database.
    pub fn database_url(&self) -> String {
        self.database.clone().unwrap_or_else(|| file_url(&self.data.join("controller.db")))
    }

    /// URL at which other controllers on the same database reach this one.
    pub fn url_for_controllers(&self, listening: SocketAddr) -> String {
        if let Some(url) = &self.internal_url {
            return url.trim_end_matches('/').to_owned();
        }
        if listening.ip().is_unspecified() {
            let system = rustix::system::uname();
            format!("https://{}:{}", system.nodename().to_string_lossy(), listening.port())
        } else {
            format!("https://{listening}")
        }
    }

    /// Names in the controller's own certificate, besides `localhost`.
    pub fn certified_names(&self) -> Vec<String> {
        let host = self.url.as_deref().and_then(splay_protocol::join::controller_address);
        let host = host.map(|(host, _)| host.to_owned()).filter(|host| !self.names.contains(host));
        self.names.iter().cloned().chain(host).collect()
    }

    /// URL at which splayds and users reach the controller.
    pub fn public_url(&self, listening: SocketAddr) -> String {
        if let Some(url) = &self.url {
            return url.trim_end_matches('/').to_owned();
        }
        if listening.ip().is_unspecified() {
            format!("https://localhost:{}", listening.port())
        } else {
            format!("https://{listening}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("c.toml");
        std::fs::write(&path, "listen = \"127.0.0.1:1\"\nlissten = 3\n").unwrap();
        let error = Config::load(&path).unwrap_err().to_string();
        assert!(error.contains("line 2: unknown field `lissten`"), "{error}");
        std::fs::write(&path, "[timing]\noffline_grace = -1\n").unwrap();
        let error = Config::load(&path).unwrap().check().unwrap_err().to_string();
        assert!(error.starts_with("timing.offline_grace is -1"), "{error}");
        std::fs::write(&path, "silence_seconds = 0\n").unwrap();
        let error = Config::load(&path).unwrap().check().unwrap_err().to_string();
        assert!(error.starts_with("silence_seconds is 0"), "{error}");
    }

    #[test]
    fn the_own_certificate_names_the_host_of_the_url() {
        let named = |url: &str, names: &[&str]| {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            Config { url: Some(url.to_owned()), names, ..Config::default() }.certified_names()
        };
        assert_eq!(named("https://a.example:8443", &["b.example"]), ["b.example", "a.example"]);
        assert_eq!(named("https://[2001:db8::1]", &[]), ["2001:db8::1"]);
        assert_eq!(named("https://a.example", &["a.example"]), ["a.example"]);
        assert!(Config::default().certified_names().is_empty());
    }
}
