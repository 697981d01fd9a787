//! Handlers that submit jobs. They check everything that a user sends.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{FromRequest as _, Multipart, Path, Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, USER_AGENT};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest as _, Sha256};
use splay_import::churn::JobChurn;
use splay_import::text::decode_lossy;
use splay_model::groups::Groups;
use splay_model::quantity::{size_and_limit_text, size_text};
use splay_model::scenario::TestbedFaults;
use splay_model::topology::Topology;
use splay_protocol::api::{ErrorCode, FileInfo, Role, Submit, Submitted};
use splay_protocol::release::{RELEASE, check_submitter};
use splay_protocol::session::{EtcdAccess, encode};
use splay_protocol::submission::Submission;
use splay_protocol::submission::{CHURN_FILE, FAULTS_FILE, TOPOLOGY_FILE};

use super::mistakes::{self, ParsedParts};
use super::{ApiError, ApiResult, ApiState, Caller, JsonBody};
use crate::clock::now_us;
use crate::safe_path::is_safe_path;
use crate::secrets::{random_id, random_secret};
use crate::state::{JobSpec, NativeBuild};

const MAX_INSTANCES: u32 = 100_000;

/// Time limit for the expansion of a churn script.
const CHURN_EXPANSION_TIMEOUT: Duration = Duration::from_secs(20);

/// Most files of a job.
pub const MAX_FILES: usize = 10_000;

/// The start of a job can be so far in the past: its files took time to arrive, or the clock of its user is behind.
const MAX_PAST_SECONDS: f64 = 600.0;

pub async fn submit(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    request: Request,
) -> ApiResult<(StatusCode, Json<Submitted>)> {
    caller.writer()?;
    let _upload = app.uploads.take(&caller.user.name).await;
    let agent = request.headers().get(USER_AGENT).and_then(|value| value.to_str().ok());
    let command_release = agent.and_then(|agent| agent.strip_prefix("splay/")).map(str::to_owned);
    let kind = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or("");
    let (submit, mut files) = if kind.starts_with("multipart/form-data") {
        let form = Multipart::from_request(request, &()).await;
        let form = form.map_err(|error| ApiError::bad(format!("body: {}", error.body_text())))?;
        read_form(form, app.config.upload_bytes).await?
    } else {
        let body = JsonBody::<Submit>::from_request(request, &()).await;
        let JsonBody(mut submit) = body.map_err(|error| match error.code() {
            ErrorCode::TooLarge => body_too_large(app.config.upload_bytes),
            _ => error,
        })?;
        let mut files = Vec::new();
        for file in std::mem::take(&mut submit.files) {
            let data = STANDARD.decode(&file.base64);
            let data =
                data.map_err(|error| ApiError::bad(format!("files: `{}`: base64: {error}", file.path)))?;
            files.push((file.path, data));
        }
        (submit, files)
    };
    if let Some(release) = command_release {
        check_submitter(&release, RELEASE).map_err(ApiError::bad)?;
    }
    check_submission(&submit.submission).map_err(ApiError::bad)?;
    let topology = parsed_topology(&submit.submission).map_err(ApiError::bad)?;
    if let Some(topology) = &topology {
        files.push((TOPOLOGY_FILE.to_owned(), topology.to_text().into_bytes()));
    }
    let faults =
        submit.submission.faults.as_ref().map(|text| TestbedFaults::parse(&decode_lossy(text.as_bytes())));
    let faults = faults.transpose().map_err(|error| ApiError::bad(format!("submission.faults: {error}")))?;
    files.extend(submit.submission.faults.clone().map(|text| (FAULTS_FILE.to_owned(), text.into_bytes())));
    let spec = build_spec(&app, &caller, submit, &files, faults.as_ref()).await?;
    let churn = expand_churn(&spec).await?;
    let topology_limits_bandwidth = topology.is_some_and(|topology| topology.limits_bandwidth());
    let parts = ParsedParts { churn: churn.as_ref(), faults: faults.as_ref(), topology_limits_bandwidth };
    mistakes::check(&spec.submission, &parts).map_err(ApiError::bad)?;
    let digests = spec.files.iter().map(|file| file.sha256.clone());
    let kept = digests.zip(files).map(|(sha256, (_, data))| (sha256, data)).collect();
    submit_spec(&app, &caller, spec, churn, kept, "job.submit").await
}

async fn submit_spec(
    app: &ApiState,
    caller: &Caller,
    mut spec: JobSpec,
    churn: Option<JobChurn>,
    mut files: Vec<(String, Vec<u8>)>,
    action: &str,
) -> ApiResult<(StatusCode, Json<Submitted>)> {
    // Splayds read the schedule from a file. A stored job that is submitted again may lack it.
    if let Some(text) = spec.submission.churn.clone() {
        let file = describe_file(CHURN_FILE, text.as_bytes());
        files.push((file.sha256.clone(), text.into_bytes()));
        spec.files.retain(|file| file.path != CHURN_FILE);
        spec.files.push(file);
    }
    let (id, seed) = (spec.id.clone(), spec.seed.to_string());
    let detail = format!("{} x {}", spec.submission.instances, spec.submission.name);
    // The files can take minutes to arrive.
    let user = app.store.user(&caller.user.name).await?;
    if user.is_none_or(|row| row.user.created_at != caller.user.created_at) {
        let text = format!("the user {} was removed", caller.user.name);
        return Err(ApiError::new(ErrorCode::Unauthorized, text));
    }
    app.submissions.submit(spec, churn.map(|churn| churn.schedule), files).await?;
    app.audit(caller, action, &id, &detail).await?;
    Ok((StatusCode::CREATED, Json(Submitted { id, seed })))
}

/// Expands the churn script of a job. That can take long, so it runs on a thread of its own.
async fn expand_churn(spec: &JobSpec) -> ApiResult<Option<JobChurn>> {
    let Some(text) = spec.submission.churn.clone() else { return Ok(None) };
    let seed = spec.seed();
    let expanding = tokio::task::spawn_blocking(move || JobChurn::expand(&text, seed, Some(MAX_INSTANCES)));
    let expanded = tokio::time::timeout(CHURN_EXPANSION_TIMEOUT, expanding).await;
    let took = |_| {
        ApiError::bad(format!("churn: its expansion takes more than {} s", CHURN_EXPANSION_TIMEOUT.as_secs()))
    };
    let failed = |_| ApiError::new(ErrorCode::Internal, "churn: could not be expanded");
    let churn = expanded.map_err(took)?.map_err(failed)?;
    let churn = churn.map_err(|error| ApiError::bad(format!("churn {error}")))?;
    match churn.schedule.nodes() {
        nodes if nodes > MAX_INSTANCES => {
            Err(ApiError::bad(format!("churn: needs {nodes} instances; {MAX_INSTANCES} are allowed")))
        }
        _ => Ok(Some(churn)),
    }
}

/// Submits a job again with a new identifier. It gets a new seed unless the submission sets one.
pub async fn resubmit(
    State(app): State<Arc<ApiState>>,
    caller: Caller,
    Path(id): Path<String>,
) -> ApiResult<(StatusCode, Json<Submitted>)> {
    caller.writer()?;
    let _upload = app.uploads.take(&caller.user.name).await;
    let mut spec = super::jobs::visible_spec(&app, &caller, &id).await?;
    spec.id = random_id("j");
    spec.etcd = etcd_access(&spec.id, &spec.submission);
    spec.key = random_secret();
    spec.private = is_private(&spec.submission)?;
    spec.owner = caller.user.name.clone();
    spec.by_admin = caller.user.role == Role::Admin;
    spec.submitted_us = now_us();
    if spec.submission.seed.is_none() {
        (spec.seed, spec.is_reseeded) = (random_seed(), false);
    }
    (spec.submission.seeding, spec.followed_churn) = (None, None);
    // A start time in the past would mean "now".
    spec.submission.scheduled_at =
        spec.submission.scheduled_at.filter(|at| *at * 1e6 > spec.submitted_us as f64);
    let churn = expand_churn(&spec).await?;
    submit_spec(&app, &caller, spec, churn, Vec::new(), "job.resubmit").await
}

/// The body has more bytes than files of the allowed size can need.
fn body_too_large(upload_bytes: usize) -> ApiError {
    ApiError::new(
        ErrorCode::TooLarge,
        format!(
            "files: {} together are allowed (the controller's option max_upload_bytes), and the body has more",
            size_text(upload_bytes as u64)
        ),
    )
}

/// Checks number and size of a job's files.
fn check_size(files: usize, bytes: usize, upload_bytes: usize) -> Result<(), String> {
    if files > MAX_FILES {
        return Err(format!("files: {files} files are too many: at most {MAX_FILES} are allowed"));
    }
    if bytes > upload_bytes {
        let (bytes, most) = size_and_limit_text(bytes as u64, upload_bytes as u64);
        return Err(format!(
            "files: {bytes} together are too much: at most {most} are allowed (the controller's option max_upload_bytes)"
        ));
    }
    Ok(())
}

async fn read_form(mut form: Multipart, upload_bytes: usize) -> ApiResult<(Submit, Vec<(String, Vec<u8>)>)> {
    let wrong = |error: axum::extract::multipart::MultipartError| match error.status() {
        StatusCode::PAYLOAD_TOO_LARGE => body_too_large(upload_bytes),
        _ => ApiError::bad(format!("body: {}", error.body_text())),
    };
    let (mut submit, mut files) = (None, Vec::new());
    while let Some(field) = form.next_field().await.map_err(wrong)? {
        match field.name() {
            Some("job") => {
                let bytes = field.bytes().await.map_err(wrong)?;
                let job: Submit = super::error::parse_json(&bytes)
                    .map_err(|error| ApiError::bad(format!("job: {error}")))?;
                if !job.files.is_empty() {
                    return Err(ApiError::bad("job: in a form, files are parts named `file`"));
                }
                submit = Some(job);
            }
            Some("file") => {
                let path = field.file_name().map(str::to_owned);
                let path = path.ok_or_else(|| ApiError::bad("file: a part lacks its file name"))?;
                files.push((path, field.bytes().await.map_err(wrong)?.to_vec()));
            }
            name => {
                return Err(ApiError::bad(format!(
                    "body: a part is named `{}`, not `job` or `file`",
                    name.unwrap_or("")
                )));
            }
        }
    }
    Ok((submit.ok_or_else(|| ApiError::bad("body: there is no part `job`"))?, files))
}

/// Creates the credentials of a job's key store, if the job asks for one.
fn etcd_access(id: &str, submission: &Submission) -> Option<EtcdAccess> {
    submission.etcd.then(|| EtcdAccess { user: id.to_owned(), password: random_secret() })
}

/// Whether a job is private. The sockets of `splay.traffic` would be open in it, because they bypass the runtime.
fn is_private(submission: &Submission) -> ApiResult<bool> {
    let is_private = submission.is_private();
    if is_private && submission.limits.traffic_threads > 0 {
        let text = "submission.limits.traffic_threads: a private job cannot use splay.traffic; submit it with --public";
        return Err(ApiError::bad(text));
    }
    Ok(is_private)
}

/// Returns a seed below 2^53, which every JSON reader keeps exactly.
fn random_seed() -> u64 {
    rand::random::<u64>() >> 11
}

async fn build_spec(
    app: &ApiState,
    caller: &Caller,
    submit: Submit,
    files: &[(String, Vec<u8>)],
    faults: Option<&TestbedFaults>,
) -> ApiResult<JobSpec> {
    let mut submission = submit.submission;
    let total: usize = files.iter().map(|(_, data)| data.len()).sum();
    check_size(files.len(), total, app.config.upload_bytes)
        .map_err(|message| ApiError::new(ErrorCode::TooLarge, message))?;
    let mut seen = BTreeSet::new();
    for (path, _) in files {
        if !is_safe_path(path) {
            return Err(ApiError::bad(format!(
                "files: `{path}` is not a relative path within the job's folder"
            )));
        }
        if !seen.insert(path) {
            return Err(ApiError::bad(format!("files: `{path}` comes twice")));
        }
    }
    if !seen.contains(&submit.app) {
        return Err(ApiError::bad(format!("app: `{}` is not among the files", submit.app)));
    }
    if submission.name.is_empty() {
        let file = submit.app.rsplit('/').next().unwrap_or("");
        submission.name = file.strip_suffix(".lua").unwrap_or(file).to_owned();
    }
    let known = app.store.native().await?;
    let mut native = Vec::new();
    for name in &submit.native {
        let builds: Vec<_> = known.iter().filter(|build| build.name == *name).collect();
        if builds.is_empty() {
            return Err(ApiError::bad(format!("native: there is no library `{name}`")));
        }
        native.extend(builds.into_iter().map(|build| NativeBuild {
            name: build.name.clone(),
            os: build.os.clone(),
            architecture: build.architecture.clone(),
            sha256: build.sha256.clone(),
            bytes: build.bytes,
        }));
    }
    let earlier = match &submission.same_nodes_as {
        Some(id) => {
            // The caller must be allowed to see the earlier job.
            super::jobs::visible_spec(app, caller, id).await?;
            super::jobs::view_job(app, id, |_, job| job.splayds_by_position()).await?.unwrap_or_default()
        }
        None => Vec::new(),
    };
    let id = random_id("j");
    Ok(JobSpec {
        etcd: etcd_access(&id, &submission),
        key: random_secret(),
        private: is_private(&submission)?,
        id,
        owner: caller.user.name.clone(),
        seed: submission.seed.unwrap_or_else(random_seed),
        is_reseeded: false,
        followed_churn: None,
        ends_when_broken: !submission.keep_broken,
        last_restart_us: faults.and_then(TestbedFaults::last_restart).map(|at| at.as_micros() as u64),
        by_admin: caller.user.role == Role::Admin,
        submission,
        app: submit.app,
        files: files.iter().map(|(path, data)| describe_file(path, data)).collect(),
        native,
        submitted_us: now_us(),
        earlier,
    })
}

fn describe_file(path: &str, data: &[u8]) -> FileInfo {
    FileInfo { path: path.to_owned(), bytes: data.len() as u64, sha256: hex::encode(Sha256::digest(data)) }
}

fn parsed_topology(submission: &Submission) -> Result<Option<Topology>, String> {
    let environment = &submission.environment;
    Groups::of_environment(environment, submission.instances).with_access(environment)?;
    let Some(text) = &submission.topology else { return Ok(None) };
    let topology = splay_import::topology::parse(&decode_lossy(text.as_bytes()))
        .map_err(|error| format!("submission.topology: {error}"))?;
    submission.emulation.pins.check(topology.sites())?;
    Ok(Some(topology))
}

/// The script is part of the job's record, which the controller keeps in memory.
const MAX_FAULTS_BYTES: usize = 256 << 10;

/// So are the names of sites and the pins.
const MAX_EMULATION_BYTES: f64 = 131_072.0;

fn check_submission(submission: &Submission) -> Result<(), String> {
    let s = submission;
    let within = |name: &str, value: f64, least: f64, most: f64| {
        if (least..=most).contains(&value) {
            Ok(())
        } else {
            Err(format!("submission.{name}: must be between {least} and {most}, not {value}"))
        }
    };
    within("instances", s.instances.into(), 1.0, MAX_INSTANCES.into())?;
    within("factor", s.factor, 1.0, 10.0)?;
    within("queue_timeout", s.queue_timeout, 0.0, 1e8)?;
    within("max_time", s.max_time, 1.0, 1e8)?;
    within("grace_time", s.grace_time, 0.0, 3600.0)?;
    within("limits.ports", s.limits.ports.into(), 1.0, 1000.0)?;
    within("limits.udp_drop_per_million", s.limits.udp_drop_per_million.into(), 0.0, 1e6)?;
    if let Some(at) = s.scheduled_at {
        within("scheduled_at", at, 0.0, 1e11)?;
        if at < now_us() as f64 / 1e6 - MAX_PAST_SECONDS {
            let at = jiff::Timestamp::from_second(at as i64).unwrap_or_default();
            return Err(format!("submission.scheduled_at: {at} is in the past"));
        }
    }
    if let Some(near) = s.filters.near {
        within("filters.near.latitude", near.latitude, -90.0, 90.0)?;
        within("filters.near.longitude", near.longitude, -180.0, 180.0)?;
        within("filters.near.distance", near.distance, 0.0, 21_000.0)?;
    }
    for (name, value) in [("max_load", s.filters.max_load), ("min_uptime", s.filters.min_uptime)] {
        within(&format!("filters.{name}"), value.unwrap_or(0.0), 0.0, 1e12)?;
    }
    for (name, length) in [("name", s.name.len()), ("arguments", s.arguments.iter().map(String::len).sum())] {
        within(&format!("{name} (bytes)"), length as f64, 0.0, if name == "name" { 200.0 } else { 65536.0 })?;
    }
    if let Some(faults) = s.faults.as_ref().filter(|faults| faults.len() > MAX_FAULTS_BYTES) {
        return Err(format!(
            "submission.faults: the script takes {} bytes, including any traces of rates that it names, but a testbed \
             accepts at most {MAX_FAULTS_BYTES}; cut each trace to the length of the run, or give it fewer rows",
            faults.len()
        ));
    }
    let environment: usize = s.environment.iter().map(|(name, value)| name.len() + value.len()).sum();
    within("environment (bytes)", environment as f64, 0.0, 65536.0)?;
    within("emulation (bytes)", encode(&s.emulation).len() as f64, 0.0, MAX_EMULATION_BYTES)?;
    s.emulation.check().map_err(|problem| format!("submission.emulation: {problem}"))?;
    within("check_time", s.check_time.unwrap_or(0.0), 0.0, 1e8)?;
    if s.seeding.is_some() {
        return Err("submission.seeding: only stored jobs have this field".to_owned());
    }
    if s.mandatory.len() > s.instances as usize && s.churn.is_none() {
        return Err(format!(
            "submission.mandatory: {} splayds must take part in {} instances",
            s.mandatory.len(),
            s.instances
        ));
    }
    let outside = s.mandatory.iter().find(|word| !s.designated.is_empty() && !s.designated.contains(word));
    match outside {
        Some(word) => Err(format!("submission.mandatory: `{word}` is not among those designated")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_that_files_exceed_is_named() {
        assert_eq!(check_size(10_000, 100, 100), Ok(()));
        let many = check_size(10_001, 1, 100).unwrap_err();
        assert_eq!(many, "files: 10001 files are too many: at most 10000 are allowed");
        let large = check_size(1, 101, 100).unwrap_err();
        assert!(
            large.starts_with("files: 101 B together are too much: at most 100 B are allowed"),
            "{large}"
        );
    }

    #[test]
    fn an_emulation_is_accepted_up_to_its_limits() {
        let checked = |name_bytes: usize, cores: u32| {
            let mut submission = Submission::default();
            submission.emulation.group_cores = [("a".repeat(name_bytes), cores)].into();
            check_submission(&submission)
        };
        assert_eq!(checked(130_000, 1024), Ok(()));
        assert!(checked(131_072, 1024).unwrap_err().starts_with("submission.emulation (bytes): "));
        assert!(checked(1, 1025).unwrap_err().ends_with("cores, not 1025"));
    }

    #[test]
    fn instances_and_faults_are_accepted_up_to_their_limits() {
        let is_accepted = |instances, script_bytes| {
            let faults = Some("#".repeat(script_bytes));
            check_submission(&Submission { instances, faults, ..Submission::default() }).is_ok()
        };
        assert!(is_accepted(100_000, 256 << 10));
        assert!(!is_accepted(100_001, 1) && !is_accepted(1, (256 << 10) + 1));

        let most = "from 0s to 100000s every 1s for 0.5s pause {1}\n";
        assert!(TestbedFaults::parse(most).is_ok());
        let error = TestbedFaults::parse(&format!("{most}at 1s crash {{1}}")).unwrap_err();
        assert!(error.to_string().contains("at most 100000 faults"), "{error}");
    }

    #[test]
    fn splayds_get_one_way_milliseconds() {
        let topology = Some("from;to;rtt (us)\na;b;9000\nb;a;30000\n".to_owned());
        let submission = Submission { topology, ..Submission::default() };
        assert_eq!(parsed_topology(&submission).unwrap().unwrap().to_text(), "0,4.5\n15,0\n");
    }

    #[test]
    fn figures_out_of_bounds_name_their_field() {
        let wrong = |change: fn(&mut Submission)| {
            let mut submission = Submission::default();
            change(&mut submission);
            check_submission(&submission).and_then(|()| parsed_topology(&submission)).unwrap_err()
        };
        assert_eq!(wrong(|s| s.instances = 0), "submission.instances: must be between 1 and 100000, not 0");
        assert_eq!(wrong(|s| s.factor = f64::NAN), "submission.factor: must be between 1 and 10, not NaN");
        assert_eq!(
            wrong(|s| s.limits.ports = 0),
            "submission.limits.ports: must be between 1 and 1000, not 0"
        );
        assert_eq!(
            wrong(|s| s.topology = Some("0,1\n1".into())),
            "submission.topology: line 2: row 2: has 1 values where the first row has 2"
        );
        assert_eq!(
            wrong(|s| s.emulation.group_cores = [("a".to_owned(), 0)].into()),
            "submission.emulation: a node must have between 1 and 1024 cores, not 0"
        );
        assert!(wrong(|s| s.emulation.queue = Some(0)).starts_with("submission.emulation: a queue"));
        assert!(wrong(|s| s.check_time = Some(-1.0)).starts_with("submission.check_time: "));
        assert!(wrong(|s| s.seeding = Some(1)).starts_with("submission.seeding: "));
        let unpinned = wrong(|s| {
            s.topology = Some("0,1\n1,0".into());
            s.emulation.pins = [("a".to_owned(), Vec::new())].into_iter().collect();
        });
        assert_eq!(unpinned, "the pins of the group `a` name no site");
        let past = wrong(|s| s.scheduled_at = Some(1_577_836_800.0));
        assert_eq!(past, "submission.scheduled_at: 2020-01-01T00:00:00Z is in the past");
        assert_eq!(check_submission(&Submission::default()), Ok(()));
    }
}
