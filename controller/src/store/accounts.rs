//! Users, tokens, join tokens and the audit log. The store keeps only digests of secrets.

use sha2::{Digest as _, Sha256};
use splay_protocol::api::{AuditEntry, JoinTokenInfo, Role, Token, User};
use sqlx::Row as _;
use sqlx::any::AnyRow;

use super::{Result, Store, StoreError, json, number, text, upsert};
use crate::state::{Micros, SplaydRecord};

/// A user with the hashed password.
#[derive(Debug, Clone)]
pub struct UserRow {
    /// Fields that the API shows.
    pub user: User,
    /// Argon2 hash in text form.
    pub password: String,
}

/// Purpose of a token; it decides what the token may do, and how it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenKind {
    /// Token of a login; a logout ends it.
    Session,
    /// Token for programs.
    Api,
    /// Token that can only read the metrics.
    Metrics,
}

impl TokenKind {
    fn name(self) -> &'static str {
        match self {
            TokenKind::Session => "session",
            TokenKind::Api => "api",
            TokenKind::Metrics => "metrics",
        }
    }

    fn read(row: &AnyRow, column: usize) -> Result<TokenKind> {
        let name: String = row.try_get(column)?;
        let mut kinds = [TokenKind::Session, TokenKind::Api, TokenKind::Metrics].into_iter();
        kinds
            .find(|kind| kind.name() == name)
            .ok_or_else(|| StoreError::Record("tokens", format!("the kind `{name}`")))
    }
}

/// Reason why a join token is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum JoinTokenError {
    /// No token has this identifier and secret.
    #[error("the join token is not known here")]
    Unknown,
    /// As many splayds have enrolled as the token allows.
    #[error("the join token is used up")]
    UsedUp,
    /// The token's lifetime is over.
    #[error("the join token has expired")]
    Expired,
    /// An administrator has revoked the token.
    #[error("the join token was revoked")]
    Revoked,
}

/// Returns the digest under which a random secret is stored. A secret has 256 random bits, so it
/// needs no salt.
pub fn hash_secret(secret: &str) -> String {
    hex::encode(Sha256::digest(secret.as_bytes()))
}

fn role(text: &str) -> Result<Role> {
    match text {
        "admin" => Ok(Role::Admin),
        "user" => Ok(Role::User),
        "read-only" => Ok(Role::ReadOnly),
        _ => Err(StoreError::Record("users", format!("the role `{text}`"))),
    }
}

fn role_name(role: Role) -> String {
    match role {
        Role::Admin => "admin",
        Role::User => "user",
        Role::ReadOnly => "read-only",
    }
    .to_owned()
}

fn seconds(row: &AnyRow, column: usize) -> Result<f64> {
    Ok(row.try_get::<i64, _>(column)? as f64 / 1e6)
}

fn user(row: &AnyRow) -> Result<UserRow> {
    let role = role(&row.try_get::<String, _>(1)?)?;
    let user = User {
        name: row.try_get(0)?,
        role,
        created_at: seconds(row, 3)?,
        max_seats: None,
        max_seat_hours: None,
    };
    Ok(UserRow { user, password: row.try_get(2)? })
}

fn token(row: &AnyRow) -> Result<Token> {
    Ok(Token {
        id: row.try_get(0)?,
        name: row.try_get(1)?,
        user: row.try_get(2)?,
        created_at: seconds(row, 3)?,
        expires_at: seconds(row, 4)?,
        metrics_only: TokenKind::read(row, 5)? == TokenKind::Metrics,
    })
}

impl Store {
    /// Returns a user by name, with the password hash.
    pub async fn user(&self, name: &str) -> Result<Option<UserRow>> {
        let query = sqlx::query("SELECT name, role, password, created_us FROM users WHERE name = $1")
            .bind(name.to_owned());
        query.fetch_optional(&self.read).await?.map(|row| user(&row)).transpose()
    }

    /// Returns all users, oldest first.
    pub async fn users(&self) -> Result<Vec<UserRow>> {
        let text = "SELECT name, role, password, created_us FROM users ORDER BY created_us, name";
        sqlx::query(text).fetch_all(&self.read).await?.iter().map(user).collect()
    }

    /// Adds a user. Returns false if the name is taken.
    pub async fn add_user(&self, row: &UserRow) -> Result<bool> {
        let text = "INSERT INTO users (name, role, password, created_us) VALUES ($1, $2, $3, $4) ON CONFLICT (name) DO NOTHING";
        let query = sqlx::query(text)
            .bind(row.user.name.clone())
            .bind(role_name(row.user.role))
            .bind(row.password.clone())
            .bind((row.user.created_at * 1e6) as i64);
        self.change(query).await
    }

    /// Changes a user. A new password ends all tokens of the user.
    pub async fn change_user(&self, name: &str, role: Option<Role>, password: Option<String>) -> Result<()> {
        let mut transaction = self.begin().await?;
        if let Some(role) = role {
            let query = sqlx::query("UPDATE users SET role = $1 WHERE name = $2");
            query.bind(role_name(role)).bind(name.to_owned()).execute(&mut *transaction).await?;
        }
        if let Some(password) = password {
            let query = sqlx::query("UPDATE users SET password = $1 WHERE name = $2");
            query.bind(password).bind(name.to_owned()).execute(&mut *transaction).await?;
            let query = sqlx::query("DELETE FROM tokens WHERE user_name = $1");
            query.bind(name.to_owned()).execute(&mut *transaction).await?;
        }
        Ok(transaction.commit().await?)
    }

    /// Removes a user with all tokens.
    pub async fn remove_user(&self, name: &str) -> Result<bool> {
        let mut transaction = self.begin().await?;
        let query = sqlx::query("DELETE FROM tokens WHERE user_name = $1").bind(name.to_owned());
        query.execute(&mut *transaction).await?;
        let query = sqlx::query("DELETE FROM users WHERE name = $1").bind(name.to_owned());
        let found = query.execute(&mut *transaction).await?.rows_affected() > 0;
        transaction.commit().await?;
        Ok(found)
    }

    /// Stores a token under the digest of its secret.
    pub async fn add_token(&self, kind: TokenKind, about: &Token, hash: &str) -> Result<()> {
        let text = "INSERT INTO tokens (id, hash, user_name, kind, name, created_us, expires_us) VALUES ($1, $2, $3, $4, $5, $6, $7)";
        let query = sqlx::query(text)
            .bind(about.id.clone())
            .bind(hash.to_owned())
            .bind(about.user.clone())
            .bind(kind.name().to_owned())
            .bind(about.name.clone())
            .bind((about.created_at * 1e6) as i64)
            .bind((about.expires_at * 1e6) as i64);
        self.change(query).await?;
        Ok(())
    }

    /// Returns a valid token with its user.
    pub async fn token_user(&self, hash: &str, now: Micros) -> Result<Option<(User, Token, TokenKind)>> {
        let text = "SELECT users.name, users.role, users.password, users.created_us, \
                    tokens.id, tokens.name, tokens.created_us, tokens.expires_us, tokens.kind FROM tokens \
                    JOIN users ON users.name = tokens.user_name WHERE tokens.hash = $1 AND tokens.expires_us > $2";
        let query = sqlx::query(text).bind(hash.to_owned()).bind(now as i64);
        let Some(row) = query.fetch_optional(&self.read).await? else { return Ok(None) };
        let kind = TokenKind::read(&row, 8)?;
        let token = Token {
            id: row.try_get(4)?,
            name: row.try_get(5)?,
            user: row.try_get(0)?,
            created_at: seconds(&row, 6)?,
            expires_at: seconds(&row, 7)?,
            metrics_only: kind == TokenKind::Metrics,
        };
        Ok(Some((user(&row)?.user, token, kind)))
    }

    /// Gives a token a later end, in seconds since 1970.
    pub async fn renew_token(&self, id: &str, expires_at: f64) -> Result<()> {
        let query = sqlx::query("UPDATE tokens SET expires_us = $1 WHERE id = $2");
        self.change(query.bind((expires_at * 1e6) as i64).bind(id.to_owned())).await.map(drop)
    }

    /// Returns the API tokens of one user, or of all users.
    pub async fn tokens(&self, user: Option<&str>) -> Result<Vec<Token>> {
        let text = "SELECT id, name, user_name, created_us, expires_us, kind FROM tokens \
                    WHERE kind <> 'session' AND (user_name = $1 OR $1 = '') ORDER BY created_us, id";
        let query = sqlx::query(text).bind(user.unwrap_or("").to_owned());
        query.fetch_all(&self.read).await?.iter().map(token).collect()
    }

    /// Deletes a token. Returns false if it does not exist.
    pub async fn remove_token(&self, id: &str) -> Result<bool> {
        let query = sqlx::query("DELETE FROM tokens WHERE id = $1").bind(id.to_owned());
        self.change(query).await
    }

    /// Deletes expired tokens.
    pub async fn remove_expired_tokens(&self, now: Micros) -> Result<()> {
        self.change(sqlx::query("DELETE FROM tokens WHERE expires_us <= $1").bind(now as i64)).await?;
        Ok(())
    }

    /// Stores a join token under the digest of its secret.
    pub async fn add_join_token(&self, about: &JoinTokenInfo, hash: &str) -> Result<()> {
        let text = "INSERT INTO join_tokens (id, hash, uses, used, created_us, expires_us, revoked) VALUES ($1, $2, $3, 0, $4, $5, 0)";
        let query = sqlx::query(text)
            .bind(about.id.clone())
            .bind(hash.to_owned())
            .bind(i64::from(about.uses))
            .bind((about.created_at * 1e6) as i64)
            .bind((about.expires_at * 1e6) as i64);
        self.change(query).await?;
        Ok(())
    }

    /// Returns all join tokens, oldest first.
    pub async fn join_tokens(&self) -> Result<Vec<JoinTokenInfo>> {
        let text =
            "SELECT id, uses, used, created_us, expires_us, revoked FROM join_tokens ORDER BY created_us, id";
        let rows = sqlx::query(text).fetch_all(&self.read).await?;
        let about = |row: &AnyRow| {
            Ok(JoinTokenInfo {
                id: row.try_get(0)?,
                uses: row.try_get::<i64, _>(1)? as u32,
                used: row.try_get::<i64, _>(2)? as u32,
                created_at: seconds(row, 3)?,
                expires_at: seconds(row, 4)?,
                revoked: row.try_get::<i64, _>(5)? != 0,
            })
        };
        rows.iter().map(about).collect()
    }

    /// Revokes a join token. Returns false if it does not exist.
    pub async fn revoke_join_token(&self, id: &str) -> Result<bool> {
        let query = sqlx::query("UPDATE join_tokens SET revoked = 1 WHERE id = $1").bind(id.to_owned());
        self.change(query).await
    }

    /// Uses a join token once and stores the new splayd, in one transaction.
    pub async fn enrol(
        &self,
        id: &str,
        secret: &str,
        record: &SplaydRecord,
        now: Micros,
    ) -> Result<std::result::Result<(), JoinTokenError>> {
        let mut transaction = self.begin().await?;
        let used = "UPDATE join_tokens SET used = used + 1 \
                    WHERE id = $1 AND hash = $2 AND revoked = 0 AND expires_us > $3 AND used < uses";
        let hash = hash_secret(secret);
        let query = sqlx::query(used).bind(id.to_owned()).bind(hash.clone()).bind(now as i64);
        if query.execute(&mut *transaction).await?.rows_affected() == 0 {
            let query =
                sqlx::query("SELECT revoked, expires_us FROM join_tokens WHERE id = $1 AND hash = $2");
            let row = query.bind(id.to_owned()).bind(hash).fetch_optional(&mut *transaction).await?;
            let Some(row) = row else { return Ok(Err(JoinTokenError::Unknown)) };
            let (revoked, expires): (i64, i64) = (row.try_get(0)?, row.try_get(1)?);
            return Ok(Err(match (revoked != 0, expires <= now as i64) {
                (true, _) => JoinTokenError::Revoked,
                (_, true) => JoinTokenError::Expired,
                _ => JoinTokenError::UsedUp,
            }));
        }
        let row = vec![text(&record.id), text(&record.key), json(record)];
        upsert(&mut transaction, "splayds", &["id", "public_key", "data"], 1, vec![row]).await?;
        transaction.commit().await?;
        Ok(Ok(()))
    }

    /// Adds an entry to the audit log.
    pub async fn audit(&self, entry: &AuditEntry) -> Result<()> {
        let row = vec![
            text(&entry.id),
            number((entry.at * 1e6) as u64),
            text(&entry.user),
            text(&entry.address),
            text(&entry.action),
            text(&entry.target),
            text(&entry.detail),
        ];
        let columns = ["id", "at_us", "user_name", "address", "action", "target", "detail"];
        let mut transaction = self.begin().await?;
        upsert(&mut transaction, "audit", &columns, 1, vec![row]).await?;
        Ok(transaction.commit().await?)
    }

    /// Returns the last entries of the audit log, oldest first; `before`: only those before this one. `None`: there is no
    /// such entry.
    pub async fn audit_entries(&self, most: u32, before: Option<&str>) -> Result<Option<Vec<AuditEntry>>> {
        let mut end = (i64::MAX, String::new());
        if let Some(id) = before {
            let query = sqlx::query("SELECT at_us FROM audit WHERE id = $1").bind(id.to_owned());
            let Some(row) = query.fetch_optional(&self.read).await? else { return Ok(None) };
            end = (row.try_get(0)?, id.to_owned());
        }
        let text = "SELECT at_us, user_name, address, action, target, detail, id FROM audit \
                    WHERE at_us < $1 OR (at_us = $1 AND id < $2) ORDER BY at_us DESC, id DESC LIMIT $3";
        let query = sqlx::query(text).bind(end.0).bind(end.1).bind(i64::from(most));
        let rows = query.fetch_all(&self.read).await?;
        let entry = |row: &AnyRow| {
            Ok(AuditEntry {
                at: seconds(row, 0)?,
                user: row.try_get(1)?,
                address: row.try_get(2)?,
                action: row.try_get(3)?,
                target: row.try_get(4)?,
                detail: row.try_get(5)?,
                id: row.try_get(6)?,
            })
        };
        rows.iter().rev().map(entry).collect::<Result<_>>().map(Some)
    }
}
