"""Kubernetes with two kubelets. The user has one namespace, under Pod Security `restricted`."""

import json
import re
import subprocess

import common
from cluster import PROGRAMS, ROOT, SCRIPTS, wait_until
from tiers import load_tests, long_tier  # noqa: F401

MANIFESTS = "/mnt/packaging/kubernetes"
SECURITY = "kubectl label --overwrite namespace research pod-security.kubernetes.io/enforce="

# The nodes of the test are small.
SMALL = "sed -E 's/requests: .cpu: [^,]+/requests: {cpu: 10m/; s/replicas: 5/replicas: 2/; s/40/2/; s/gossip/sweep/'"


class Kubernetes(common.Machines):
    on = "--on 'kubernetes:--image plain:1 --cpu 100m --memory 500Mi --context test'"

    @classmethod
    def setUpClass(cls):
        cls.start_cluster(2)
        cls.cluster.script("kubernetes", "api")
        cls.cluster.script("kubernetes", "nodes")
        cls.cluster.as_root(SECURITY + "restricted")
        # It has the libraries of any Debian, and nothing of SPLAY.
        cls.load_image("plain:1", ["/usr/bin/apt-config", "/usr/bin/getconf"])

    @classmethod
    def load_image(cls, name, programs):
        archive = str(cls.cluster.folder / "image.tar")
        subprocess.run([SCRIPTS / "image", name, archive, *programs], check=True)
        cls.cluster.script("kubernetes", "load", archive)

    def tearDown(self):
        self.cluster.run("kubectl delete deployments,daemonsets,statefulsets,jobs,pods --all --now")

    def allocations(self):
        return self.cluster.run("kubectl get jobs,pods -o name").splitlines()

    def lose_a_machine(self):
        self.cluster.run("kubectl delete $(kubectl get pods -o name | sed -n 1p)")

    # The cluster keeps a core busy even while a test waits.
    @long_tier
    def test_hunt(self):
        super().test_hunt()

    @long_tier
    def test_sweep_that_loses_a_machine(self):
        super().test_sweep_that_loses_a_machine()

    @long_tier
    def test_pods_that_cannot_work(self):
        for options, reason in [
            ("--image pause:1", "it has no glibc"),
            ("--image UPPER", "InvalidImageName"),
            ("--namespace default", "forbidden"),
            (r"--image plain:1 --overrides {\"spec\":{\"hostNetwork\":true}}", "violates PodSecurity"),
        ]:
            self.assertIn(reason, self.cluster.run(f"splay up --on 'kubernetes:--pods 1 {options}'", status=14))
        self.assert_nothing_remains()

    @long_tier
    def test_a_late_image_and_a_group_on_both_nodes(self):
        on = self.on.replace("plain:1", "late:1 --pods 4")
        self.cluster.start(f"splay run stay.lua -n 4 --groups replicas=2 --for 1s {on}")
        self.cluster.wait_for_output("ImagePull")
        self.load_image("late:1", ["/usr/bin/apt-config"])
        self.cluster.wait_for_status(0)
        replicas = self.rows("runs/stay/latest/machines.csv")[:2]
        self.assertEqual({row["machine"].split("@")[1] for row in replicas}, {"node1", "node2"})

    @long_tier
    def test_a_pod_with_a_sidecar_opts_out_of_eviction(self):
        restricted = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
        sidecar = {"name": "proxy", "image": "plain:1", "command": ["sh", "-c", ":"], "securityContext": restricted}
        self.cluster.write("patch", json.dumps({"spec": {"containers": [{}, sidecar]}}))
        on = "kubernetes:--pods 1 --image plain:1 --cpu 100m --overrides '$(cat patch)'"
        # With these preferences, kubectl asks before it deletes anything.
        asks = {"command": "delete", "options": [{"name": "interactive", "default": "true"}]}
        preferences = {"apiVersion": "kubectl.config.k8s.io/v1beta1", "kind": "Preference", "defaults": [asks]}
        self.cluster.write("kuberc", json.dumps(preferences))
        show = "sh -c 'kubectl get pods -o json >pods'"
        self.cluster.run(f'KUBERC=$PWD/kuberc splay up --on "{on}" --exec {show}')
        self.assert_nothing_remains()
        (pod,) = json.loads(self.cluster.read("pods"))["items"]
        self.assertEqual([status["name"] for status in pod["status"]["containerStatuses"]], ["proxy", "splay"])
        self.assertEqual(pod["metadata"]["annotations"]["karpenter.sh/do-not-disrupt"], "true")
        self.assertEqual(pod["metadata"]["annotations"]["cluster-autoscaler.kubernetes.io/safe-to-evict"], "false")

    def detach_a_sweep(self, options):
        """Returns the name of the first pod, once that has stored a run. The last run never finishes."""
        self.cluster.write("nap.lua", 'require "splay.base" events.run(function() events.sleep(arg[1]:sub(3) + 0) end)')
        self.cluster.write("nap.toml", 'app = "nap.lua"\nengine = "run"\nseeds = "1"\narguments.s = [0, 0.1, 9999]\n')
        on = f"kubernetes:--pods 2 --image plain:1 --cpu 100m {options}"
        keep = "" if "--volume" in options else "--keep 1h"
        self.cluster.run(f"splay experiment run nap.toml --on '{on}' --detach {keep}")
        pod = self.cluster.run("kubectl get pods -o name | sed -n 1p").strip()
        count = f"kubectl exec {pod} -- sh -c 'ls $SPLAY_RESULTS/work/runs/experiments/nap/runs | wc -l'"
        wait_until(lambda: self.cluster.run(count).split()[-1] == "2", "two runs")
        return pod

    def fetch_the_finished_runs(self):
        # Neither another context nor other configuration files lead `follow` astray.
        self.cluster.run("kubectl config set-context other --namespace=none; kubectl config use-context other")
        try:
            # The container may still be starting.
            follow = "for _ in {1..30}; do KUBECONFIG=/dev/null splay follow >log 2>&1 || true"
            self.cluster.run(f"{follow}; grep -q 'try again' log || break; sleep 1; done")
        finally:
            self.cluster.run("kubectl config use-context test")
        self.assertRegex(self.cluster.read("log"), "to resume the sweep")
        self.assertEqual(len(list(self.cluster.study.glob("runs/experiments/nap/runs/*/run.json"))), 2)
        self.assert_nothing_remains()

    @long_tier
    def test_finished_runs_outlive_the_processes_of_the_first_pod(self):
        self.detach_a_sweep("")
        # At the memory limit, the kernel kills every process in the container.
        supervisor = "$(pgrep --full 'detached [s]upervise')"
        self.cluster.as_root(f"kill -KILL $(pgrep --ns {supervisor} --nslist pid) || true")
        restarts = "kubectl get pods -o 'jsonpath={.items[0].status.containerStatuses[0].restartCount}'"
        wait_until(lambda: self.cluster.run(restarts) == "1", "the restart")
        self.fetch_the_finished_runs()
        self.assertIn("does it need more --memory?", self.cluster.read("log"))

    @long_tier
    def test_finished_runs_on_a_volume_outlive_the_first_pod(self):
        self.add_volume("kept", "ReadWriteOnce")
        self.add_claim("kept", "ReadWriteOnce")
        self.cluster.run(f"kubectl delete {self.detach_a_sweep('--volume kept')}")
        self.fetch_the_finished_runs()
        self.assertIn("the first pod was deleted", self.cluster.read("log"))

    @long_tier
    def test_finished_runs_on_a_volume_outlive_the_jobs(self):
        self.add_volume("left", "ReadWriteOnce")
        self.add_claim("left", "ReadWriteOnce")
        self.detach_a_sweep("--volume left")
        self.cluster.run("kubectl delete jobs --all --cascade=foreground")
        self.fetch_the_finished_runs()

    @long_tier
    def test_two_commands_share_a_volume_that_only_one_node_can_mount(self):
        self.add_volume("both", "ReadWriteOnce")
        self.add_claim("both", "ReadWriteOnce")
        self.cluster.write("nap.lua", 'require "splay.base" events.run(function() events.sleep(9999) end)')
        on = "kubernetes:--pods 1 --image plain:1 --cpu 100m --memory 500Mi --volume both"
        for _ in range(2):
            self.cluster.run(f"splay run nap.lua -n 1 --for 1h --on '{on}' --detach")
        pods = json.loads(self.cluster.run("kubectl get pods -o json"))["items"]
        self.assertEqual([pod["status"]["phase"] for pod in pods], ["Running"] * 2)
        self.assertEqual(len({pod["spec"]["nodeName"] for pod in pods}), 1)

    def test_runs_belong_to_the_cluster_that_an_option_names(self):
        self.cluster.write("real.toml", 'app = "step.lua"\nengine = "run"\nseeds = "1"\n')
        sweep = "splay experiment run real.toml --on 'kubernetes:--pods 1 --image plain:1 --cpu 100m"
        self.cluster.run(f"{sweep}'; kubectl config set-cluster second --server=https://node2:1")
        self.assertIn("server=https://node2:1", self.cluster.run(f"{sweep} --cluster second' --dry-run"))

    @long_tier
    def test_pods_wait_for_a_full_quota(self):
        self.cluster.as_root("kubectl -n research create quota team --hard=pods=0")
        self.cluster.start(f"splay up {self.on} --exec true")
        try:
            self.cluster.wait_for_output("quota")
        finally:
            self.cluster.as_root("kubectl -n research delete quota team")
        self.cluster.wait_for_status(0)

    def add_claim(self, name, mode):
        spec = {"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}
        self.cluster.run(f"kubectl create -f - <<<'{json.dumps(claim)}'")

    def add_volume(self, name, mode):
        """The cluster has no provisioner."""
        anywhere = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}
        spec = {
            "capacity": {"storage": "10Gi"},
            "accessModes": [mode],
            "local": {"path": f"/mnt/{name}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
        }
        volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
        self.cluster.as_root(f"mkdir /mnt/{name}; kubectl create -f - <<<'{json.dumps(volume)}'")

    def apply(self, name):
        self.assertNotIn("Warning", self.cluster.run(f"{SMALL} {MANIFESTS}/{name}.yaml | kubectl apply -f -"))

    def splayds(self):
        return {splayd["name"]: splayd["state"] for splayd in json.loads(self.cluster.run("splay nodes --json"))}

    def wait_for_new_splayds(self, old):
        def are_new():
            splayds = self.splayds()
            return list(splayds.values()) == ["online"] * 2 and not splayds.keys() & old

        wait_until(are_new, "two new splayds, and no others")

    @long_tier
    def test_manifests(self):
        image = re.search(r"image: (\S+)", (ROOT / "packaging/kubernetes/controller.yaml").read_text())[1]
        self.load_image(image, [self.cluster.folder / "bin" / name for name in PROGRAMS])
        self.add_volume("controller", "ReadWriteOnce")
        self.apply("controller")
        self.cluster.run("kubectl rollout status statefulset/splay-controller")
        log = self.cluster.run("kubectl logs splay-controller-0")
        password, fingerprint = re.search(r"password (\S+)", log)[1], re.search(r"[0-9a-f]{64}", log)[0]
        self.assertEqual((self.cluster.folder / "controller/controller.db").stat().st_mode & 0o077, 0)
        self.cluster.start("kubectl port-forward service/splay-controller 8443")
        self.cluster.wait_for_output("Forwarding")
        self.cluster.run(
            f"splay login localhost:8443 -u admin --fingerprint {fingerprint} --password-stdin <<<{password}"
        )
        self.cluster.run(
            "splay join-tokens add --uses 2 >token; kubectl create secret generic splay-join --from-file=token"
        )

        self.apply("splayd-deployment")
        self.wait_for_new_splayds({})
        old = self.splayds()
        self.cluster.run("kubectl delete pods -l app=splayd-pods")
        self.wait_for_new_splayds(old)
        hosts = {splayd["labels"]["host"] for splayd in json.loads(self.cluster.run("splay nodes --json"))}
        self.assertLessEqual(hosts, {"node1", "node2"})
        self.assertIn("ring correct", self.cluster.run("splay submit chord -n 6 --wait"))
        self.check_experiment()

        old = self.splayds()
        self.cluster.run("kubectl delete deployment splayd-pods")
        wait_until(lambda: not self.splayds(), "the end of the pods")
        self.cluster.as_root(SECURITY + "privileged")
        self.addCleanup(self.cluster.as_root, SECURITY + "restricted")
        self.apply("splayd-daemonset")
        self.wait_for_new_splayds(old)
        self.assertIn("ring correct", self.cluster.run("splay submit chord -n 6 --wait"))

    def check_experiment(self):
        self.add_volume("experiments", "ReadWriteMany")
        self.add_claim("experiments", "ReadWriteMany")
        self.cluster.as_root("cp -r data *.lua sweep.toml /mnt/experiments")
        self.apply("experiment")
        self.cluster.run("kubectl wait --for=condition=Complete --timeout=200s job/splay-experiment")
        # The results belong to the user of the pods.
        table = self.cluster.run("cd /mnt/experiments; splay experiment show sweep.toml 2>/dev/null", status=6)
        self.assertEqual(table, self.cluster.run("splay experiment run sweep.toml 2>/dev/null"))
