//! Connections to either kind of database, which run the same queries.
//!
//! The store's queries and rows are those of sqlx's `Any` driver. That driver's own pool can only be configured through a URL,
//! though, and so always sends PostgreSQL the parameter `extra_float_digits`, which PgBouncer rejects by default. This pool opens
//! its connections with each database's own options instead, and hands queries to the same backends as `Any` does.

use std::ops::{Deref, DerefMut};

use futures_util::future::{BoxFuture, ready};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use sqlx::any::{AnyQueryResult, AnyRow, AnyStatement, AnyTypeInfo};
use sqlx::pool::PoolConnection;
use sqlx::postgres::PgPoolOptions;
use sqlx::sqlite::SqlitePoolOptions;
use sqlx::{
    Any, Either, Error, Execute, Executor, PgPool, Postgres, SqlSafeStr as _, SqlStr, Sqlite, SqlitePool,
};
use sqlx_core::any::AnyConnectionBackend;

use super::{postgres, sqlite};

#[derive(Debug, Clone)]
pub(super) enum Pool {
    Sqlite(SqlitePool),
    Postgres(PgPool),
}

impl Pool {
    /// Doesn't connect yet.
    pub fn postgres(url: &str, connections: u32) -> Result<Pool, Error> {
        let options = PgPoolOptions::new().max_connections(connections);
        Ok(Pool::Postgres(options.connect_lazy_with(postgres::options(url)?)))
    }

    /// Doesn't connect yet.
    pub fn sqlite(url: &str, connections: u32, is_remote: bool) -> Result<Pool, Error> {
        if !url.starts_with("sqlite:") {
            return Err(Error::Configuration(
                "its address must begin with `sqlite:` or `postgres://`".into(),
            ));
        }
        let options = SqlitePoolOptions::new()
            .max_connections(connections)
            // Whoever has the connection may be waiting for a lock.
            .acquire_timeout(sqlite::LOCK_TIMEOUT)
            .after_connect(move |connection, _| sqlite::configure(connection, is_remote).boxed());
        Ok(Pool::Sqlite(options.connect_lazy_with(url.parse()?)))
    }

    pub async fn acquire(&self) -> Result<Connection, Error> {
        Ok(match self {
            Pool::Sqlite(pool) => Connection::Sqlite(pool.acquire().await?),
            // This future takes 8 kB. Without the box, each splayd's session would keep room for it.
            Pool::Postgres(pool) => Connection::Postgres(Box::pin(pool.acquire()).await?),
        })
    }

    pub async fn begin(&self) -> Result<Transaction, Error> {
        self.acquire().await?.begin(None).await
    }

    pub async fn close(&self) {
        match self {
            Pool::Sqlite(pool) => pool.close().await,
            Pool::Postgres(pool) => pool.close().await,
        }
    }
}

#[derive(Debug)]
pub(super) enum Connection {
    Sqlite(PoolConnection<Sqlite>),
    Postgres(PoolConnection<Postgres>),
}

impl Connection {
    fn backend(&mut self) -> &mut dyn AnyConnectionBackend {
        match self {
            Connection::Sqlite(connection) => &mut **connection,
            Connection::Postgres(connection) => &mut **connection,
        }
    }

    /// Whether sqlx counts an open transaction.
    pub fn is_in_transaction(&mut self) -> bool {
        self.backend().is_in_transaction()
    }

    /// Without a `statement`, sqlx makes a savepoint if it counts an open transaction.
    pub async fn begin(self, statement: Option<&'static str>) -> Result<Transaction, Error> {
        // If this fails or is cancelled, dropping the transaction rolls back whatever has begun.
        let mut transaction = Transaction { connection: self, is_open: true };
        transaction.backend().begin(statement.map(|text| text.into_sql_str())).await?;
        Ok(transaction)
    }
}

/// It's rolled back when it's dropped.
#[derive(Debug)]
pub(super) struct Transaction {
    connection: Connection,
    is_open: bool,
}

impl Transaction {
    pub async fn commit(mut self) -> Result<(), Error> {
        self.backend().commit().await?;
        self.is_open = false;
        Ok(())
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if self.is_open {
            self.backend().start_rollback();
        }
    }
}

impl Deref for Transaction {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.connection
    }
}

impl DerefMut for Transaction {
    fn deref_mut(&mut self) -> &mut Connection {
        &mut self.connection
    }
}

type Answers<'e> = BoxStream<'e, Result<Either<AnyQueryResult, AnyRow>, Error>>;

impl<'c> Executor<'c> for &'c mut Connection {
    type Database = Any;

    fn fetch_many<'e, 'q: 'e, E>(self, mut query: E) -> Answers<'e>
    where
        'c: 'e,
        E: 'q + Execute<'q, Any>,
    {
        let is_persistent = query.persistent();
        match query.take_arguments() {
            Ok(arguments) => self.backend().fetch_many(query.sql(), is_persistent, arguments),
            Err(error) => stream::iter([Err(Error::Encode(error))]).boxed(),
        }
    }

    fn fetch_optional<'e, 'q: 'e, E>(self, mut query: E) -> BoxFuture<'e, Result<Option<AnyRow>, Error>>
    where
        'c: 'e,
        E: 'q + Execute<'q, Any>,
    {
        let is_persistent = query.persistent();
        match query.take_arguments() {
            Ok(arguments) => self.backend().fetch_optional(query.sql(), is_persistent, arguments),
            Err(error) => ready(Err(Error::Encode(error))).boxed(),
        }
    }

    fn prepare_with<'e>(
        self,
        sql: SqlStr,
        types: &'e [AnyTypeInfo],
    ) -> BoxFuture<'e, Result<AnyStatement, Error>>
    where
        'c: 'e,
    {
        self.backend().prepare_with(sql, types)
    }
}

impl<'p> Executor<'p> for &'p Pool {
    type Database = Any;

    /// The store only asks for all rows at once, so they needn't be streamed.
    fn fetch_many<'e, 'q: 'e, E>(self, query: E) -> Answers<'e>
    where
        'p: 'e,
        E: 'q + Execute<'q, Any>,
    {
        let answers = async move {
            let mut connection = self.acquire().await?;
            let answers: Vec<_> = connection.fetch_many(query).try_collect().await?;
            Ok(stream::iter(answers).map(Ok))
        };
        answers.try_flatten_stream().boxed()
    }

    fn fetch_optional<'e, 'q: 'e, E>(self, query: E) -> BoxFuture<'e, Result<Option<AnyRow>, Error>>
    where
        'p: 'e,
        E: 'q + Execute<'q, Any>,
    {
        async move { self.acquire().await?.fetch_optional(query).await }.boxed()
    }

    fn prepare_with<'e>(
        self,
        sql: SqlStr,
        types: &'e [AnyTypeInfo],
    ) -> BoxFuture<'e, Result<AnyStatement, Error>>
    where
        'p: 'e,
    {
        async move { self.acquire().await?.prepare_with(sql, types).await }.boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn waiting_for_a_connection_takes_little_room_in_a_session() {
        let pool = Pool::sqlite("sqlite::memory:", 1, false).unwrap();
        assert!(size_of_val(&pool.acquire()) < 4096);
    }
}
