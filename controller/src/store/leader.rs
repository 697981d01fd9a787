//! Elects a leader among the controllers on one database. The leader holds an advisory lock of PostgreSQL, and a term in
//! the row of `leadership`.
//!
//! The lock alone is not enough. A connection pooler can lend the connection that holds it to another controller, and keeps it
//! after the leader's end. A leader that was stopped for a while writes before it notices that it has lost the lock. So
//! each change of the data checks the term, which the next leader raises. The check locks the row until the change ends, so the
//! next leader first ends the open transactions of a silent one.
//!
//! A standby takes over when the leader's last heartbeat is 10 s old. Among themselves the controllers trust
//! the certificate that the leader writes into the database.

use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sqlx::{Connection as _, PgConnection, Row as _};

use super::{Result, Store, StoreError, postgres};

/// Key of the leader's lock.
const LEADER_LOCK_KEY: i64 = 7_305_804_386;

/// Interval at which a standby controller tries to lead, and the leader checks its lock.
pub const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// After this time without an answer, the database may have given the lock to another controller.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// After this time without a sign of the leader, PostgreSQL closes its connection and frees the
/// lock. Longer than [`ANSWER_TIMEOUT`] with [`LEADER_CHECK_INTERVAL`], so that the old leader gives
/// up before another one leads.
const DEAD_PEER_TIMEOUT: Duration = Duration::from_secs(10);

/// A standby controller logs that it waits when the leader's last heartbeat is older than this.
const LATE_HEARTBEAT: Duration = Duration::from_secs(3);

/// Error of PostgreSQL after `lock_timeout`.
const LOCK_NOT_AVAILABLE: &str = "55P03";

/// Microseconds since 1970 on the database's clock, which all controllers share.
const DATABASE_TIME: &str = "CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000000 AS BIGINT)";

/// The leader's lock and term. The lock belongs to the connection: if the connection is lost, another controller can lead.
#[derive(Debug)]
pub struct Leadership {
    connection: PgConnection,
    term: i64,
}

impl Leadership {
    /// Shows that this controller lives, until it has lost the lead.
    pub async fn wait_until_lost(mut self) -> StoreError {
        loop {
            tokio::time::sleep(LEADER_CHECK_INTERVAL).await;
            match tokio::time::timeout(ANSWER_TIMEOUT, self.renew()).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => return error,
                Err(_) => return StoreError::Silent(ANSWER_TIMEOUT.as_secs()),
            }
        }
    }

    async fn renew(&mut self) -> Result<()> {
        let text = format!(
            "UPDATE leadership SET renewed_us = {DATABASE_TIME}, backend = pg_backend_pid() WHERE term = $1"
        );
        let query = sqlx::query(sqlx::AssertSqlSafe(text)).bind(self.term);
        match query.execute(&mut self.connection).await?.rows_affected() {
            0 => Err(StoreError::Deposed),
            _ => Ok(()),
        }
    }
}

/// Address and secret of the leader, for the standby controllers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leader {
    /// URL at which the other controllers reach it.
    pub url: String,
    /// SHA-256 of its certificate, in hexadecimal.
    pub fingerprint: String,
    /// Secret that proves that another controller forwards a request.
    pub secret: String,
}

/// Makes PostgreSQL notice that this machine has lost its power or its network. By default TCP takes
/// two hours for that. Settings that the server does not have are left out.
async fn detect_dead_client(connection: &mut PgConnection) -> Result<()> {
    let seconds = DEAD_PEER_TIMEOUT.as_secs();
    let settings = format!(
        "SELECT set_config(known.name, wanted.value, false) FROM pg_settings AS known JOIN (VALUES \
         ('tcp_keepalives_idle', '{}'), ('tcp_keepalives_interval', '2'), ('tcp_keepalives_count', '3'), \
         ('tcp_user_timeout', '{}')) AS wanted (name, value) ON known.name = wanted.name",
        seconds - 2 * 3,
        seconds * 1000
    );
    sqlx::query(sqlx::AssertSqlSafe(settings)).execute(connection).await?;
    Ok(())
}

/// Ends the leader's connections to the database if it has sent no heartbeat for too long: it was stopped, its machine is gone,
/// or a pooler keeps its connections. Controllers that know no terms have term 0 and keep the lock.
///
/// A timeout of the server would not do: `idle_in_transaction_session_timeout` misses a client that stops within a statement.
async fn disconnect_silent_leader(connection: &mut PgConnection) -> Result<()> {
    let text = format!("SELECT {DATABASE_TIME} - renewed_us FROM leadership WHERE term > 0");
    let Some(row) = sqlx::query(sqlx::AssertSqlSafe(text)).fetch_optional(&mut *connection).await? else {
        return Ok(());
    };
    let silence = Duration::from_micros(row.try_get::<i64, _>(0)?.max(0) as u64);
    let (seconds, most) = (silence.as_secs(), DEAD_PEER_TIMEOUT.as_secs());
    if silence <= DEAD_PEER_TIMEOUT {
        if silence > LATE_HEARTBEAT {
            tracing::warn!(
                "the leader has sent no heartbeat for {seconds} s: this controller waits until {most} s"
            );
        }
        return Ok(());
    }
    // The holder of the advisory lock, and transactions that have checked or changed the term. Backups only read the table.
    let text = format!(
        "SELECT pg_terminate_backend(pid) FROM (SELECT DISTINCT locks.pid FROM pg_locks AS locks, leadership \
         WHERE locks.granted AND locks.pid <> pg_backend_pid() \
         AND locks.database = (SELECT oid FROM pg_database WHERE datname = current_database()) \
         AND (locks.locktype = 'advisory' AND locks.objsubid = 1 \
              AND (CAST(locks.classid AS BIGINT) << 32) + CAST(locks.objid AS BIGINT) = $1 \
           OR locks.relation = CAST('leadership' AS regclass) AND locks.mode IN ('RowShareLock', 'RowExclusiveLock')) \
         AND leadership.renewed_us < {DATABASE_TIME} - {}) AS holders",
        DEAD_PEER_TIMEOUT.as_micros()
    );
    let ended = sqlx::query(sqlx::AssertSqlSafe(text)).bind(LEADER_LOCK_KEY).fetch_all(connection).await?;
    tracing::warn!(
        connections = ended.len(),
        "the leader has sent no heartbeat for {seconds} s: this controller ends its connections to the database"
    );
    Ok(())
}

/// Begins the next term and returns it; `None`: the leader may still live, or one of its transactions is open.
async fn raise_term(connection: &mut PgConnection) -> Result<Option<i64>> {
    let mut transaction = connection.begin().await?;
    sqlx::query("SET LOCAL lock_timeout = '500ms'").execute(&mut *transaction).await?;
    // Behind a pooler, the lock can be one that the present leader holds.
    let text = format!(
        "UPDATE leadership SET term = term + 1, renewed_us = {DATABASE_TIME}, backend = pg_backend_pid() \
         WHERE renewed_us < {DATABASE_TIME} - {} \
         OR NOT EXISTS (SELECT 1 FROM pg_stat_activity WHERE pid = leadership.backend) RETURNING term",
        DEAD_PEER_TIMEOUT.as_micros()
    );
    match sqlx::query(sqlx::AssertSqlSafe(text)).fetch_optional(&mut *transaction).await {
        Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(LOCK_NOT_AVAILABLE) => {
            tracing::warn!("this controller waits for an open transaction of the last leader");
            transaction.rollback().await?;
            Ok(None)
        }
        raised => {
            let term = raised?.map(|row| row.try_get(0)).transpose()?;
            transaction.commit().await?;
            Ok(term)
        }
    }
}

impl Store {
    /// Tries to take the lead. From then on, the changes of this store need it.
    pub async fn try_lead(&self, url: &str) -> Result<Option<Leadership>> {
        let attempt = tokio::time::timeout(ANSWER_TIMEOUT, self.take_lock_and_term(url)).await;
        attempt.unwrap_or(Err(StoreError::Silent(ANSWER_TIMEOUT.as_secs())))
    }

    async fn take_lock_and_term(&self, url: &str) -> Result<Option<Leadership>> {
        let mut connection = PgConnection::connect_with(&postgres::options(url)?).await?;
        detect_dead_client(&mut connection).await?;
        let query = sqlx::query("SELECT pg_try_advisory_lock($1)").bind(LEADER_LOCK_KEY);
        let acquired: bool = query.fetch_one(&mut connection).await?.try_get(0)?;
        if acquired {
            if let Some(term) = raise_term(&mut connection).await? {
                self.term.store(term, Ordering::Relaxed);
                return Ok(Some(Leadership { connection, term }));
            }
            let query = sqlx::query("SELECT pg_advisory_unlock($1)").bind(LEADER_LOCK_KEY);
            query.execute(&mut connection).await?;
        }
        disconnect_silent_leader(&mut connection).await?;
        Ok(None)
    }

    /// True if several controllers can share this database.
    pub fn is_shared(&self) -> bool {
        self.postgres
    }

    /// Stores the new leader for the other controllers.
    pub async fn set_leader(&self, leader: &Leader) -> Result<()> {
        self.set("leader", leader).await
    }

    /// Returns the current or last leader.
    pub async fn leader(&self) -> Result<Option<Leader>> {
        self.setting("leader").await
    }
}
