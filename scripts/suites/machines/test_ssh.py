"""Machines with OpenSSH. Each has its own home, and none can open a connection to the user's."""

import json
import os
import shutil

import common
from cluster import ROOT, wait_until
from tiers import load_tests, long_tier  # noqa: F401

# Each life sends 100 bytes, measures its position, and leaves the text of a sent file.
LIVES = """
require "splay.base"
local measure, socket = require "splay.measure", require "splay.socket"
function job.on_stop() measure("position", 0) end
events.run(function()
  socket.udp():sendto(("x"):rep(100), job.me.ip, job.me.port)
  measure("position", job.position)
  local file = assert(io.open("results/seen", "w"))
  file:write(assert(io.open("data/weight 1")):read("*l"), arg and arg[1] or "")
  file:close()
  events.sleep(1000)
end)
"""

# It prints the position of each new sender.
GREETER = """
require "splay.base"
local messages, known = require "splay.messages", {}
function messages.on.hello(from)
  if from.position and not known[from] then print("met", from.position) end
  known[from] = from.position
end
print("drew", math.random(1e9))
print("staying")
events.run(function() messages.every(0.5, function() messages.broadcast(messages.nodes(), "hello") end) end)
"""

BINDER = """
require "splay.base"
local bound = {}
for extra = 0, 4 do bound[#bound + 1] = socket.bind(job.me.ip, job.me.port + extra) end
print("bound " .. #bound)
"""

# The machines have no systemd.
SYSTEMCTL = """#!/bin/sh
echo "$1" >>/tmp/systemctl.log
[ "$1" != restart ] || setsid -f runuser -u splayd splayd run >/dev/null 2>&1 </dev/null
"""


class Ssh(common.Machines):
    on = "--on ssh:@machines.txt"

    @classmethod
    def setUpClass(cls):
        cls.start_cluster(3)
        cls.cluster.script("sshd", "start", OWN_HOMES="1")

    def setUp(self):
        super().setUp()
        self.cluster.write("machines.txt", "node1\nnode1\n# a comment\ntester@node2\nnode3")
        self.cluster.write("lives.lua", LIVES)
        self.drop("front", "iifname != lo tcp flags syn / syn,ack")

    def drop(self, host, packets):
        chain = f"chain input {{ type filter hook input priority 0; {packets} drop; }}"
        self.cluster.as_root(f"echo 'table ip test {{ {chain}; }}' | nft -f -", host)
        self.addCleanup(self.cluster.as_root, "nft flush ruleset", host)

    def test_programs_are_copied_once(self):
        def copies():
            self.cluster.run(f"splay up {self.on} --exec true")
            return {path: path.stat().st_mtime_ns for path in self.cluster.folder.glob("node*/**/programs/*/splay*")}

        first = copies()
        self.assertEqual(len(first), 6)
        self.assertEqual(copies(), first)

    def test_the_configuration_of_ssh_counts(self):
        config = "Host inner\\n HostName node2\\n ProxyJump node1\\nHost strange\\n HostName node3\\n UserKnownHostsFile none"
        self.cluster.run(f"printf '{config}\\n' >>~/.ssh/config")
        self.assertRegex(self.cluster.run("splay up --on ssh:inner --exec splay nodes"), r"inner .* 10\.77\.0\.12:")
        output = self.cluster.run("splay run stay.lua --on ssh:node1,strange,nowhere,nobody@node2", status=14)
        self.assertRegex(output, "3 of 4 machines failed:\n  strange: .*Host key verification failed")
        self.assertRegex(output, "nowhere: .*resolve.*\n  nobody@node2: .*Permission denied")
        self.assertIn("1 of 2 machines", self.cluster.run("splay hunt raft -n 3 --count 2 --on ssh:node1,nowhere"))
        self.assert_nothing_remains()

    def test_runs_belong_to_the_host_that_a_name_resolves_to(self):
        self.cluster.write("real.toml", 'app = "step.lua"\nengine = "run"\nseeds = "1"\n')

        def sweep(host, names):
            self.cluster.write("config", f"Port 23022\nLogLevel ERROR\nHost lab\n HostName {host}\n")
            return self.cluster.run(f"SPLAY_SSH='ssh -F config' splay experiment run real.toml --on ssh:{names}")

        self.assertRegex(sweep("node1", "lab,10.77.0.11"), "(?s)the same machine as lab.*on 1 machine,")
        self.assertRegex(sweep("node2", "lab"), r"(?s), 1 to do.*measured on ssh:lab #2 .*10\.77\.0\.12")
        for host, names in [("node1", "lab"), ("node2", "lab"), ("node3", "node2")]:
            self.assertIn("0 of them missing", sweep(host, names))

    def test_runs_belong_to_the_jump_host_that_an_alias_resolves_to(self):
        self.cluster.write("real.toml", 'app = "step.lua"\nengine = "run"\nseeds = "1"\n')
        for gateway, missing in [("node1", 1), ("node2", 1), ("node1", 0)]:
            hosts = (
                f"Host gate\n HostName {gateway}\nHost lab\n HostName 127.0.0.1\n HostKeyAlias node1\n ProxyJump gate\n"
            )
            self.cluster.write("config", "Port 23022\nLogLevel ERROR\n" + hosts)
            sweep = self.cluster.run("SPLAY_SSH='ssh -F config' splay experiment run real.toml --on ssh:lab")
            self.assertEqual("0 of them missing" in sweep, missing == 0, sweep)

    def test_relative_xdg_folders_are_ignored(self):
        self.cluster.write("login", 'exec ssh "$1" "XDG_STATE_HOME=state XDG_CACHE_HOME=cache $2"')
        variables = "SPLAY_SSH='sh /tmp/study/login' XDG_STATE_HOME=state"
        self.assertNotIn("warning", self.cluster.run(f"{variables} splay run step.lua -n 1 --on ssh:node1 --detach"))
        self.cluster.run("splay follow; [ ! -e state ]; ssh node1 '[ ! -e cache ] && [ ! -e state ]'")

    def test_many_logins_through_one_jump_host(self):
        # The delay stands for a distant jump host, at which logins overlap.
        self.cluster.write("far", "exec 3<>/dev/tcp/node1/23022; sleep 0.5; cat <&3 & cat >&3; kill $!")
        hosts = "Host far\n ProxyCommand bash far\nHost 127.*\n HostKeyAlias node1\n ProxyJump far\n"
        self.cluster.write("config", "Port 23022\nKexAlgorithms curve25519-sha256\nLogLevel ERROR\n" + hosts)
        self.cluster.write("one.toml", 'app = "step.lua"\nseeds = "1"\n')
        clients = ["ssh"]
        if current := os.environ.get("SPLAY_CURRENT_OPENSSH"):
            for name in ["bin", "lib"]:
                shutil.copytree(f"{current}/{name}", self.cluster.folder / "openssh" / name, symlinks=True)
            clients.append("/mnt/openssh/bin/ssh")
        for client in clients:
            sweep = "splay experiment run one.toml --on ssh:$(seq -s, -f 127.0.0.%g 24)"
            self.assertIn("on 24 machines", self.cluster.run(f"rm -rf runs; SPLAY_SSH='{client} -F config' {sweep}"))

    def test_a_sweep_waits_for_its_only_machine(self):
        self.cluster.start("splay experiment run sweep.toml --on ssh:node1 --jobs 1")
        self.lose_a_machine_after_the_first_run()
        self.assertRegex(
            self.cluster.wait_for_status(0), "(?s)reconnected to node1.*repeated because a machine was lost"
        )
        self.assert_sweep_is_as_on_one_machine()

    def test_local_options_are_refused_before_a_login(self):
        for option in ["--attach", "--trace t", "--profile", "--jit on", "--first-port 5000"]:
            output = self.cluster.run(f"splay run stay.lua --on ssh:nowhere {option}", status=2)
            self.assertIn("does not work with --on", output)
        output = self.cluster.run("cp /mnt/bin/splay .; ./splay run stay.lua --on ssh:nowhere", status=14)
        self.assertIn("`cargo install --locked --path splayd` installs it", output)

    def test_the_network_is_tried(self):
        self.drop("node2", "iifname eth0 udp dport 30000-32000")
        self.drop("node3", "iifname eth0 tcp dport 30000-32000")
        output = self.cluster.run(f"splay run stay.lua {self.on}", status=14)
        self.assertRegex(output, r"node2 \(10.77.0.12, .*: UDP: no answer\n  node3 .*: TCP: ")
        self.assertIn("ring correct", self.cluster.run(f"splay run chord -n 3 {self.on} --network 10.78.0.0/24"))
        output = self.cluster.run(f"splay up {self.on} --network 10.99.0.0/24", status=14)
        self.assertRegex(output, "node1: .*no address in 10.99.0.0/24, only .*10.78.0.11")

    def test_instances_get_the_ports_that_they_ask_for(self):
        self.cluster.write("binder.lua", BINDER)
        output = self.cluster.run(f"splay run binder.lua -n 6 --ports 3 {self.on}")
        self.assertEqual(output.count("bound 3"), 6, output)

    def test_results_under_churn_are_those_of_a_local_run(self):
        self.cluster.write("day.trace", "0 2 3\n0\n1\n")
        self.cluster.run(f"splay run lives.lua --churn day.trace --for 6s --file data {self.on} -- '; $(x) \"'")
        summary = json.loads(self.cluster.read("runs/lives/latest/summary.json"))
        lives = [(row["starts"], row["usage"]["sent_bytes"]) for row in summary["per_instance"]]
        self.assertEqual(lives, [(2, 200), (1, 100), (1, 100)])
        self.assertEqual(summary["stopped_by"], "time_limit")
        self.assertEqual(
            sorted(float(row["value"]) for row in self.rows("runs/lives/latest/samples.csv")), [1, 1, 2, 3]
        )
        self.assertEqual(sum(int(row["bytes"]) for row in self.rows("runs/lives/latest/counters.csv")), 400)
        self.assertEqual(self.cluster.read("runs/lives/latest/files/3/results/seen"), '3; $(x) "')

    def test_the_instances_of_a_lost_machine_start_again(self):
        self.cluster.write("eight", "at 0s join 8")
        self.cluster.write("greet.lua", GREETER)
        self.cluster.start("splay run greet.lua --churn eight --on ssh:node1,node2")
        wait_until(lambda: self.cluster.read("log").count("met\t") == 8 * 8, "the greetings")
        self.lose_a_machine()
        wait_until(lambda: self.cluster.read("log").count("staying") == 12, "four more starts")
        starts = [line[:3] for line in self.cluster.read("log").splitlines() if line.endswith("staying")]
        survivor = next(name for name in starts if starts.count(name) == 1)

        def meetings():
            return sum(line.startswith(survivor) and "met\t" in line for line in self.cluster.read("log").splitlines())

        wait_until(lambda: meetings() == 12, "the positions of the four new addresses", 60)
        self.cluster.run("kill -INT $(cat pid)")
        self.assertNotIn("no seat", self.cluster.wait_for_status(130))
        drawn = {line.split()[-1] for line in self.cluster.read("log").splitlines() if "drew" in line}
        self.assertEqual(len(drawn), 12)
        self.assertRegex(self.cluster.read("runs/greet/latest/summary.txt"), "lost +4 instances")

    @long_tier
    def test_a_lost_machine_does_not_lengthen_a_run(self):
        self.cluster.start("splay run stay.lua -n 2 --for 5s --topology star:n=2 --on ssh:node1,node2")
        wait_until(lambda: self.cluster.read("log").count("staying") == 2, "the starts")
        self.lose_a_machine()
        self.assertRegex(self.cluster.wait_for_status(1), r"2 instances in [5-9]\.\d+ s.*1 lost")
        self.assertEqual(len(self.rows("runs/stay/latest/places.csv")), 2)

    @long_tier
    def test_a_run_ends_before_the_timeout_of_a_silent_machine(self):
        self.cluster.start("splay run stay.lua -n 2 --for 8s --on ssh:node1,node2")
        wait_until(lambda: self.cluster.read("log").count("staying") == 2, "the starts")
        self.drop("node2", "iifname eth0")
        self.assertIn("1 lost", self.cluster.wait_for_status(1))
        summary = json.loads(self.cluster.read("runs/stay/latest/summary.json"))
        self.assertEqual((summary["status"], summary["failed"]), (1, 1))
        self.assertLess(summary["mean_live"], 1.95)

    @long_tier
    def test_an_unreachable_machine_keeps_to_the_time_limit(self):
        self.cluster.start("splay run stay.lua -n 2 --for 5s --on ssh:node1,node2")
        wait_until(lambda: self.cluster.read("log").count("staying") == 2, "the starts")
        self.drop("node2", "iifname eth0")
        self.cluster.as_root("sleep 9; nft flush ruleset", "node2")
        self.assertRegex(self.cluster.wait_for_status(16), r"2 instances in [5-7]\.\d+ s")
        self.assertEqual({outage["machine"] for outage in self.summary("stay")["outages"]}, {"node1", "node2"})

    @long_tier
    def test_churn_that_an_outage_prevents_is_reported(self):
        self.cluster.write("trace", "0 8 9\n0 8 9\n")
        self.cluster.start("splay run stay.lua --churn trace --for 15s --on ssh:node1,node2")
        wait_until(lambda: self.cluster.read("log").count("staying") == 2, "the starts")
        self.drop("node2", "iifname eth0")
        self.cluster.as_root("sleep 15; nft flush ruleset", "node2")
        output = self.cluster.wait_for_status(16)
        self.assertIn("the churn differed from its schedule", output)

    def test_failures_end_a_run(self):
        for fault, message in [
            ('require("splay.check").unreachable("far") events.sleep(1000)', "violated in"),
            ('error("broken")', "broken"),
            ('assert(io.open("step.lua"))', "files that --file sends"),
        ]:
            self.cluster.write("bad.lua", f'require "splay.base" events.run(function() {fault} end)')
            self.assertIn(message, self.cluster.run(f"splay run bad.lua -n 3 --quiet {self.on}", status=1))
        self.cluster.start(f"splay run stay.lua -n 3 {self.on}")
        self.cluster.wait_for_output("staying")
        self.cluster.run("kill -INT $(cat pid)")
        self.cluster.wait_for_status(130)
        self.assertIn('"interrupted"', self.cluster.read("runs/stay/latest/summary.json"))
        self.assert_nothing_remains()

    def test_an_interrupted_sweep_resumes(self):
        self.cluster.start("splay experiment run sweep.toml --on ssh:node1 --jobs 1")
        wait_until(self.stored_runs, "the first run")
        self.cluster.run("kill -INT $(cat pid)")
        self.cluster.wait_for_status(130)
        missing = 16 - len(self.stored_runs())
        self.assertIn(f", {missing} to do", self.cluster.run(f"splay experiment run sweep.toml {self.on}"))
        self.assert_sweep_is_as_on_one_machine()

    def test_a_sweep_gets_only_its_files(self):
        self.cluster.write("one.toml", 'app = "one.lua"\nseeds = "1"\n')
        for program, status, message in [
            ('io.open("/etc/hosts")', 2, "uses /etc/hosts, which other machines may not read"),
            ('io.popen("ls")', 2, "starts `ls`"),
            ('io.open("data/out", "w"):write("mine")', 0, "wrote on each machine"),
        ]:
            self.cluster.write("one.lua", program)
            self.assertIn(message, self.cluster.run("splay experiment run one.toml --on ssh:node1", status=status))
        self.assertEqual(self.cluster.run("cat runs/experiments/one/written-*/node1/data/out"), "mine")

    def test_a_sweep_of_jobs(self):
        keys = 'app = "lives.lua"\nengine = "testbed"\nseeds = "1"\ninstances = [3, 5]\nfile = "data"\nfor = "2s"\n'
        self.cluster.run("sed -i /on_stop/d lives.lua")
        self.cluster.write("jobs.toml", keys)
        self.cluster.run(f"splay experiment run jobs.toml {self.on}")
        self.assertEqual([float(row["position"]) for row in self.rows("runs/experiments/jobs/runs.csv")], [2, 3])

    @long_tier
    def test_a_hunt_survives_a_cut_cable(self):
        self.cluster.start(f"splay hunt raft -n 3 --for 10s --count 100 --json {self.on}")
        self.cluster.wait_for_output("on 3 machines")
        self.drop("node2", "iifname eth0")
        self.assertIn("no answer for 30 s", self.cluster.wait_for_status(0))
        self.assertEqual(json.loads(self.cluster.read("runs/raft/latest/hunt.json"))["runs"], 100)
        wait_until(lambda: all("sshd" in line for line in self.cluster.leftovers()), "the end of the agent")

    @long_tier
    def test_install_splayd(self):
        (self.cluster.folder / "scripts").mkdir()
        shutil.copy(ROOT / "scripts/install-splayd", self.cluster.folder / "scripts")
        (self.cluster.folder / "systemctl").write_text(SYSTEMCTL)
        self.cluster.as_root("nft flush ruleset")
        self.cluster.start("splay up -n 0 --listen 0.0.0.0:23443")
        self.cluster.wait_for_output("press Ctrl-C to stop it")
        self.cluster.run("splay join-tokens add >token")
        install = "/mnt/scripts/install-splayd --join token --binary /mnt/bin/splayd"
        output = self.cluster.run(f"{install} --hosts machines.txt", status=1)
        self.assertRegex(output, "(?s)node3: .*needs root.*3 of 3 hosts failed")

        own = "for folder in /usr/local/bin /var/lib /var/log; do mount -t tmpfs -o mode=755 own $folder; done"
        self.cluster.as_root(f"{own}; install /mnt/systemctl /usr/local/bin; mkdir -p /etc/systemd/system", "node1")
        self.addCleanup(self.cluster.as_root, "pkill -KILL -x splayd || true")
        self.cluster.run(f"echo 'max_instances = 4' >new.toml; {install} --config new.toml root@node1")
        wait_until(lambda: " online " in self.cluster.run("splay nodes"), "the splayd")
        state = "cat /etc/splay/splayd.toml /tmp/systemctl.log"
        before = self.cluster.as_root(state, "node1")
        output = self.cluster.run(
            f"echo 'max_instnaces = 5' >new.toml; {install} --config new.toml root@node1", status=1
        )
        self.assertIn("unknown field `max_instnaces`", output)
        self.assertEqual(self.cluster.as_root(state, "node1"), before)
        self.assertEqual(list(self.cluster.folder.glob("*/tmp/splayd-install*")), [])
