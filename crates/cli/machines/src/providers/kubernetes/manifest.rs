//! The Job and the pod that Kubernetes is asked for.
//!
//! The first pod of a detached command also holds the results. When a container runs out of memory, the kernel kills all its
//! processes, so the results are on a volume, and that pod restarts its container to keep them until they're fetched.

use std::time::Duration;

use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::{Pods, START_TIMEOUT, STATE_HOME};

/// The command of a pod. It waits for the agent's shell, until no copy has made progress for 15 minutes. Then it waits for the end
/// of that shell, and of the processes of a detached command. If they have left results behind, they were killed, so it takes
/// over the supervisor's last jobs: it records a status, and waits for the user. With `--keep`, it then deletes the results.
const KEEPER: &str = r#"trap 'exit ${SPLAY_DELETED:-0}' TERM; waited=0
has_results() { [ -n "$SPLAY_RESULTS" ] && [ -e "$SPLAY_RESULTS/plan.json" ]; }
until [ -s /tmp/splay-processes ] || has_results || [ $waited -ge 900 ]; do
  sleep 1; waited=$((waited + 1))
  [ $waited -lt 900 ] || [ -z "$(find /tmp ~/.cache -name 'part-*' -mmin -10 2>/dev/null)" ] || waited=0
done
is_used() { while read -r process; do kill -0 $process && return; done </tmp/splay-processes; false; }
while is_used 2>/dev/null; do
  if has_results && [ ! -e "$SPLAY_RESULTS/pod" ]; then echo "$SPLAY_POD" >"$SPLAY_RESULTS/pod"; fi
  sleep 1
done
has_results && cd "$SPLAY_RESULTS" || exit 0
if [ ! -e status ]; then
  if [ "$(cat pod)" = "$SPLAY_POD" ]; then
    echo "splay: the first pod was killed, so the results are incomplete; does it need more --memory?"
  else
    echo "splay: the first pod was deleted, so the results are incomplete"
  fi >>errors
  printf 14 1<>status.reserved && mv status.reserved status
fi
while has_results && [ $(($(date +%s) - $(stat -c %Y status))) -lt $SPLAY_WAIT ]; do sleep 1; done
cd /; [ $SPLAY_EXPIRES = 0 ] || rm -rf "$SPLAY_RESULTS"; exit 0"#;

/// How long a pod stays after the command if the results are on a volume. Later, `splay follow` has to start another pod.
const VOLUME_WAIT: Duration = Duration::from_secs(3600);

/// How often the first pod of a detached command may restart.
const MAX_RESTARTS: u32 = 100;

impl Pods {
    pub(super) fn job(&self, id: &str, name: &str, is_first: bool) -> Value {
        let mut job = json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": { "name": name, "labels": { "splay-allocation": id } },
            "spec": {
                "backoffLimit": 0,
                "ttlSecondsAfterFinished": 0,
                "activeDeadlineSeconds": 2 * START_TIMEOUT.as_secs(),
                "template": self.template(id),
            },
        });
        if let Some((folder, keep)) = &self.holds
            && is_first
        {
            job["spec"]["backoffLimit"] = MAX_RESTARTS.into();
            self.add_results(&mut job["spec"]["template"]["spec"], folder, *keep);
            if let Some(claim) = &self.volume
                && self.is_volume_on_one_node
            {
                join_users_of(claim, &mut job["spec"]["template"]);
            }
        }
        job
    }

    /// Makes a pod hold the results of a command. This follows `--overrides`, which would replace whole lists.
    fn add_results(&self, pod: &mut Value, folder: &str, keep: Option<Duration>) {
        pod["restartPolicy"] = "OnFailure".into();
        let volume = match &self.volume {
            Some(claim) => {
                json!({ "name": "splay-results", "persistentVolumeClaim": { "claimName": claim } })
            }
            None => json!({ "name": "splay-results", "emptyDir": {} }),
        };
        append(&mut pod["volumes"], [volume]);
        let security = &mut pod["securityContext"];
        if self.volume.is_some() && security["fsGroup"].is_null() && security["runAsUser"].is_number() {
            // A new volume belongs to root.
            security["fsGroup"] = security["runAsUser"].clone();
            security["fsGroupChangePolicy"] = "OnRootMismatch".into();
        }
        let mut containers = pod["containers"].as_array_mut().into_iter().flatten();
        let Some(own) = containers.find(|container| container["name"] == "splay") else { return };
        append(&mut own["volumeMounts"], [json!({ "name": "splay-results", "mountPath": STATE_HOME })]);
        let variables = [
            ("XDG_STATE_HOME", STATE_HOME.to_owned()),
            ("SPLAY_RESULTS", folder.to_owned()),
            // The exit status when the pod is deleted. The Job only replaces a pod that has failed.
            ("SPLAY_DELETED", u8::from(self.volume.is_some()).to_string()),
            ("SPLAY_WAIT", keep.unwrap_or(VOLUME_WAIT).as_secs().to_string()),
            ("SPLAY_EXPIRES", u8::from(keep.is_some()).to_string()),
        ];
        append(&mut own["env"], variables.map(|(name, value)| json!({ "name": name, "value": value })));
        let pod_name = json!({ "fieldRef": { "fieldPath": "metadata.name" } });
        append(&mut own["env"], [json!({ "name": "SPLAY_POD", "valueFrom": pod_name })]);
    }

    /// A pod that Pod Security `restricted` admits.
    pub(super) fn template(&self, id: &str) -> Value {
        let labels = json!({ "splay-allocation": id });
        let resources = json!({ "cpu": self.cpu, "memory": self.memory });
        let mut pod = json!({
            "metadata": {
                "labels": labels,
                // Autoscalers evict idle pods, and an idle pod may hold the only copy of the results.
                "annotations": {
                    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
                    "karpenter.sh/do-not-disrupt": "true",
                },
            },
            "spec": {
                "restartPolicy": "Never",
                "automountServiceAccountToken": false,
                "terminationGracePeriodSeconds": 2,
                "nodeSelector": { "kubernetes.io/arch": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" } },
                "securityContext": {
                    "runAsNonRoot": true,
                    "runAsUser": 10001,
                    "seccompProfile": { "type": "RuntimeDefault" },
                },
                "topologySpreadConstraints": [{
                    "maxSkew": 1,
                    "topologyKey": "kubernetes.io/hostname",
                    "whenUnsatisfiable": "ScheduleAnyway",
                    "labelSelector": { "matchLabels": labels },
                }],
                "containers": [{
                    "name": "splay",
                    "image": self.image,
                    "command": ["sh", "-c", KEEPER],
                    "env": [{ "name": "SPLAY_CORES", "valueFrom": { "resourceFieldRef": { "resource": "limits.cpu" } } }],
                    "resources": { "requests": resources, "limits": resources },
                    "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
                }],
            },
        });
        let mut own = pod["spec"]["containers"][0].clone();
        merge(&mut pod, &self.overrides);
        // A merge patch replaces a whole list, but a patch without an image can only mean to change SPLAY's container.
        if let Some(patch) = pod["spec"]["containers"].get_mut(0).filter(|patch| patch["image"].is_null()) {
            merge(&mut own, patch);
            *patch = own;
        }
        pod
    }
}

/// Puts a pod on the node where other detached commands have mounted this claim, if there are any. On another node, it would wait
/// for them to finish.
fn join_users_of(claim: &str, template: &mut Value) {
    // A claim's name can be too long for a label.
    let label = format!("{:016x}", xxh3_64(claim.as_bytes()));
    let term = json!({
        "labelSelector": { "matchLabels": { "splay-volume": label } },
        "topologyKey": "kubernetes.io/hostname",
    });
    template["metadata"]["labels"]["splay-volume"] = label.into();
    let affinity = &mut template["spec"]["affinity"]["podAffinity"];
    append(&mut affinity["requiredDuringSchedulingIgnoredDuringExecution"], [term]);
}

fn append(list: &mut Value, items: impl IntoIterator<Item = Value>) {
    *list = list.as_array().into_iter().flatten().cloned().chain(items).collect();
}

/// Applies a merge patch. Kubernetes takes a field that is null as absent.
fn merge(value: &mut Value, patch: &Value) {
    if let Some(fields) = patch.as_object()
        && value.is_object()
    {
        for (name, patch) in fields {
            merge(&mut value[name], patch);
        }
    } else {
        value.clone_from(patch);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_pod_holds_results_even_if_a_patch_has_its_own_volumes() {
        let words = ["--volume=claim", "--overrides", r#"{"spec":{"volumes":[{"name":"data"}]}}"#];
        let mut pods = Pods::parse(words.map(str::to_owned).to_vec()).unwrap();
        pods.holds = Some(("a".to_owned(), None));
        let [first, other] =
            [true, false].map(|is_first| pods.job("b", "c", is_first)["spec"]["template"]["spec"].take());
        assert_eq!([&first["restartPolicy"], &other["restartPolicy"]], ["OnFailure", "Never"]);
        assert_eq!(first["volumes"][0], other["volumes"][0]);
        assert_eq!(first["volumes"][1]["persistentVolumeClaim"]["claimName"], "claim");
        assert!(other["volumes"][1].is_null() && other["containers"][0]["volumeMounts"].is_null());
        assert!(first["affinity"]["podAffinity"].is_object() && other["affinity"].is_null());
    }
}
