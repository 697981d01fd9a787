//! Submitting and stopping jobs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::submission::Submission;

/// `POST /jobs` as JSON. With `multipart/form-data`, the part `job` has this without `files`, and each part
/// `file` is a file with its relative path as the file name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
pub struct Submit {
    /// Options of the job.
    pub submission: Submission,
    /// Path of the program among `files`.
    pub app: String,
    /// The program, its modules and data.
    pub files: Vec<SubmitFile>,
    /// Names of the native libraries that the job uses. The controller sends each splayd the build for its
    /// system.
    pub native: Vec<String>,
}

/// A file of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SubmitFile {
    /// Relative path in the job's folder, without `..` and leading `/`.
    pub path: String,
    /// The content in base64.
    pub base64: String,
}

/// Response to `POST /jobs` and `POST /jobs/ID/resubmit`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Submitted {
    /// Identifier of the job.
    pub id: String,
    /// Seed for all random choices. It's a string because JSON parsers lose precision above 2^53.
    pub seed: String,
}

/// `POST /jobs/ID/kill`; the body may be absent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
pub struct Kill {
    /// Becomes part of the job's `why`.
    pub reason: String,
    /// Seconds for `job.on_stop` hooks, 0 to 3600, instead of the job's own `grace_time`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grace_time: Option<f64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_submission_may_be_short_and_never_misspelt() {
        let text = r#"{"app":"a.lua","files":[{"path":"a.lua","base64":""}],"submission":{"instances":3}}"#;
        assert_eq!(serde_json::from_str::<Submit>(text).unwrap().submission.instances, 3);
        let error = serde_json::from_str::<Submit>(r#"{"submission":{"instance":3}}"#).unwrap_err();
        assert!(error.to_string().contains("unknown field `instance`"), "{error}");
    }
}
