//! Pods in the user's namespace. Each belongs to a Job of its own, which Kubernetes deletes when the pod ends.

mod manifest;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use splay_common::failure::{Failure, print_status};
use splay_common::temporary::TemporaryFolder;

use super::{Allocation, Host, Lease, detached, output_of, words_of};
use crate::credentials::without_login;
use crate::identity::Identity;

const DEFAULT_IMAGE: &str = "debian:stable-slim";

/// Longest wait for pods. A cluster may have to add nodes, and to pull the image.
pub const START_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Where the first pod of a detached command mounts the volume for the results.
pub const STATE_HOME: &str = "/var/lib/splay-results";

/// Kubernetes keeps trying to create a pod that was refused, which helps with a full quota or a slow webhook. It can't help if the
/// refusal, which has no other form than its text, contains one of these.
const FINAL_REFUSALS: [&str; 3] = ["violates PodSecurity", "is invalid", "must specify"];

/// The variable that lists kubectl's configuration files.
const KUBECONFIG: &str = "KUBECONFIG";

const PROLOGUE: &str =
    "export SPLAY_PROCESSES=/tmp/splay-processes; echo $$ >$SPLAY_PROCESSES; cores=$SPLAY_CORES";

/// Reasons for which a container waits while the kubelet tries again.
const RETRIED_WAITS: [&str; 2] = ["ErrImagePull", "ImagePullBackOff"];

/// Reasons for which a container waits during a normal start.
const NORMAL_WAITS: [&str; 2] = ["ContainerCreating", "PodInitializing"];

#[derive(Debug, Clone)]
pub struct Pods {
    count: u32,
    cpu: String,
    memory: String,
    image: String,
    /// A merge patch for the pod.
    overrides: Value,
    /// The PersistentVolumeClaim for a detached command's results.
    pub volume: Option<String>,
    /// For a detached command: the folder below [`STATE_HOME`] in which the first pod holds the results, and `--keep`.
    pub holds: Option<(String, Option<Duration>)>,
    /// Whether the volume can only be mounted on one node at a time.
    is_volume_on_one_node: bool,
    context: Option<String>,
    namespace: Option<String>,
    /// Overrides the context's cluster.
    cluster: Option<String>,
    /// The address of the API server. Different configuration files often use the same name for their contexts.
    server: Option<String>,
    kubeconfig: Option<String>,
    /// Further options of each call of kubectl.
    options: Vec<String>,
}

/// The volume with a detached command's results. It outlives the first pod's Job, but only a pod can read it.
#[derive(Debug, Serialize, Deserialize)]
pub struct ResultsVolume {
    pub claim: String,
    /// A Job that takes the place of the first one, and the command that creates it.
    job: Value,
    create: Vec<String>,
}

impl ResultsVolume {
    /// Fails if the Job still exists.
    pub fn recreate_job(&self) -> Result<(), Failure> {
        let mut command = detached(&self.create[0], Some(Signal::TERM));
        create_objects(command.args(&self.create[1..]), &self.job)
    }
}

fn create_objects(create: &mut Command, objects: &Value) -> Result<(), Failure> {
    let folder = TemporaryFolder::create("pods")?;
    let path = folder.path().join("jobs.json");
    std::fs::write(&path, objects.to_string())
        .map_err(|source| Failure::Write { path: path.clone(), source })?;
    output_of(create.arg("--filename").arg(path)).map(drop)
}

enum PodState {
    Running {
        pod: String,
        node: String,
    },
    /// With the reason, if that is worth a message.
    Waiting(Option<String>),
    Failed(String),
}

impl Pods {
    pub fn parse(words: Vec<String>) -> Result<Pods, String> {
        let mut pods = Pods {
            count: 3,
            cpu: "1".to_owned(),
            memory: "2Gi".to_owned(),
            image: DEFAULT_IMAGE.to_owned(),
            overrides: json!({}),
            volume: None,
            holds: None,
            is_volume_on_one_node: true,
            context: None,
            namespace: None,
            cluster: None,
            server: None,
            kubeconfig: None,
            options: Vec::new(),
        };
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            let (name, attached) =
                word.split_once('=').map_or((&*word, None), |(name, value)| (name, Some(value)));
            let mut value = || {
                attached.map(str::to_owned).or_else(|| words.next()).ok_or(format!("{name} needs a value"))
            };
            match name {
                "--pods" => {
                    let count = value()?.parse().ok().filter(|count| (1..=1000).contains(count));
                    pods.count = count.ok_or("--pods must be a number from 1 to 1000")?;
                }
                "--cpu" => pods.cpu = value()?,
                "--memory" => pods.memory = value()?,
                "--image" => pods.image = value()?,
                "--volume" => pods.volume = Some(value()?),
                "--context" => pods.context = Some(value()?),
                "--namespace" | "-n" => pods.namespace = Some(value()?),
                "--cluster" => pods.cluster = Some(value()?),
                "--server" | "-s" => {
                    let server = value()?;
                    pods.options.push(format!("--server={server}"));
                    pods.server = Some(server);
                }
                "--kubeconfig" => pods.kubeconfig = Some(absolute(value()?.into()).display().to_string()),
                "--overrides" => {
                    let patch = serde_json::from_str::<Map<String, Value>>(&value()?);
                    pods.overrides =
                        patch.map_err(|error| format!("--overrides is not a JSON object: {error}"))?.into();
                }
                _ if word.starts_with("-n") => pods.namespace = Some(word[2..].to_owned()),
                _ => pods.options.push(word),
            }
        }
        Ok(pods)
    }

    /// Returns pods that no longer depend on the current context, and what they stand for.
    pub fn identify(&self) -> (Pods, Identity) {
        let mut pods = self.in_current_context();
        // `config view --minify` shows the context's cluster, even if `--cluster` names another.
        if let (Some(wanted), None) = (&self.cluster, &self.server) {
            let config = self.configuration(&[]);
            let mut clusters = config["clusters"].as_array().into_iter().flatten();
            let cluster = clusters.find(|cluster| cluster["name"] == **wanted);
            let server = cluster.and_then(|cluster| cluster["cluster"]["server"].as_str());
            pods.server = Some(server.unwrap_or(wanted).to_owned());
        }
        pods.is_volume_on_one_node = !pods.is_volume_shared();
        let name = pods.words().join(" ");
        (pods, Identity { resolved: Some(name.clone()), ..Identity::named(name) })
    }

    /// False too if the user may not read the claim: keeping its pods on one node works with any volume.
    fn is_volume_shared(&self) -> bool {
        let Some(claim) = &self.volume else { return false };
        let modes =
            output_of(&mut self.kubectl(&["get", "pvc", claim, "--output=jsonpath={.spec.accessModes}"]));
        modes.is_ok_and(|modes| modes.contains("ReadWriteMany"))
    }

    /// Null if there's no configuration, as inside a pod.
    fn configuration(&self, options: &[&str]) -> Value {
        let view = output_of(self.kubectl(&["config", "view", "--output=json"]).args(options));
        view.ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or(Value::Null)
    }

    /// Names the context and the namespace explicitly, so that switching to others doesn't affect these pods.
    fn in_current_context(&self) -> Pods {
        let config = self.configuration(&["--minify"]);
        let text = |value: &Value| value.as_str().filter(|text| !text.is_empty()).map(str::to_owned);
        let mut pods = self.clone();
        if let Some(context) = text(&config["contexts"][0]["name"]) {
            let namespace = text(&config["contexts"][0]["context"]["namespace"]);
            pods.context.get_or_insert(context);
            pods.namespace.get_or_insert(namespace.unwrap_or_else(|| "default".to_owned()));
            pods.server = pods.server.or_else(|| text(&config["clusters"][0]["cluster"]["server"]));
        }
        pods
    }

    /// Describes the machines. Credentials, and where the results wait, don't change them.
    pub fn words(&self) -> Vec<String> {
        let is_patched = self.overrides != json!({});
        let facts = [
            ("context", self.context.clone()),
            ("namespace", self.namespace.clone()),
            ("pods", Some(self.count.to_string())),
            ("cpu", Some(self.cpu.clone())),
            ("memory", Some(self.memory.clone())),
            ("image", Some(self.image.clone()).filter(|image| image != DEFAULT_IMAGE)),
            ("overrides", is_patched.then(|| self.overrides.to_string())),
            ("server", self.server.as_deref().map(without_login)),
        ];
        let facts = facts.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?)));
        std::iter::once("kubernetes".to_owned()).chain(facts).collect()
    }

    pub fn allocate(&self, is_interrupted: &dyn Fn() -> bool) -> Result<Allocation, Failure> {
        let id = format!("splay-{:08x}", rand::random::<u32>());
        let jobs: Vec<String> = (1..=self.count).map(|number| format!("{id}-{number}")).collect();
        let selector = format!("--selector=splay-allocation={id}");
        // The user's kuberc can make kubectl ask first. Without an answer, it deletes nothing and reports success.
        let delete = ["delete", "jobs,pods", "--interactive=false", "--timeout=20s", &selector];
        let release = words_of(&self.kubectl(&delete));
        let mut allocation = Allocation { lease: Some(lease(&release)?), release, ..Allocation::default() };
        allocation.volume = self.results_volume(&id, &jobs[0]);
        self.create(&id, &jobs)?;
        let mut running = Vec::new();
        for (job, state) in self.await_pods(&jobs, &selector, is_interrupted)? {
            match state {
                PodState::Running { pod, node } => {
                    let mut host =
                        Host { prologue: PROLOGUE.to_owned(), ..Host::new(&pod, self.shell(&pod)) };
                    if self.volume.is_some() {
                        // The Job replaces a pod that was deleted, and the new one finds the results on the volume.
                        host.site.login = words_of(&self.shell(&format!("job/{job}")));
                    }
                    host.site.node = Some(node);
                    allocation.hosts.push(host);
                    running.push(job);
                }
                PodState::Waiting(why) => {
                    let why = why.unwrap_or_else(|| "its container has not started".to_owned());
                    allocation.failed.push((job, format!("after {} s: {why}", START_TIMEOUT.as_secs())));
                }
                PodState::Failed(why) => allocation.failed.push((job, why)),
            }
        }
        if !running.is_empty() {
            // A pod that runs ends by itself.
            let patch = r#"--patch={"spec":{"activeDeadlineSeconds":null}}"#;
            output_of(self.kubectl(&["patch", "jobs", "--type=merge", patch]).args(running))?;
        }
        Ok(allocation)
    }

    fn kubectl(&self, words: &[&str]) -> Command {
        let mut command = detached("kubectl", Some(Signal::TERM));
        command.args(words).args(&self.options);
        for (name, value) in [
            ("context", &self.context),
            ("cluster", &self.cluster),
            ("namespace", &self.namespace),
            ("kubeconfig", &self.kubeconfig),
        ] {
            if let Some(value) = value {
                command.arg(format!("--{name}")).arg(value);
            }
        }
        // A ticket repeats the command later, in another folder and environment.
        let files = std::env::var_os(KUBECONFIG).filter(|files| !files.is_empty());
        let absolute_files =
            |files| std::env::join_paths(std::env::split_paths(&files).map(|file| absolute(file.into())));
        match files.and_then(|files| absolute_files(files).ok()) {
            Some(files) => command.env(KUBECONFIG, files),
            None => command.env_remove(KUBECONFIG),
        };
        command
    }

    fn shell(&self, pod: &str) -> Command {
        let mut command = self.kubectl(&["exec", "--stdin", "--container=splay", pod]);
        command.args(["--", "sh"]);
        command
    }

    fn create(&self, id: &str, jobs: &[String]) -> Result<(), Failure> {
        let job = |name: &String| self.job(id, name, *name == jobs[0]);
        let list =
            json!({ "apiVersion": "v1", "kind": "List", "items": jobs.iter().map(job).collect::<Value>() });
        create_objects(&mut self.kubectl(&["create"]), &list)
    }

    fn results_volume(&self, id: &str, first_job: &str) -> Option<ResultsVolume> {
        let (folder, _) = self.holds.clone()?;
        // The user is about to fetch the results, so the pod has to wait, however old they are. The Job's deadline still ends it.
        let forever = Duration::from_secs(i32::MAX as u64);
        let holder = Pods { holds: Some((folder, Some(forever))), ..self.clone() };
        Some(ResultsVolume {
            claim: self.volume.clone()?,
            job: holder.job(id, first_job, true),
            create: words_of(&self.kubectl(&["create"])),
        })
    }

    fn list(&self, kind: &str, selector: &str) -> Result<Vec<Value>, Failure> {
        let text = output_of(&mut self.kubectl(&["get", kind, selector, "--output=json"]))?;
        let items = serde_json::from_str(&text)
            .and_then(|mut list: Value| serde_json::from_value(list["items"].take()));
        items.map_err(|error| Failure::Testbed(format!("kubectl get {kind}: {error}")))
    }

    /// Returns the state of each Job's pod, when none waits or the time is over.
    fn await_pods(
        &self,
        jobs: &[String],
        selector: &str,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<BTreeMap<String, PodState>, Failure> {
        let (begun, mut printed) = (Instant::now(), BTreeSet::new());
        while !is_interrupted() {
            let pods = self.list("pods", selector)?;
            // Only an event says that a quota or a policy has refused a pod. The user may not be allowed to read it.
            let refusals = if pods.len() < jobs.len() {
                self.list("events", "--field-selector=reason=FailedCreate").unwrap_or_default()
            } else {
                Vec::new()
            };
            let state = |job: &String| {
                let pod = pods.iter().find(|pod| pod["metadata"]["labels"]["job-name"] == **job);
                match (pod, refusals.iter().rfind(|event| event["involvedObject"]["name"] == **job)) {
                    (Some(pod), _) => state_of(pod),
                    (None, Some(refusal)) => state_after(reason_of(refusal)),
                    (None, None) => PodState::Waiting(None),
                }
            };
            let states: BTreeMap<_, _> = jobs.iter().map(|job| (job.clone(), state(job))).collect();
            let is_waiting = states.values().any(|state| matches!(state, PodState::Waiting(_)));
            if !is_waiting || begun.elapsed() > START_TIMEOUT {
                return Ok(states);
            }
            for state in states.into_values() {
                if let PodState::Waiting(Some(why)) = state
                    && printed.insert(why.clone())
                {
                    print_status(&format!("waiting up to {} s for pods: {why}", START_TIMEOUT.as_secs()));
                }
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Err(Failure::Interrupted)
    }
}

/// Starts the process that runs `release` when its input ends.
fn lease(release: &[String]) -> Result<Lease, Failure> {
    let mut command = detached("sh", None);
    command.args(["-c", r#"cat; exec "$@""#, "sh"]).args(release);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn().map(Lease).map_err(Failure::system("start a shell"))
}

fn absolute(path: OsString) -> OsString {
    std::path::absolute(&path).map_or(path, OsString::from)
}

fn state_after(refusal: String) -> PodState {
    if FINAL_REFUSALS.iter().any(|text| refusal.contains(text)) {
        PodState::Failed(refusal)
    } else {
        PodState::Waiting(Some(refusal))
    }
}

fn state_of(pod: &Value) -> PodState {
    let status = &pod["status"];
    // The list is sorted by name, and includes any sidecars.
    let containers = status["containerStatuses"].as_array().into_iter().flatten();
    let container =
        &containers.clone().find(|container| container["name"] == "splay").unwrap_or(&Value::Null)["state"];
    let is_stuck =
        |waiting: &Value| waiting["reason"].as_str().is_some_and(|reason| !NORMAL_WAITS.contains(&reason));
    if container["terminated"].is_object() {
        PodState::Failed(reason_of(&container["terminated"]))
    } else if RETRIED_WAITS.iter().any(|reason| container["waiting"]["reason"] == *reason) {
        PodState::Waiting(Some(reason_of(&container["waiting"])))
    } else if is_stuck(&container["waiting"]) {
        PodState::Failed(reason_of(&container["waiting"]))
    } else if status["phase"] == "Failed" {
        PodState::Failed(reason_of(status))
    } else if status["phase"] == "Running" && container["running"].is_object() {
        let [pod, node] = [&pod["metadata"]["name"], &pod["spec"]["nodeName"]]
            .map(|name| name.as_str().unwrap_or_default().to_owned());
        PodState::Running { pod, node }
    } else {
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        let unscheduled = conditions.find(|condition| condition["reason"] == "Unschedulable");
        let mut waits = containers.map(|sidecar| &sidecar["state"]["waiting"]);
        PodState::Waiting(unscheduled.or_else(|| waits.find(|waiting| is_stuck(waiting))).map(reason_of))
    }
}

fn reason_of(object: &Value) -> String {
    ["reason", "message"].iter().filter_map(|field| object[field].as_str()).collect::<Vec<_>>().join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sidecar_is_not_mistaken_for_the_main_container() {
        let state = |sidecar: &str, own: &str| {
            let all = json!([{ "name": "proxy", "state": { sidecar: {} } }, { "name": "splay", "state": { own: {} } }]);
            state_of(&json!({ "status": { "phase": "Running", "containerStatuses": all } }))
        };
        assert!(matches!(state("terminated", "running"), PodState::Running { .. }));
        assert!(matches!(state("running", "terminated"), PodState::Failed(_)));
        assert!(matches!(state("running", "waiting"), PodState::Waiting(_)));
    }

    #[test]
    fn a_full_quota_is_worth_waiting_for() {
        assert!(matches!(
            state_after("is forbidden: exceeded quota: team".into()),
            PodState::Waiting(Some(_))
        ));
        assert!(matches!(state_after("is forbidden: violates PodSecurity".into()), PodState::Failed(_)));
    }

    #[test]
    fn options_shape_the_pod_or_go_to_kubectl() {
        let words = [
            "--as",
            "ann",
            "--context",
            "lab",
            "--cpu=2",
            "--overrides",
            r#"{"spec":{"nodeSelector":{"rack":"3"}}}"#,
        ];
        let pods = Pods::parse(words.map(str::to_owned).to_vec()).unwrap();
        assert!(words_of(&pods.kubectl(&["get"])).join(" ").ends_with("kubectl get --as ann --context lab"));
        let pod = &pods.template("a")["spec"];
        assert_eq!(pod["containers"][0]["resources"]["limits"]["cpu"], "2");
        assert_eq!(pod["nodeSelector"]["rack"], "3");
        assert!(pod["nodeSelector"]["kubernetes.io/arch"].is_string());
    }
}
