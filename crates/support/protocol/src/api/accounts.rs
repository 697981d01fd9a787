//! Users, logins, tokens and the audit log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Permissions of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Has full access to all jobs.
    Admin,
    /// Has full access to their own jobs, and can view splayds.
    User,
    /// Reads all jobs, their logs and the splayds.
    ReadOnly,
}

/// `POST /login`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// Name of the user.
    pub user: String,
    /// Password.
    pub password: String,
}

/// A login. `POST /logout` ends it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LoggedIn {
    /// Token for the `Authorization` header of later requests.
    pub token: String,
    /// Time at which the token expires.
    pub expires_at: f64,
    /// The user who has logged in.
    pub user: User,
}

/// A user: `GET /users`, `GET /users/me`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct User {
    /// Name of the user.
    pub name: String,
    /// Permissions.
    pub role: Role,
    /// Time of creation.
    pub created_at: f64,
    /// Maximum number of seats across all of the user's jobs. Unlimited if not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_seats: Option<u32>,
    /// Maximum seat-hours that the user may use in 30 days. Unlimited if not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_seat_hours: Option<f64>,
}

/// `POST /users` (admin).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// 1 to 64 characters: letters, digits, `.`, `_`, `-`.
    pub name: String,
    /// At least 8 characters.
    pub password: String,
    /// Permissions.
    pub role: Role,
}

/// `PATCH /users/NAME`: an admin changes any user, other users change their own password. A new password ends
/// all logins and API tokens of the user.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeUser {
    /// Present password: required for the own one.
    pub old_password: Option<String>,
    /// New password.
    pub password: Option<String>,
    /// New permissions (admin).
    pub role: Option<Role>,
    /// Seats that all jobs of the user may hold together (admin); 0: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_seats: Option<u32>,
    /// Seat-hours that the user may use in 30 days (admin); 0: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_seat_hours: Option<f64>,
}

/// `POST /tokens`: makes an API token for programs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// Purpose of the token.
    pub name: String,
    /// Lifetime in seconds, at most a year.
    pub expires_in: f64,
    /// The token can only read `/metrics`, instead of having all of the user's permissions.
    #[serde(default)]
    pub metrics_only: bool,
}

/// An API token: `GET /tokens`, `DELETE /tokens/ID`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Token {
    /// Identifier.
    pub id: String,
    /// Purpose of the token.
    pub name: String,
    /// Owner.
    pub user: String,
    /// Time of creation.
    pub created_at: f64,
    /// Time at which it expires.
    pub expires_at: f64,
    /// The token can only read `/metrics`.
    #[serde(default)]
    pub metrics_only: bool,
}

/// The response to `POST /tokens`. No other response includes the secret.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CreatedToken {
    /// The secret.
    pub token: String,
    /// The token's metadata.
    pub about: Token,
}

/// `POST /join-tokens` (admin): makes a token with which splayds enrol.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NewJoinToken {
    /// Number of splayds that may enrol.
    pub uses: u32,
    /// Lifetime in seconds.
    pub expires_in: f64,
    /// Address of the controller for splayds, `https://host:port`; absent: the configured one.
    pub url: Option<String>,
}

impl Default for NewJoinToken {
    fn default() -> Self {
        NewJoinToken { uses: 1, expires_in: 7.0 * 86400.0, url: None }
    }
}

/// A join token without its secret: `GET /join-tokens`, `DELETE /join-tokens/ID`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JoinTokenInfo {
    /// Identifier.
    pub id: String,
    /// Number of splayds that may enrol.
    pub uses: u32,
    /// Number of splayds that have enrolled.
    pub used: u32,
    /// Time of creation.
    pub created_at: f64,
    /// Time at which it expires.
    pub expires_at: f64,
    /// An admin has revoked it.
    pub revoked: bool,
}

/// The response to `POST /join-tokens`. No other response includes the secret.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CreatedJoinToken {
    /// The token to pass to `splayd join` on each machine: [`crate::join::JoinToken`].
    pub join: String,
    /// The token's metadata.
    pub about: JoinTokenInfo,
}

/// An entry of the audit log: `GET /audit?limit=N` (admin).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AuditEntry {
    /// Identifier.
    #[serde(default)]
    pub id: String,
    /// Time of the action.
    pub at: f64,
    /// The user, or empty if there is none (after a failed login, for example).
    pub user: String,
    /// Address of the client.
    pub address: String,
    /// Kind of action: `login`, `job.submit` ...
    pub action: String,
    /// Target of the action.
    pub target: String,
    /// Outcome and other details.
    pub detail: String,
}
