//! Handlers for users, tokens, join tokens and the audit log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::{Extension, Json};
use serde::Deserialize;
use splay_protocol::api::{
    AuditEntry, ChangeUser, CreatedJoinToken, CreatedToken, ErrorCode, JoinTokenInfo, LoggedIn, Login,
    NewJoinToken, NewToken, NewUser, Role, Token, User,
};
use splay_protocol::join::JoinToken;

use super::page::{self, Page, PageParams};
use super::{ApiError, ApiResult, ApiState, Caller, JsonBody, QueryParams};
use crate::clock::now_us;
use crate::hub::Hub;
use crate::peer::PeerAddress;
use crate::secrets::{hash_password, random_id, random_secret, verify_password};
use crate::state::{Event, UserLimit, removed_owner};
use crate::store::{Store, StoreError, TokenKind, UserRow, hash_secret};

/// A login ends this long after its last use.
const SESSION_SECONDS: f64 = 12.0 * 3600.0;

/// A login is renewed at most this often, because that writes to the database.
const RENEWAL_SECONDS: f64 = 600.0;

/// Longest lifetime of an API token, a join token, or a login that is renewed.
const MAX_TOKEN_SECONDS: f64 = 366.0 * 86400.0;

/// Failed logins before further attempts are delayed. The limit per address is higher, because many
/// users can share one.
const MAX_USER_FAILURES: u32 = 5;
const MAX_ADDRESS_FAILURES: u32 = 20;

/// The delay doubles with each failure up to this limit.
const MAX_LOGIN_DELAY_SECONDS: u64 = 300;

/// Time after the last failure until the count starts again.
const FAILURE_LIFETIME: Duration = Duration::from_secs(900);

fn now() -> f64 {
    now_us() as f64 / 1e6
}

impl ApiState {
    /// Returns a valid token with its user, and renews the token if it's a login.
    pub(super) async fn authenticate(&self, hash: &str) -> Result<Option<(User, Token)>, StoreError> {
        let Some((user, token, kind)) = self.store.token_user(hash, now_us()).await? else { return Ok(None) };
        let renewed = (now() + SESSION_SECONDS).min(token.created_at + MAX_TOKEN_SECONDS);
        if kind == TokenKind::Session
            && renewed > token.expires_at + RENEWAL_SECONDS
            && let Err(error) = self.store.renew_token(&token.id, renewed).await
        {
            // The login is still valid, and may be needed to make room on a full disk.
            tracing::debug!(%error, "a login was not renewed");
        }
        Ok(Some((user, token)))
    }

    /// Seconds until the next login attempt is allowed.
    fn login_delay_seconds(&self, key: &str, most: u32) -> u64 {
        let failures = self.failures.lock().expect("nothing panics while it is held");
        let Some((count, last)) = failures.get(key).filter(|(count, _)| *count >= most) else { return 0 };
        let wait =
            1u64.checked_shl(count - most).unwrap_or(MAX_LOGIN_DELAY_SECONDS).min(MAX_LOGIN_DELAY_SECONDS);
        wait.saturating_sub(last.elapsed().as_secs())
    }

    fn record_failure(&self, keys: [&str; 2]) {
        let mut failures = self.failures.lock().expect("nothing panics while it is held");
        failures.retain(|_, (_, last)| last.elapsed() < FAILURE_LIFETIME);
        for key in keys {
            let entry = failures.entry(key.to_owned()).or_insert((0, Instant::now()));
            *entry = (entry.0 + 1, Instant::now());
        }
    }

    async fn verify(&self, password: String, hash: Option<String>) -> bool {
        let _permit = self.hashing.acquire().await;
        let check = move || verify_password(&password, hash.as_deref());
        tokio::task::spawn_blocking(check).await.unwrap_or(false)
    }

    async fn hash(&self, password: String) -> ApiResult<String> {
        let _permit = self.hashing.acquire().await;
        let hashed = tokio::task::spawn_blocking(move || hash_password(&password)).await;
        hashed.map_err(|_| ApiError::new(ErrorCode::Internal, "the password could not be hashed"))
    }
}

pub async fn login(
    State(app): State<Arc<ApiState>>,
    Extension(PeerAddress(peer)): Extension<PeerAddress>,
    JsonBody(login): JsonBody<Login>,
) -> ApiResult<Json<LoggedIn>> {
    if login.user.len() > 64 {
        return Err(ApiError::new(ErrorCode::BadRequest, "user: at most 64 characters"));
    }
    let address = peer.to_string();
    let keys = [format!("user {}", login.user), format!("address {address}")];
    let wait = app
        .login_delay_seconds(&keys[0], MAX_USER_FAILURES)
        .max(app.login_delay_seconds(&keys[1], MAX_ADDRESS_FAILURES));
    if wait > 0 {
        return Err(ApiError::new(
            ErrorCode::TooMany,
            format!("too many failed logins: try again in {wait} s"),
        ));
    }
    let row = app.store.user(&login.user).await?;
    if !app.verify(login.password, row.as_ref().map(|row| row.password.clone())).await {
        app.record_failure([&keys[0], &keys[1]]);
        app.audit_as("", &address, "login", &login.user, "refused").await?;
        return Err(ApiError::new(ErrorCode::Unauthorized, "user or password is wrong"));
    }
    let user = row.expect("verified against its hash").user;
    app.failures.lock().expect("nothing panics while it is held").remove(&keys[0]);
    let secret = random_secret();
    let about = Token {
        id: random_id("t"),
        name: "login".to_owned(),
        user: user.name.clone(),
        created_at: now(),
        expires_at: now() + SESSION_SECONDS,
        metrics_only: false,
    };
    // A user must be able to log in and delete data on a full disk.
    let (store, hash) = (&app.store, hash_secret(&secret));
    app.config.disk.insist(store, || store.add_token(TokenKind::Session, &about, &hash)).await?;
    app.config.disk.insist(store, || store.trim_logins(&user.name, app.config.user_tokens)).await?;
    app.audit_as(&user.name, &address, "login", &user.name, "").await?;
    Ok(Json(LoggedIn { token: secret, expires_at: about.expires_at, user }))
}

pub async fn logout(State(app): State<Arc<ApiState>>, caller: Caller) -> ApiResult<StatusCode> {
    app.store.remove_token(&caller.token.id).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub async fn me(State(app): State<Arc<ApiState>>, caller: Caller) -> ApiResult<Json<User>> {
    Ok(Json(limited(caller.user, &user_limits(&app.store).await?)))
}

pub async fn users(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    QueryParams(page): QueryParams<PageParams>,
) -> ApiResult<Page<User>> {
    caller.admin()?;
    let limits = user_limits(&app.store).await?;
    let users = app.store.users().await?.into_iter().map(|row| limited(row.user, &limits)).collect();
    page.cut(users, |user| user.name.clone())
}

/// Checks the name of a user.
pub fn check_name(name: &str) -> Result<(), String> {
    let good = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if (1..=64).contains(&name.len()) && name.bytes().all(good) {
        Ok(())
    } else {
        Err("name: 1 to 64 letters, digits, `.`, `_` or `-` are allowed".to_owned())
    }
}

/// Checks the length of a password.
pub fn check_password(password: &str) -> Result<(), String> {
    if (8..=1024).contains(&password.chars().count()) {
        Ok(())
    } else {
        Err("password: at least 8 characters are needed, and at most 1024 taken".to_owned())
    }
}

pub async fn add_user(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    JsonBody(new): JsonBody<NewUser>,
) -> ApiResult<(StatusCode, Json<User>)> {
    caller.admin()?;
    check_name(&new.name).map_err(ApiError::bad)?;
    check_password(&new.password).map_err(ApiError::bad)?;
    let user =
        User { name: new.name, role: new.role, created_at: now(), max_seats: None, max_seat_hours: None };
    let password = app.hash(new.password).await?;
    if !app.store.add_user(&UserRow { user: user.clone(), password }).await? {
        return Err(ApiError::new(ErrorCode::Conflict, format!("there is a user `{}` already", user.name)));
    }
    app.audit(&caller, "user.add", &user.name, "").await?;
    Ok((StatusCode::CREATED, Json(user)))
}

pub async fn change_user(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(name): Path<String>,
    JsonBody(change): JsonBody<ChangeUser>,
) -> ApiResult<Json<User>> {
    let own = caller.user.name == name;
    if !own || change.role.is_some() || change.max_seats.is_some() || change.max_seat_hours.is_some() {
        caller.admin()?;
    }
    if change.max_seat_hours.is_some_and(|hours| !(0.0..=1e9).contains(&hours)) {
        return Err(ApiError::bad("max_seat_hours: 0 to 1000000000 are allowed"));
    }
    let row = app.store.user(&name).await?.ok_or_else(|| ApiError::missing("user", &name))?;
    if change.role.is_some_and(|role| role != Role::Admin) {
        check_other_admin(&app.store, &name).await?;
    }
    let password = match change.password {
        Some(password) => {
            check_password(&password).map_err(ApiError::bad)?;
            if own && !app.verify(change.old_password.unwrap_or_default(), Some(row.password)).await {
                return Err(ApiError::new(ErrorCode::Forbidden, "old_password is wrong"));
            }
            Some(app.hash(password).await?)
        }
        None => None,
    };
    app.store.change_user(&name, change.role, password).await?;
    if change.max_seats.is_some() || change.max_seat_hours.is_some() {
        let mut limits = user_limits(&app.store).await?;
        let limit = limits.entry(name.clone()).or_default();
        if let Some(seats) = change.max_seats {
            limit.seats = Some(seats).filter(|seats| *seats > 0);
        }
        if let Some(hours) = change.max_seat_hours {
            limit.seat_hours = Some(hours).filter(|hours| *hours > 0.0);
        }
        limits.retain(|_, limit| *limit != UserLimit::default());
        app.store.set(USER_LIMITS, &limits).await?;
        app.hub.apply(Event::UserLimits(limits)).await??;
    }
    app.audit(&caller, "user.change", &name, "").await?;
    let row = app.store.user(&name).await?.ok_or_else(|| ApiError::missing("user", &name))?;
    Ok(Json(limited(row.user, &user_limits(&app.store).await?)))
}

/// Name of the setting with the limits of users.
const USER_LIMITS: &str = "user_limits";

/// Returns the limits of users, by name. Users without a limit are missing.
pub async fn user_limits(store: &Store) -> Result<BTreeMap<String, UserLimit>, StoreError> {
    Ok(store.setting(USER_LIMITS).await?.unwrap_or_default())
}

/// Adds the limits of a user.
fn limited(user: User, limits: &BTreeMap<String, UserLimit>) -> User {
    let UserLimit { seats, seat_hours } = limits.get(&user.name).copied().unwrap_or_default();
    User { max_seats: seats, max_seat_hours: seat_hours, ..user }
}

/// Refuses a change that would leave no administrator.
async fn check_other_admin(store: &Store, name: &str) -> ApiResult<()> {
    let users = store.users().await?;
    if users.iter().any(|row| row.user.role == Role::Admin && row.user.name != name) {
        Ok(())
    } else {
        Err(ApiError::new(ErrorCode::Conflict, format!("`{name}` is the only admin")))
    }
}

pub async fn remove_user(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(name): Path<String>,
) -> ApiResult<StatusCode> {
    caller.admin()?;
    let row = app.store.user(&name).await?.ok_or_else(|| ApiError::missing("user", &name))?;
    if row.user.role == Role::Admin {
        check_other_admin(&app.store, &name).await?;
    }
    app.store.remove_user(&name).await?;
    release_jobs(&app.store, &app.hub, &name).await?;
    app.audit(&caller, "user.remove", &name, "").await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends the jobs of a removed user, and keeps all of its jobs and its limits from a new user of the same name.
async fn release_jobs(store: &Store, hub: &Hub, name: &str) -> ApiResult<()> {
    let mut limits = user_limits(store).await?;
    if limits.remove(name).is_some() {
        store.set(USER_LIMITS, &limits).await?;
    }
    hub.apply(Event::UserRemoved(name.to_owned())).await??;
    Ok(store.rename_owner(name, &removed_owner(name)).await?)
}

/// Does the same for owners of jobs who are no users. A controller that is killed can leave them.
pub async fn release_jobs_of_removed_users(store: &Store, hub: &Hub) -> ApiResult<()> {
    let users = store.users().await?;
    // The first administrator isn't stored yet, so nobody has been removed.
    if users.is_empty() {
        return Ok(());
    }
    let mut owners = store.owners().await?;
    let present = |state: &crate::state::State| {
        state.jobs().values().map(|job| job.spec.owner.clone()).collect::<Vec<_>>()
    };
    owners.extend(hub.query(present).await?);
    for row in users {
        owners.remove(&row.user.name);
    }
    for name in owners.iter().filter(|name| check_name(name).is_ok()) {
        tracing::info!("the jobs of the removed user {name} get another owner");
        release_jobs(store, hub, name).await?;
    }
    Ok(())
}

pub async fn tokens(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    QueryParams(page): QueryParams<PageParams>,
) -> ApiResult<Page<Token>> {
    let own = (caller.user.role != Role::Admin).then_some(caller.user.name.as_str());
    page.cut(app.store.tokens(own).await?, |token| token.id.clone())
}

fn check_expiry(seconds: f64) -> Result<(), String> {
    if (1.0..=MAX_TOKEN_SECONDS).contains(&seconds) {
        Ok(())
    } else {
        Err(format!("expires_in: must be between 1 s and a year, not {seconds}"))
    }
}

pub async fn add_token(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    JsonBody(new): JsonBody<NewToken>,
) -> ApiResult<(StatusCode, Json<CreatedToken>)> {
    check_expiry(new.expires_in).map_err(ApiError::bad)?;
    if new.name.is_empty() || new.name.chars().count() > 200 {
        return Err(ApiError::bad("name: 1 to 200 characters are needed"));
    }
    let (name, most) = (&caller.user.name, app.config.user_tokens);
    // Requests of one user take turns, or they could all see room for one more token.
    let _turn = app.token_requests.take(name).await;
    app.store.remove_expired_tokens(now_us()).await?;
    if app.store.tokens(Some(name)).await?.len() >= most as usize {
        let text = format!(
            "{name} has {most} API tokens, and may have no more (the controller's option max_user_tokens): \
             `splay tokens remove ID` makes room"
        );
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    let secret = random_secret();
    let about = Token {
        id: random_id("t"),
        name: new.name,
        user: caller.user.name.clone(),
        created_at: now(),
        expires_at: now() + new.expires_in,
        metrics_only: new.metrics_only,
    };
    let kind = if new.metrics_only { TokenKind::Metrics } else { TokenKind::Api };
    app.store.add_token(kind, &about, &hash_secret(&secret)).await?;
    app.audit(&caller, "token.add", &about.id, &about.name).await?;
    Ok((StatusCode::CREATED, Json(CreatedToken { token: secret, about })))
}

pub async fn remove_token(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<StatusCode> {
    let own = (caller.user.role != Role::Admin).then_some(caller.user.name.as_str());
    // A token of another user gets the same answer as an unknown one.
    if !app.store.tokens(own).await?.iter().any(|token| token.id == id) {
        return Err(ApiError::missing("token", &id));
    }
    app.store.remove_token(&id).await?;
    app.audit(&caller, "token.remove", &id, "").await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Creates a join token. `fingerprint` belongs to the certificate; empty: splayds trust the
/// system's root certificates.
pub async fn make_join_token(
    store: &Store,
    new: &NewJoinToken,
    url: &str,
    fingerprint: &str,
) -> Result<CreatedJoinToken, StoreError> {
    let secret = random_secret();
    let about = JoinTokenInfo {
        id: random_id("k"),
        uses: new.uses,
        used: 0,
        created_at: now(),
        expires_at: now() + new.expires_in,
        revoked: false,
    };
    store.add_join_token(&about, &hash_secret(&secret)).await?;
    let join = JoinToken {
        url: url.to_owned(),
        token: about.id.clone(),
        secret,
        fingerprint: fingerprint.to_owned(),
    };
    Ok(CreatedJoinToken { join: join.to_string(), about })
}

/// Checks the fields of a new join token.
pub fn check_join_token(new: &NewJoinToken) -> Result<(), String> {
    check_expiry(new.expires_in)?;
    if !(1..=1_000_000).contains(&new.uses) {
        return Err(format!("uses: must be between 1 and 1000000, not {}", new.uses));
    }
    match &new.url {
        Some(url) if !splay_protocol::join::is_controller_url(url) => {
            Err(format!("url: `{url}` is not of the form https://host:port"))
        }
        _ => Ok(()),
    }
}

pub async fn add_join_token(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    headers: axum::http::HeaderMap,
    JsonBody(new): JsonBody<NewJoinToken>,
) -> ApiResult<(StatusCode, Json<CreatedJoinToken>)> {
    caller.admin()?;
    check_join_token(&new).map_err(ApiError::bad)?;
    // A controller that listens on all addresses doesn't know its own, but the administrator has just reached it at one.
    let reached = headers.get("host").and_then(|host| Some(format!("https://{}", host.to_str().ok()?)));
    let reached = reached.filter(|url| {
        app.config.url.starts_with("https://localhost:") && splay_protocol::join::is_controller_url(url)
    });
    let url = new.url.clone().or(reached).unwrap_or_else(|| app.config.url.clone());
    let made = make_join_token(&app.store, &new, &url, &app.config.fingerprint).await?;
    app.audit(&caller, "join-token.add", &made.about.id, &format!("{} uses", new.uses)).await?;
    Ok((StatusCode::CREATED, Json(made)))
}

pub async fn join_tokens(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    QueryParams(page): QueryParams<PageParams>,
) -> ApiResult<Page<JoinTokenInfo>> {
    caller.admin()?;
    page.cut(app.store.join_tokens().await?, |token| token.id.clone())
}

pub async fn revoke_join_token(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<StatusCode> {
    caller.admin()?;
    if !app.store.revoke_join_token(&id).await? {
        return Err(ApiError::missing("join token", &id));
    }
    app.audit(&caller, "join-token.revoke", &id, "").await?;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuditParams {
    #[serde(default = "default_limit")]
    limit: u32,
    /// Identifier of the first entry of the page before.
    before: Option<String>,
}

fn default_limit() -> u32 {
    1000
}

pub async fn audit(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    QueryParams(params): QueryParams<AuditParams>,
) -> ApiResult<Page<AuditEntry>> {
    caller.admin()?;
    let AuditParams { limit, before } = params;
    if limit > 100_000 {
        return Err(ApiError::bad("query: limit: must be at most 100000"));
    }
    let found = app.store.audit_entries(limit + 1, before.as_deref()).await?;
    let found = found.ok_or_else(|| page::missing("before", &before.unwrap_or_default()))?;
    Ok(Page::of_latest(found, limit as usize, |entry| &entry.id))
}
