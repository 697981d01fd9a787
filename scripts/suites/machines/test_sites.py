"""Sites that are less tidy than a cluster, with OpenSSH: NAT, wrong clocks, slow links and odd logins."""

import time

import common
from cluster import wait_until
from tiers import load_tests, long_tier  # noqa: F401

NODES = {f"node{number}": 10 + number for number in range(1, 5)}

# Every node measures the one-way delay from all others, and calls them over TCP.
DELAYS = """
require "splay.base"
local measure, messages, rpc = require "splay.measure", require "splay.messages", require "splay.rpc"
function messages.on.stamp(from, sent) measure("from " .. from.position, misc.time() - sent) end
rpc.server(job.me.port)
events.run(function()
  for _ = 1, 10 do
    events.sleep(0.2)
    messages.broadcast(messages.nodes(), "stamp", misc.time())
  end
  for _, node in ipairs(job.nodes) do assert(rpc.ping(node)) end
end)
"""

# Namespaces share the kernel's wall clock, so a library sets it for the laptop and for node4.
WRONG_CLOCKS = """
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static int ahead;
__attribute__((constructor)) static void choose(void) {
  char name[64];
  gethostname(name, sizeof name);
  ahead = !strcmp(name, "front") ? 3 : !strcmp(name, "node4") ? 7 : 0;
}
int clock_gettime(clockid_t clock, struct timespec *now) {
  int status = syscall(SYS_clock_gettime, clock, now);
  if (clock == CLOCK_REALTIME) now->tv_sec += ahead;
  return status;
}
"""

# A site's own remote shell, which takes no options. It delays what the hosts send, each by a different time.
FAR_SHELL = """
ssh "$1" "$2" | while IFS= read -r line; do sleep "0.0${1#node}"; printf '%s\\n' "$line"; done
"""

# The machine is known as 10.79.0.N, and others can't reach the address on its interface.
# It is stateless, because connection tracking changes a source port when two nodes first send to each other at the same moment.
NAT = """table ip nat {{
  chain private {{ type filter hook prerouting priority raw; iifname eth0 ip daddr 10.77.0.{0} drop; }}
  chain in {{ type filter hook prerouting priority 0; ip daddr 10.79.0.{0} ip daddr set 10.77.0.{0}; }}
  chain own {{ type route hook output priority 0; ip daddr 10.79.0.{0} ip saddr set 10.79.0.{0} ip daddr set 10.77.0.{0}; }}
  chain out {{ type filter hook postrouting priority 0; oifname eth0 ip saddr set 10.79.0.{0}; }}
}}"""

# The controller's disk fills up while a job runs, and has room again after the job has ended.
FULL_DISK = """
echo 'require "splay.base" events.run(function()
  events.sleep(6)
  local file = io.open("results/data", "w") file:write(("x"):rep(600000)) file:close()
end)' >late.lua
job=$(splay submit late.lua -n 2 2>&1 | grep -o 'j[0-9a-f]\\{12\\}' | head -1)
fallocate -l $(($(df --output=avail /tmp/small | tail -1) - 15000))K /tmp/small/filler
splay logs $job --follow || true
splay results $job -o early || echo "status $?"
rm /tmp/small/filler
for _ in {1..15}; do splay results $job -o late && exit; sleep 3; done
exit 1
"""


class Sites(common.Study):
    on = "--on ssh:" + ",".join(NODES)

    @classmethod
    def setUpClass(cls):
        cls.start_cluster(len(NODES))
        cls.cluster.script("sshd", "start", OWN_HOMES="1")
        cls.cluster.run(f"splay up {cls.on} --exec true")

    def change(self, host, line, undo):
        self.cluster.as_root(line, host)
        self.addCleanup(self.cluster.as_root, undo, host)

    def slow_down_the_uplink(self):
        rule = "tc qdisc add dev eth0 root tbf rate 20mbit burst 32k latency 200ms"
        self.change("front", rule, "tc qdisc del dev eth0 root")

    def test_machines_behind_nat(self):
        routes = "; ".join(f"ip route add 10.79.0.{number} via 10.77.0.{number}" for number in NODES.values())
        for host in ["front", *NODES]:
            self.change(host, routes, "ip route flush root 10.79.0.0/24")
        for host, number in NODES.items():
            self.change(host, f"nft -f - <<<'{NAT.format(number)}'", "nft flush ruleset")
        self.cluster.write("delays.lua", DELAYS)
        self.cluster.run("splay run delays.lua -n 4 --for 4s --on ssh:10.79.0.11,10.79.0.12")
        addresses = {row["address"] for row in self.rows("runs/delays/latest/machines.csv")}
        self.assertEqual(addresses, {"10.79.0.11", "10.79.0.12"})
        self.assertEqual(len(self.rows("runs/delays/latest/samples.csv")), 4 * 4 * 10)

    def test_wrong_clocks_and_a_distant_laptop(self):
        for name, text in {"clocks.c": WRONG_CLOCKS, "far": FAR_SHELL, "delays.lua": DELAYS}.items():
            self.cluster.write(name, text)
        preload = "cc -shared -fPIC -o /mnt/clocks.so clocks.c; echo /mnt/clocks.so >/etc/ld.so.preload"
        self.change("front", preload, "rm /etc/ld.so.preload")
        self.slow_down_the_uplink()
        self.cluster.run(f"SPLAY_SSH='sh far' splay run delays.lua -n 4 --for 4s {self.on}")
        *synchronised, wrong = self.summary("delays")["clocks"]
        self.assertEqual([clock["offset"] for clock in synchronised], [0, 0, 0])
        self.assertAlmostEqual(wrong["offset"], -7, delta=wrong["uncertainty"])
        delays = [float(row["value"]) for row in self.rows("runs/delays/latest/samples.csv")]
        self.assertEqual(len(delays), 4 * 4 * 10)
        self.assertGreaterEqual(min(delays), -wrong["uncertainty"])
        self.assertIn("checks held", self.cluster.run(f"splay run failover.lua -n 7 --for 3s {self.on}"))

    def test_two_machines_lose_each_other(self):
        self.cluster.start(f"splay run stay.lua -n 4 --for 6s {self.on}")
        self.cluster.wait_for_output("staying")
        self.change("node2", "ip route add blackhole 10.77.0.13", "ip route del blackhole 10.77.0.13")
        self.cluster.wait_for_status(16)
        pairs = {(outage["machine"], outage["peer"]) for outage in self.summary("stay")["outages"]}
        self.assertEqual(pairs, {("node2", "node3"), ("node3", "node2")})

    def test_a_stale_read_is_caught(self):
        """Replicas answer reads from their own state, even while they are cut off."""
        reader = 'if log.is_replica then events.periodic(0.5, function() history:invoke("read"):ok(value) end) end\n'
        self.cluster.write("stale.lua", self.cluster.read("failover.lua").replace("events.run", reader + "events.run"))
        output = self.cluster.run(
            f"splay run stale.lua -n 4 --for 5s --faults 'at 2s partition {{3}}' {self.on}", status=1
        )
        self.assertIn("not linearizable", output)

    @long_tier
    def test_a_detached_sweep_outlives_the_laptop(self):
        self.cluster.run(f"splay experiment run failover.toml {self.on} --detach")
        self.cluster.as_root("ip link set eth0 down")
        try:
            self.assertIn("try again", self.cluster.run("splay follow", status=14))
            time.sleep(120)
        finally:
            self.cluster.as_root("ip link set eth0 up")
        self.cluster.run("splay follow")
        self.assertIn("6 runs, 0 of them missing", self.cluster.run(f"splay experiment run failover.toml {self.on}"))
        engines = [row["engine"] for row in self.rows("runs/experiments/failover/runs.csv")]
        self.assertEqual(sorted(engines), ["sim"] * 3 + ["testbed"] * 3)
        self.assert_nothing_remains()

    def test_a_detached_run_stops_or_expires(self):
        self.assertIn("relative path", self.cluster.run(f"splay run $PWD/stay.lua {self.on} --detach", status=2))
        self.cluster.run(f"splay run stay.lua -n 4 {self.on} --detach")
        self.cluster.start("splay follow")
        self.cluster.wait_for_output("staying")
        self.cluster.run("kill -KILL $(cat pid); splay follow --stop", status=130)
        self.assertEqual(self.summary("stay")["stopped_by"], "interrupted")
        self.cluster.run(f"splay run stay.lua --for 1s {self.on} --detach --keep 1s")
        self.assert_nothing_remains()
        self.assertIn("expired", self.cluster.run("splay follow", status=14))

    @long_tier
    def test_odd_logins_over_a_slow_uplink(self):
        for host, options in [("node1", "size=1m"), ("node2", "noexec")]:
            self.change(host, f"mount -t tmpfs -o uid=tester,{options} home /home/tester", "umount -l /home/tester")
        chatter = "(for n in $(seq 150); do sleep 0.2; echo Your quota is 91% full; done) &"
        self.cluster.run(f"echo 'export TMPDIR=/tmp/{'long/' * 25}; mkdir -p $TMPDIR; {chatter}' >~/.bashrc", "node1")
        config = "~tester/.ssh/config"
        self.change("front", f"echo RemoteCommand false >>{config}", f"sed -i /RemoteCommand/d {config}")
        self.slow_down_the_uplink()
        output = self.cluster.run("splay run stay.lua -n 2 --for 1s --on ssh:node1,node2")
        self.assertRegex(output, r"copying to node1, node2: [\d.]+ MB of ")
        self.assertEqual(output.count("staying"), 2)

    def test_a_detached_run_names_a_file_that_was_left_behind(self):
        self.cluster.write("hidden.lua", 'io.open(".settings") io.open("state")')
        self.cluster.write(".settings", "")
        self.cluster.run("splay run hidden.lua -n 1 --on ssh:node1 --detach")
        self.assertIn("--detach left out .settings", self.cluster.run("splay follow", status=16))

    def test_a_detached_sweep_is_checked_on_the_first_machine(self):
        self.cluster.write("read.lua", 'os.getenv("FANOUT") assert(io.open(arg[1]:sub(6)))')
        self.cluster.write(
            "read.toml", 'app = "read.lua"\nengine = "run"\nseeds = "1"\narguments.file = "/tmp/input"\n'
        )
        start = "FANOUT=8 splay experiment run read.toml --on ssh:node1 --detach"
        self.assertIn("--network needs", self.cluster.run(f"{start} --network 10.78.0.0/24", status=2))
        self.assertIn("/tmp/input is missing", self.cluster.run(f"echo 8 >/tmp/input; {start}", status=2))
        self.cluster.run("echo 3 >/tmp/input", "node1")
        self.assertIn("/tmp/input differs", self.cluster.run(start, status=2))
        self.cluster.run("echo 8 >/tmp/input", "node1")
        self.assertIn("environment variable FANOUT", self.cluster.run(f"{start}; splay follow"))
        self.assert_nothing_remains()

    def test_follow_copes_with_an_unavailable_and_a_full_home(self):
        self.change("node1", "mount -t tmpfs -o uid=tester,size=1g home /home/tester", "umount -l /home/tester")
        self.cluster.write("save.lua", 'local file = io.open("results/kept", "w") file:write("yes") file:close()')
        self.cluster.run("splay run save.lua -n 1 --on ssh:node1 --detach")
        results = self.cluster.root_of("node1") / "home/tester/.local/state/splay/results"
        wait_until(lambda: list(results.glob("detached-*/status")), "the end of the run")
        self.cluster.run("rm -r ~/.cache", "node1")
        self.cluster.as_root("mount -t tmpfs empty /home/tester", "node1")
        self.assertIn("is unavailable", self.cluster.run("splay follow", status=14))
        used = "$(($(df -k --output=used /home/tester | tail -n 1)))k"
        self.cluster.as_root(f"umount -l /home/tester; mount -o remount,size={used} /home/tester", "node1")
        self.cluster.run("splay follow")
        self.assertEqual(self.cluster.read("runs/save/latest/files/1/results/kept"), "yes")

    def test_detaching_without_a_durable_place_warns(self):
        self.change("node1", "mount -t tmpfs -o ro home /home/tester", "umount -l /home/tester")
        output = self.cluster.run("splay run step.lua -n 1 --on ssh:node1 --detach; splay follow")
        self.assertRegex(output, "(?s)warning: node1: .*a reboot or a clean-up can destroy.*detached;.*fetched")

    def test_files_go_to_a_disk_if_tmp_is_memory(self):
        if self.cluster.run("stat -f -c %T /var/tmp") == "tmpfs\n":
            self.skipTest("needs TMPDIR on a disk")
        self.change("node1", "mount -t tmpfs memory /tmp", "umount -l /tmp")
        self.cluster.write(
            "disk.lua", 'local file = io.open("state", "w") file:write("entry", 77) file:close() ' + common.STAY
        )
        self.cluster.start("splay run disk.lua -n 1 --on ssh:node1")
        self.cluster.wait_for_output("staying")
        self.assertRegex(self.cluster.run("grep -rl entry77 /tmp /var/tmp", "node1"), "^/var/tmp/splay-agent-")
        self.cluster.run("kill -INT $(cat pid)")
        self.cluster.wait_for_status(130)
        self.assertEqual(self.cluster.run("ls /var/tmp", "node1"), "")

    @long_tier
    def test_results_arrive_once_a_full_disk_has_room(self):
        self.change(
            "front", "mount --mkdir -t tmpfs -o size=200m,uid=tester,mode=700 small /tmp/small", "umount -l /tmp/small"
        )
        self.cluster.write("script", FULL_DISK)
        self.assertIn("status 16", self.cluster.run("TMPDIR=/tmp/small splay up --on ssh:node1 --exec bash -eu script"))
        self.assertEqual([file.stat().st_size for file in self.cluster.study.glob("late/**/data")], [600_000] * 2)

    def test_several_sweeps_share_a_host(self):
        self.cluster.write("few.toml", 'app = "stay.lua"\nengine = "testbed"\ninstances = 2\nfor = "1h"\n')
        self.cluster.start(
            "sh -c 'for n in 1 2 3; do splay experiment run few.toml --results r$n --on ssh:node1 & done; wait'"
        )
        wait_until(lambda: "".join(self.cluster.leftovers()).count(" jobd ") == 3, "three jobs", 60)
