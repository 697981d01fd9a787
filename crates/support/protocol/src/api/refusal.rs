//! Error responses.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Body of every error response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ErrorBody {
    /// The error.
    pub error: ErrorDetail,
}

/// An error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ErrorDetail {
    /// Machine-readable error code.
    pub code: ErrorCode,
    /// One-line, human-readable message.
    pub message: String,
}

/// Kinds of errors, each with one HTTP status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// 400: the request is invalid; the message names the field.
    BadRequest,
    /// 401: the token is missing, unknown or expired.
    Unauthorized,
    /// 403: the user lacks the permission.
    Forbidden,
    /// 404: the object does not exist.
    NotFound,
    /// 405: the path doesn't support this method.
    MethodNotAllowed,
    /// 409: the object exists already, or its state does not allow the action.
    Conflict,
    /// 413: the body is too long, or the controller has no room for it.
    TooLarge,
    /// 429: too many failed logins, queued jobs or open streams; the message gives the wait time or the limit.
    TooMany,
    /// 500: an internal error; see the controller's log for details.
    Internal,
    /// 503: the controller is shutting down, cannot reach the leader, or has a full disk.
    Unavailable,
}
