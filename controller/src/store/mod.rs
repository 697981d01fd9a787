//! The controller's database: SQLite in a file, or PostgreSQL, with the same statements. It makes
//! no decisions. Each change of the state is one transaction.
//!
//! Every commit reaches the disk before a splayd learns of it.
//!
//! * Schema 4 (release 0.1.0): the first released schema.
//! * Schema 5 (release 0.2.0): the order in which blocks of log lines arrived, which event streams use.
//! * Schema 6 (release 0.2.0): the counters of each job.
//! * Schema 7 (release 0.2.0): the `view` of the instances of a job.
//! * Schema 8 (release 0.2.0): the submission time of ended jobs, by which lists are sorted.
//! * Schema 9 (release 0.2.0): the leader's term, and sizes of results.
//! * Schema 10 (release 0.3.0): the owners of submitted files, and the names of missing results.
//! * Schema 11 (release 0.9.0): the settings of jobs are fields instead of variables, and every job has a key.

mod accounts;
mod counters;
mod finished;
mod job_pages;
mod job_settings;
mod keys;
mod leader;
mod logs;
mod owners;
mod pool;
mod postgres;
mod results;
mod rows;
mod settings;
mod space;
mod sqlite;
mod submissions;
mod trimming;
mod views;

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

pub use accounts::{JoinTokenError, TokenKind, UserRow, hash_secret};
pub use finished::{FinishedFigures, RetentionRules};
pub use keys::StoredKeys;
pub use leader::{LEADER_CHECK_INTERVAL, Leader, Leadership};
pub use logs::{Block, BlockInfo};
use pool::{Connection, Pool, Transaction};
pub use results::{ResultKey, ResultRow};
use rows::{Value, upsert};
use serde::Serialize;
use serde::de::DeserializeOwned;
use splay_protocol::api::{JobEvent, NativeLib, SplaydChange, SplaydState};
use splay_protocol::session::{CounterRow, InstanceView, LogBatch, ResultPart};
pub use sqlite::file_url;
use sqlx::any::{AnyArguments, AnyRow};
use sqlx::{Any, Executor as _, Row as _};
pub use submissions::{KeptFile, KeptJob, kept_files, record_bytes};
pub use trimming::MAX_AVAILABILITY_CHANGES;

use crate::state::{
    Changes, FinishedJob, Host, Job, JobProgress, JobSpec, Micros, Splayd, SplaydRecord, expand_schedule,
};
use crate::stored::{Form, StoredEvent, StoredSplaydState, from_json, to_json};

/// Error of the store. The texts include their causes, so no variant has a source.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The database cannot be opened, or its address is not valid.
    #[error("open the database {0}: {1}")]
    Open(String, sqlx::Error),
    /// PostgreSQL's server has no TLS, or the wrong certificate.
    #[error(
        "open the database {0}: its server cannot be verified: {1}; name its certificate authority with \
         `?sslrootcert=FILE` in the URL, or choose another `sslmode` there"
    )]
    Unverified(String, sqlx::Error),
    /// A statement failed.
    #[error("database: {0}")]
    Statement(sqlx::Error),
    /// A record has a format that this version does not know.
    #[error("database: table {0} holds what this version cannot read: {1}")]
    Record(&'static str, String),
    /// A later version of the controller has written the database.
    #[error("the database is of version {0}; this controller knows versions up to {1}")]
    Version(i64, usize),
    /// The database does not answer.
    #[error("the database has not answered for {0} s")]
    Silent(u64),
    /// Another controller has taken the lead on the database.
    #[error("another controller leads on this database")]
    Deposed,
}

impl From<sqlx::Error> for StoreError {
    fn from(error: sqlx::Error) -> Self {
        StoreError::Statement(error)
    }
}

impl StoreError {
    /// True if the disk of the database has no room for a change.
    pub fn is_full(&self) -> bool {
        let StoreError::Statement(sqlx::Error::Database(error)) = self else { return false };
        // SQLITE_FULL, SQLITE_IOERR_SHMSIZE, and disk_full of PostgreSQL.
        matches!(error.code().as_deref(), Some("13" | "4874" | "53100"))
    }
}

type Result<T> = std::result::Result<T, StoreError>;

/// Each migration is applied once, in order.
const MIGRATIONS: [&str; 11] = [
    include_str!("../../migrations/0001_begin.sql"),
    include_str!("../../migrations/0002_finished.sql"),
    include_str!("../../migrations/0003_availability.sql"),
    include_str!("../../migrations/0004_keys.sql"),
    include_str!("../../migrations/0005_arrival.sql"),
    include_str!("../../migrations/0006_counters.sql"),
    include_str!("../../migrations/0007_views.sql"),
    include_str!("../../migrations/0008_submitted.sql"),
    include_str!("../../migrations/0009_leadership.sql"),
    include_str!("../../migrations/0010_submissions.sql"),
    include_str!("../../migrations/0011_settings.sql"),
];

/// The database. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Store {
    read: Pool,
    /// Changes go through [`Store::begin`].
    write: Pool,
    postgres: bool,
    has_write_ahead_log: bool,
    /// Term in which this controller leads; 0: it does not lead, or its database is not shared.
    term: Arc<AtomicI64>,
}

/// Data of one transaction.
#[derive(Debug, Default)]
pub struct Commit {
    /// Changes of the state.
    pub changes: Changes,
    /// Events of jobs.
    pub events: Vec<(String, JobEvent)>,
    /// Log lines: splayd, number of the report, arrival, block.
    pub logs: Vec<(String, u64, u64, LogBatch)>,
    /// New states of result files; `None`: the file is removed.
    pub results: BTreeMap<ResultKey, Option<ResultRow>>,
    /// Parts of result files for the database.
    pub parts: Vec<ResultPart>,
    /// Work of jobs on single splayds.
    pub counters: Vec<(String, Vec<CounterRow>)>,
    /// Join tokens that get a use back.
    pub returned_uses: Vec<String>,
    /// Views of jobs' instances.
    pub views: Vec<(String, Vec<InstanceView>)>,
    /// Jobs that have ended.
    pub finished: Vec<FinishedJob>,
    /// Jobs whose logs and results are removed.
    pub removed: Vec<String>,
    /// Jobs that are removed altogether.
    pub forgotten: Vec<String>,
    /// Splayds whose state has changed.
    pub availability: Vec<(String, Micros, SplaydState)>,
}

impl Commit {
    /// True if there is nothing to store.
    pub fn is_empty(&self) -> bool {
        self.changes == Changes::default()
            && self.events.is_empty()
            && self.logs.is_empty()
            && self.results.is_empty()
            && self.counters.is_empty()
            && self.returned_uses.is_empty()
            && self.views.is_empty()
            && self.finished.is_empty()
            && self.removed.is_empty()
            && self.forgotten.is_empty()
            && self.availability.is_empty()
    }
}

impl Store {
    /// Opens a database, `sqlite:PATH` or `postgres://...`, and applies missing migrations.
    pub async fn open(url: &str) -> Result<Store> {
        let store = Store::connect(url).await?;
        store.migrate().await?;
        Ok(store)
    }

    /// Connects to a database and leaves it in its version: an older controller may be using it.
    pub async fn connect(url: &str) -> Result<Store> {
        Store::connect_with(url, sqlite::is_remote(url)).await
    }

    async fn connect_with(url: &str, is_remote: bool) -> Result<Store> {
        let postgres = url.starts_with("postgres:") || url.starts_with("postgresql:");
        let seen = url_without_password(url);
        let failed = |error: sqlx::Error| {
            if postgres && postgres::is_tls_failure(&error) {
                StoreError::Unverified(seen.clone(), error)
            } else {
                StoreError::Open(seen.clone(), error)
            }
        };
        let pool = |connections: u32| {
            if postgres {
                Pool::postgres(url, connections)
            } else {
                Pool::sqlite(url, connections, is_remote)
            }
        };
        // SQLite allows one writer at a time, so writers wait for the single connection.
        let write = pool(if postgres { 4 } else { 1 }).map_err(failed)?;
        write.acquire().await.map_err(failed)?;
        Ok(Store {
            read: pool(4).map_err(failed)?,
            write,
            postgres,
            has_write_ahead_log: !postgres && !is_remote,
            term: Arc::default(),
        })
    }

    /// Opens an SQLite file.
    pub async fn open_file(path: &Path) -> Result<Store> {
        Store::open(&file_url(path)).await
    }

    async fn migrate(&self) -> Result<()> {
        let mut transaction = self.write.begin().await?;
        if self.postgres {
            // Only one controller at a time may migrate.
            transaction.execute("SELECT 1 FROM (SELECT pg_advisory_xact_lock(7305804385)) AS held").await?;
        }
        transaction.execute("CREATE TABLE IF NOT EXISTS schema_version (version BIGINT NOT NULL)").await?;
        let row = sqlx::query("SELECT MAX(version) FROM schema_version").fetch_one(&mut *transaction).await?;
        let version = row.try_get::<Option<i64>, _>(0)?.unwrap_or(0);
        if version > MIGRATIONS.len() as i64 {
            return Err(StoreError::Version(version, MIGRATIONS.len()));
        }
        for (number, migration) in (1i64..).zip(MIGRATIONS).skip(version as usize) {
            let text = if self.postgres { migration.replace("BLOB", "BYTEA") } else { migration.to_owned() };
            for statement in text.split(";\n") {
                sqlx::query(sqlx::AssertSqlSafe(statement.to_owned())).execute(&mut *transaction).await?;
            }
            sqlx::query("INSERT INTO schema_version (version) VALUES ($1)")
                .bind(number)
                .execute(&mut *transaction)
                .await?;
        }
        if version < job_settings::SCHEMA {
            job_settings::convert_jobs(&mut transaction).await?;
        }
        if version < MIGRATIONS.len() as i64 {
            job_pages::fill_submission_times(&mut transaction).await?;
            submissions::fill_from_earlier_jobs(&mut transaction).await?;
        }
        Ok(transaction.commit().await?)
    }

    /// Writes a snapshot of the SQLite database to a new file.
    pub async fn copy_to(&self, path: &Path) -> Result<()> {
        sqlx::query("VACUUM INTO $1").bind(path.display().to_string()).execute(&self.read).await?;
        Ok(())
    }

    /// Describes damage of an SQLite database; `None`: there is none.
    pub async fn damage(&self) -> Result<Option<String>> {
        let row = sqlx::query("PRAGMA quick_check(1)").fetch_one(&self.write).await?;
        Ok(Some(row.try_get::<String, _>(0)?).filter(|text| text != "ok"))
    }

    /// Closes all connections. SQLite then needs no file beside the database.
    pub async fn close(self) {
        self.read.close().await;
        self.write.close().await;
    }

    /// Begins a change. Fails if another controller has taken the lead: this one may have been stopped for a while, or a
    /// connection pooler keeps a lock for it that it has lost.
    async fn begin(&self) -> Result<Transaction> {
        let mut transaction =
            if self.postgres { self.write.begin().await? } else { sqlite::begin(&self.write).await? };
        let term = self.term.load(Ordering::Relaxed);
        if term > 0 {
            // The next leader changes the key of the row, and waits for this lock.
            let text = "SELECT term FROM leadership WHERE term = $1 FOR KEY SHARE";
            let row = sqlx::query(text).bind(term).fetch_optional(&mut *transaction).await?;
            row.ok_or(StoreError::Deposed)?;
        }
        Ok(transaction)
    }

    /// Returns an error if the database does not answer.
    pub async fn ping(&self) -> Result<()> {
        sqlx::query("SELECT 1").execute(&self.read).await?;
        Ok(())
    }

    /// Stores all of a commit, or nothing.
    pub async fn commit(&self, commit: &Commit) -> Result<()> {
        let mut transaction = self.begin().await?;
        let connection: &mut Connection = &mut transaction;
        let changes = &commit.changes;
        let rows = changes
            .splayds
            .iter()
            .map(|record| vec![text(&record.id), text(&record.key), json(record)])
            .collect();
        upsert(connection, "splayds", &["id", "public_key", "data"], 1, rows).await?;
        let rows = changes.specs.iter().map(|spec| vec![text(&spec.id), json(spec)]).collect();
        upsert(connection, "jobs", &["id", "spec"], 1, rows).await?;
        let rows = changes.progress.iter().map(|(job, progress)| vec![text(job), json(progress)]).collect();
        upsert(connection, "job_states", &["job", "data"], 1, rows).await?;
        let rows = changes
            .hosts
            .iter()
            .map(|(job, splayd, host)| vec![text(job), text(splayd), json(host)])
            .collect();
        upsert(connection, "job_hosts", &["job", "splayd", "data"], 2, rows).await?;
        let rows = commit
            .events
            .iter()
            .map(|(job, event)| {
                vec![text(job), number(event.number), Value::Text(to_json::<StoredEvent, _>(event))]
            })
            .collect();
        upsert(connection, "job_events", &["job", "number", "data"], 2, rows).await?;
        let block = |(splayd, sequence, arrival, batch): &(String, u64, u64, LogBatch)| {
            vec![
                text(&batch.job),
                text(splayd),
                number(*sequence),
                number(batch.first_us),
                number(batch.last_us),
                number(batch.lines.into()),
                number(*arrival),
                Value::Bytes(batch.data.to_vec()),
            ]
        };
        let columns = ["job", "splayd", "sequence", "first_us", "last_us", "line_count", "arrival", "data"];
        upsert(connection, "logs", &columns, 3, commit.logs.iter().map(block).collect()).await?;
        results::store_parts(connection, &commit.parts).await?;
        results::store_rows(connection, &commit.results).await?;
        counters::add(connection, &commit.counters).await?;
        for token in &commit.returned_uses {
            let query = sqlx::query("UPDATE join_tokens SET used = used - 1 WHERE id = $1 AND used > 0");
            query.bind(token.clone()).execute(&mut *connection).await?;
        }
        views::replace(connection, &commit.views).await?;
        for job in &commit.removed {
            results::remove_job_data(connection, job).await?;
        }
        let rows = commit
            .availability
            .iter()
            .map(|(splayd, at, state)| {
                vec![text(splayd), number(*at), Value::Text(to_json::<StoredSplaydState, _>(state))]
            })
            .collect();
        upsert(connection, "splayd_states", &["splayd", "at_us", "state"], 2, rows).await?;
        let rows = commit.finished.iter().map(finished::row).collect();
        upsert(connection, "finished_jobs", &finished::COLUMNS, 1, rows).await?;
        for job in &commit.finished {
            submissions::measure_record(connection, &job.summary.id).await?;
        }
        for job in &commit.forgotten {
            submissions::forget_job(connection, job).await?;
        }
        let rows = changes
            .sequences
            .iter()
            .map(|(splayd, sequence)| vec![text(splayd), number(*sequence)])
            .collect();
        upsert(connection, "sequences", &["splayd", "sequence"], 1, rows).await?;
        Ok(transaction.commit().await?)
    }

    /// Returns all splayds as offline, with the number of their last report.
    pub async fn splayds(&self) -> Result<Vec<Splayd>> {
        let rows = sqlx::query("SELECT splayd, sequence FROM sequences").fetch_all(&self.write).await?;
        let mut sequences: HashMap<String, u64> = HashMap::new();
        for row in rows {
            sequences.insert(row.try_get(0)?, row.try_get::<i64, _>(1)? as u64);
        }
        let rows = sqlx::query("SELECT data FROM splayds").fetch_all(&self.write).await?;
        let splayd = |row: &AnyRow| {
            let Some(record) = set_aside(parse_record::<SplaydRecord>("splayds", row.try_get(0)?)) else {
                return Ok(None);
            };
            let sequence = sequences.get(&record.id).copied().unwrap_or(0);
            Ok(Some(Splayd::new(record, sequence)))
        };
        rows.iter().filter_map(|row| splayd(row).transpose()).collect()
    }

    /// Returns the splayd with a public key.
    pub async fn splayd_by_key(&self, key: &str) -> Result<Option<SplaydRecord>> {
        let query = sqlx::query("SELECT data FROM splayds WHERE public_key = $1").bind(key.to_owned());
        let row = query.fetch_optional(&self.read).await?;
        row.map(|row| parse_record("splayds", row.try_get(0)?)).transpose()
    }

    /// Returns the last `most` changes of a splayd's state, oldest first.
    pub async fn availability(&self, splayd: &str, most: u32) -> Result<Vec<SplaydChange>> {
        let text = "SELECT at_us, state FROM splayd_states WHERE splayd = $1 ORDER BY at_us DESC LIMIT $2";
        let query = sqlx::query(text).bind(splayd.to_owned()).bind(i64::from(most));
        let change = |row: &AnyRow| {
            let state = parse_form::<StoredSplaydState, _>("splayd_states", row.try_get(1)?)?;
            Ok(SplaydChange { at: row.try_get::<i64, _>(0)? as f64 / 1e6, state })
        };
        query.fetch_all(&self.read).await?.iter().rev().map(change).collect()
    }

    /// Returns the jobs that have not ended, or ended a short time ago.
    pub async fn jobs(&self) -> Result<Vec<Job>> {
        // The condition ignores the parameter, which only `job` needs.
        let jobs = "NOT EXISTS (SELECT 1 FROM finished_jobs WHERE finished_jobs.job = jobs.id) AND $1 = ''";
        let hosts =
            "NOT EXISTS (SELECT 1 FROM finished_jobs WHERE finished_jobs.job = job_hosts.job) AND $1 = ''";
        self.load_jobs(jobs, hosts, "").await
    }

    async fn load_jobs(&self, which: &str, hosts_of: &str, id: &str) -> Result<Vec<Job>> {
        let mut hosts: HashMap<String, BTreeMap<String, Host>> = HashMap::new();
        let text = format!("SELECT job, splayd, data FROM job_hosts WHERE {hosts_of}");
        let query = sqlx::query(sqlx::AssertSqlSafe(text)).bind(id.to_owned());
        for row in query.fetch_all(&self.write).await? {
            if let Some(host) = set_aside(parse_record("job_hosts", row.try_get(2)?)) {
                hosts.entry(row.try_get(0)?).or_default().insert(row.try_get(1)?, host);
            }
        }
        let text =
            format!("SELECT spec, data FROM jobs JOIN job_states ON jobs.id = job_states.job WHERE {which}");
        let query = sqlx::query(sqlx::AssertSqlSafe(text)).bind(id.to_owned());
        let mut jobs = Vec::new();
        for row in query.fetch_all(&self.write).await? {
            let spec = parse_record::<JobSpec>("jobs", row.try_get(0)?);
            let progress = parse_record::<JobProgress>("job_states", row.try_get(1)?);
            let (Some(spec), Some(mut progress)) = (set_aside(spec), set_aside(progress)) else { continue };
            crate::stored::complete_kill_cause(&mut progress.kill_cause, progress.state, &progress.why);
            let churn = spec.followed_churn.as_ref().or(spec.submission.churn.as_ref());
            let churn = churn.map(|churn| expand_schedule(churn, spec.seed())).transpose();
            let Some(churn) = set_aside(churn.map_err(|error| StoreError::Record("jobs", error))) else {
                continue;
            };
            let hosts = hosts.remove(&spec.id).unwrap_or_default();
            jobs.push(Job::new(spec, progress, hosts, churn));
        }
        Ok(jobs)
    }

    /// Returns the events of a job after number `after`.
    pub async fn events(&self, job: &str, after: u64, most: u32) -> Result<Vec<JobEvent>> {
        let text = "SELECT data FROM job_events WHERE job = $1 AND number > $2 ORDER BY number LIMIT $3";
        let query = sqlx::query(text).bind(job.to_owned()).bind(after as i64).bind(i64::from(most));
        let rows = query.fetch_all(&self.read).await?;
        let event = |row: &AnyRow| Ok(set_aside(parse_form::<StoredEvent, _>("job_events", row.try_get(0)?)));
        rows.iter().filter_map(|row| event(row).transpose()).collect()
    }

    /// Returns all builds of native libraries.
    pub async fn native(&self) -> Result<Vec<NativeLib>> {
        let text = "SELECT name, os, architecture, sha256, bytes, added_us FROM native ORDER BY added_us";
        let rows = sqlx::query(text).fetch_all(&self.read).await?;
        let library = |row: &AnyRow| {
            Ok(NativeLib {
                name: row.try_get(0)?,
                os: row.try_get(1)?,
                architecture: row.try_get(2)?,
                sha256: row.try_get(3)?,
                bytes: row.try_get::<i64, _>(4)? as u64,
                added_at: row.try_get::<i64, _>(5)? as f64 / 1e6,
            })
        };
        rows.iter().map(library).collect()
    }

    /// Stores the description of a build. Its bytes are stored as a file.
    pub async fn add_native(&self, library: &NativeLib) -> Result<()> {
        let columns = ["sha256", "name", "os", "architecture", "bytes", "added_us"];
        let row = vec![
            text(&library.sha256),
            text(&library.name),
            text(&library.os),
            text(&library.architecture),
            number(library.bytes),
            number((library.added_at * 1e6) as u64),
        ];
        let mut transaction = self.begin().await?;
        upsert(&mut transaction, "native", &columns, 1, vec![row]).await?;
        Ok(transaction.commit().await?)
    }

    /// Executes one statement. Returns true if it has changed a row.
    async fn change(&self, query: sqlx::query::Query<'_, Any, AnyArguments>) -> Result<bool> {
        let mut transaction = self.begin().await?;
        let changed = query.execute(&mut *transaction).await?.rows_affected() > 0;
        transaction.commit().await?;
        Ok(changed)
    }
}

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

fn number(number: u64) -> Value {
    Value::Number(number as i64)
}

fn json<T: Serialize>(value: &T) -> Value {
    Value::Text(serde_json::to_string(value).expect("records have text keys only"))
}

fn parse_record<T: DeserializeOwned>(table: &'static str, text: String) -> Result<T> {
    serde_json::from_str(&text).map_err(|error| unreadable(table, &text, &error))
}

/// Reads a value of the API from its stored form `F`.
fn parse_form<F: Form<T>, T>(table: &'static str, text: String) -> Result<T> {
    from_json::<F, T>(&text).map_err(|error| unreadable(table, &text, &error))
}

fn unreadable(table: &'static str, text: &str, error: &serde_json::Error) -> StoreError {
    let start: String = text.chars().take(60).collect();
    StoreError::Record(table, format!("{start}...: {error}"))
}

/// Leaves out a record that cannot be read, and names it: the others must not wait for it. It stays in the database.
fn set_aside<T>(record: Result<T>) -> Option<T> {
    record.inspect_err(|error| tracing::error!("left out: {error}")).ok()
}

/// Returns a database's address without its parameters, which can have a password like its user.
fn url_without_password(url: &str) -> String {
    if url.starts_with("sqlite:") {
        return url.to_owned();
    }
    // A text of another form can have a password anywhere.
    let Some((scheme @ ("postgres" | "postgresql"), rest)) = url.split_once("://") else {
        return "...".to_owned();
    };
    let (authority, behind) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let path = &behind[..behind.find(['?', '#']).unwrap_or(behind.len())];
    match authority.rsplit_once('@') {
        Some((user, host)) => format!("{scheme}://{}:...@{host}{path}", user.split(':').next().unwrap_or("")),
        // A password with a `/` or `?` ends the authority too early.
        None if rest.contains('@') => format!("{scheme}://..."),
        // Keywords such as `password=`, or a password where the port belongs.
        None if authority.contains('=') || !has_port_or_none(authority) => format!("{scheme}://..."),
        None => format!("{scheme}://{authority}{path}"),
    }
}

fn has_port_or_none(authority: &str) -> bool {
    authority.ends_with(']') || authority.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::url_without_password;

    #[test]
    fn messages_have_no_passwords() {
        for (url, shown) in [
            ("sqlite:/var/a.db?mode=rwc", "sqlite:/var/a.db?mode=rwc"),
            (
                "postgres://ann:secret@db.example.org:5432/splay",
                "postgres://ann:...@db.example.org:5432/splay",
            ),
            ("postgres://db.example.org/splay?user=ann&password=secret", "postgres://db.example.org/splay"),
            ("postgres://db.example.org?password=secret", "postgres://db.example.org"),
            ("postgres://ann@db/splay?sslpassword=secret", "postgres://ann:...@db/splay"),
            ("postgres://ann:secret/x@db/splay", "postgres://..."),
            ("postgres://db/splay?password=secret@x", "postgres://..."),
            ("host=db password=secret", "..."),
            ("host=db password=secret://x", "..."),
            ("postgres://host=db password=secret", "postgres://..."),
            ("postgres://ann:secret/splay", "postgres://..."),
            ("postgres://[::1]/splay", "postgres://[::1]/splay"),
        ] {
            assert_eq!(url_without_password(url), shown);
        }
    }
}
