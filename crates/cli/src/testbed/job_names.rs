//! Finds the job that a user means by its identifier, the start of that, its name, or `latest`.
//!
//! The commands that take a job can kill it or delete its results, so a word that fits several jobs is refused, whichever way it
//! fits them. For the same reason, a name or `latest` only fits the user's own jobs, although an administrator sees everyone's.

use splay_common::failure::Failure;
use splay_protocol::api::{ErrorCode, JobSummary, User};

use super::client::Client;

const LATEST: &str = "latest";

/// An error lists this many of the jobs that fit.
const MAX_LISTED: usize = 5;

/// Returns the identifier of the job.
pub fn find(client: &Client, wanted: &str) -> Result<String, Failure> {
    // A whole identifier needs no list, which can be long.
    if is_identifier(wanted) {
        return Ok(wanted.to_owned());
    }
    let jobs: Vec<JobSummary> = client.get("/jobs")?;
    let me: User = client.get("/users/me")?;
    choose(&jobs, &me.name, wanted).map(str::to_owned)
}

fn is_identifier(word: &str) -> bool {
    word.strip_prefix('j')
        .is_some_and(|rest| rest.len() == 12 && rest.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// `jobs` are in the order of their submission.
fn choose<'a>(jobs: &'a [JobSummary], user: &str, wanted: &str) -> Result<&'a str, Failure> {
    let latest = jobs.iter().rfind(|job| wanted == LATEST && job.owner == user).map(|job| &job.id);
    let mut fitting = Vec::new();
    for job in jobs.iter().rev() {
        // An unset shell variable gives an empty word, which is the start of every identifier.
        let is_named = job.name == wanted && job.owner == user;
        if !wanted.is_empty() && (job.id.starts_with(wanted) || is_named || Some(&job.id) == latest) {
            fitting.push(job.id.as_str());
        }
    }
    let (code, message) = match fitting[..] {
        [id] => return Ok(id),
        [] if wanted == LATEST => (ErrorCode::NotFound, format!("{user} hasn't submitted a job")),
        [] => (ErrorCode::NotFound, format!("there is no job `{wanted}` (see `splay jobs`)")),
        _ => {
            let count = fitting.len();
            let newest = fitting[..count.min(MAX_LISTED)].join(", ");
            (
                ErrorCode::Conflict,
                format!("`{wanted}` fits {count} jobs, so give an ID; the newest are {newest}"),
            )
        }
    };
    Err(Failure::Refused { code, message })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jobs(all: &[(&str, &str, &str)]) -> Vec<JobSummary> {
        let job = |(id, name, owner): &(&str, &str, &str)| {
            let job = serde_json::json!({
                "id": id, "name": name, "owner": owner, "state": "ended", "why": "", "instances": 1, "running": 0,
                "finished": 1, "failed": 0, "submitted_at": 1.0,
            });
            serde_json::from_value(job).unwrap()
        };
        all.iter().map(job).collect()
    }

    #[test]
    fn a_word_must_fit_exactly_one_job() {
        let jobs = jobs(&[
            ("j12", "ring", "ann"),
            ("j13", "ring", "ann"),
            ("j2", "j12", "ann"),
            ("j3", "tree", "bob"),
        ]);
        let chosen = |user, wanted| choose(&jobs, user, wanted).map_err(|failure| failure.to_string());
        assert_eq!(chosen("bob", "tree"), Ok("j3"));
        assert!(chosen("eve", "latest").unwrap_err().contains("eve hasn't submitted a job"));
        assert_eq!(chosen("ann", "j13"), Ok("j13"));
        assert_eq!(chosen("ann", "latest"), Ok("j2"));
        assert_eq!(chosen("bob", "latest"), Ok("j3"));
        for (wanted, error) in [
            ("ring", "`ring` fits 2 jobs, so give an ID; the newest are j13, j12"),
            ("j1", "`j1` fits 2 jobs"),
            ("j12", "the newest are j2, j12"),
            ("tre", "there is no job `tre`"),
            ("tree", "there is no job `tree`"),
        ] {
            assert!(chosen("ann", wanted).unwrap_err().contains(error), "{wanted}");
        }
    }

    #[test]
    fn neither_an_empty_word_nor_a_job_named_latest_misleads() {
        assert!(choose(&jobs(&[("j1", "ring", "ann")]), "ann", "").is_err());
        assert!(choose(&jobs(&[("j1", "latest", "ann"), ("j2", "ring", "ann")]), "ann", "latest").is_err());
    }
}
