"""The tests that each kind of machines must pass."""

import csv
import json
import shutil
import unittest

from cluster import ROOT, Cluster, wait_until
from tiers import long_tier

# docs/reference/machines.md states this time.
CLEANUP_SECONDS = 60

# Its numbers depend on a module, on a file, and on the order of `pairs`.
SWEPT = """
require "splay.base"
local measure = require "splay.measure"
local step = require("st" .. "ep")
local weight = assert(io.open("data/weight " .. job.position % 2)):read("*n")
local set, order = {}, 0
for number = 1, 30 do set[{}] = number end
for _, number in pairs(set) do order = (order * 31 + number) % 1000003 end
events.run(function()
  for _ = 1, 20000 do events.sleep(0.001) end
  measure("value", weight * step * math.random() + order + #arg[0] + #arg[1])
end)
"""

SWEEP = """
app = "swept.lua"
seeds = "1-8"
instances = [3, 10]
faults = "at 1s pause node 2 for 1s"
[arguments]
text = "it's $(touch hacked) `id`"
[[plot]]
x = "instances"
y = "value"
"""

# It counts a duplicate twice.
COUNTER = """
require "splay.base"
local check, socket = require "splay.check", require "splay.socket"
events.run(function()
  local udp, count = socket.udp(), 0
  udp:setsockname("*", job.me.port)
  events.thread(function()
    while udp:receive() do
      count = count + 1
      if count > 20 then check.unreachable("too many") end
    end
  end)
  local peer = job.nodes[job.position % #job.nodes + 1]
  for _ = 1, 20 do
    events.sleep(1)
    udp:sendto("one", peer.ip, peer.port)
  end
end)
"""

STAY = 'require "splay.base" events.run(function() print("staying") events.sleep(1000) end)'

# The leader is cut off, and then all replicas restart, so the register survives only on their disks.
SPLIT = "from 3s to 5s partition {1} from rest\nat 7s restart {1..3}\n"


class Study(unittest.TestCase):
    """A user's folder with some programs."""

    # The option that selects the machines.
    on = ""

    @classmethod
    def start_cluster(cls, nodes):
        cls.cluster = Cluster(nodes)
        cls.addClassCleanup(cls.cluster.stop)
        shutil.copytree(ROOT / "packaging", cls.cluster.folder / "packaging")

    def setUp(self):
        self.cluster.as_root("pkill -KILL --uid tester || true; rm -rf /tmp/study/* /mnt/*/tmp/splay-{agent,up}-*")
        self.cluster.run("mkdir data; echo 2 >'data/weight 0'; echo 3 >'data/weight 1'; echo 'return 7' >step.lua")
        for name, text in {"swept.lua": SWEPT, "sweep.toml": SWEEP, "count.lua": COUNTER, "stay.lua": STAY}.items():
            self.cluster.write(name, text)
        for file in (ROOT / "docs/code/testbed").iterdir():
            self.cluster.write(file.name, file.read_text())

    def allocations(self):
        return []

    def lose_a_machine(self):
        self.cluster.as_root("pkill -KILL --newest --full '/splay [a]gent'")

    def lose_a_machine_after_the_first_run(self):
        # The sweep must not end before the machine does.
        first_run = "until compgen -G 'runs/experiments/sweep/runs/*/run.json' || [ -e status ]; do sleep 0.01; done"
        self.cluster.run(first_run + "; kill -STOP $(cat pid) || { cat log; false; }")
        self.lose_a_machine()
        self.cluster.run("kill -CONT $(cat pid)")

    def assert_nothing_remains(self):
        def remaining():
            return self.cluster.leftovers() + self.allocations()

        try:
            wait_until(lambda: not remaining(), "the clean-up", CLEANUP_SECONDS)
        except AssertionError:
            self.fail(remaining())

    def rows(self, name):
        return list(csv.DictReader(self.cluster.read(name).splitlines()))

    def stored_runs(self, folder="runs"):
        paths = self.cluster.study.glob(f"{folder}/experiments/sweep/runs/*/run.json")
        runs = [json.loads(path.read_text()) for path in paths]
        return {run["id"]: (run["status"], run["recording"], run["figures"]["value"]) for run in runs}

    def assert_sweep_is_as_on_one_machine(self, file="sweep.toml"):
        alone = self.cluster.run(f"splay experiment run {file} --results alone --format csv 2>/dev/null")
        self.assertEqual(self.cluster.run(f"splay experiment show {file} --format csv 2>/dev/null"), alone)
        self.assertEqual(len(self.stored_runs()), 16)
        self.assertEqual(self.stored_runs(), self.stored_runs("alone"))
        tables = "cd {}/experiments/sweep; for table in *.csv.gz; do zcat $table | cut -d, -f1 | sort | uniq -c; done"
        self.assertEqual(self.cluster.run(tables.format("runs")), self.cluster.run(tables.format("alone")))

    def summary(self, name):
        return json.loads(self.cluster.read(f"runs/{name}/latest/summary.json"))


class Machines(Study):
    @long_tier
    def test_raft_detached_through_a_partition_and_a_restart(self):
        # The name puts this test after the start of all clusters, whose writes would stall Raft's `fsync`.
        self.cluster.write("split.faults", SPLIT)
        self.cluster.run(f"splay run failover.lua -n 5 --for 13s --faults split.faults {self.on} --detach --keep 1h")
        self.assertFalse((self.cluster.study / "runs").exists())
        self.assertIn("checks held: `the register`", self.cluster.run("splay follow"))
        self.assertEqual([row["starts"] for row in self.summary("failover")["per_instance"]], [2, 2, 2, 1, 1])
        self.assertEqual(len(self.rows("runs/failover/latest/faults.csv")), 3 * 3)
        samples = [list(row.values()) for row in self.rows("runs/failover/latest/samples.csv")]
        answers = [float(at) for at, _, name, *_ in samples if name == "latency"]
        self.assertTrue(min(answers) < 7 and max(answers) > 8, (min(answers), max(answers)))
        self.assertEqual(self.cluster.run("splay follow --list"), "")
        self.assert_nothing_remains()

    def test_ring(self):
        self.assertIn("ring correct", self.cluster.run(f"splay run chord -n 30 {self.on} --plot ring"))
        self.assertEqual(self.cluster.read("runs/chord/latest/ring.svg").count('class="node"'), 30)
        self.assertEqual(len({row["address"] for row in self.rows("runs/chord/latest/machines.csv")}), 3)
        self.assertIn("ring correct", self.cluster.read("runs/chord/latest/instances/1.log"))
        self.assert_nothing_remains()

    def test_sweep_that_loses_a_machine(self):
        self.cluster.start(f"splay experiment run /tmp/study/sweep.toml {self.on}")
        self.lose_a_machine_after_the_first_run()
        self.assertIn("is lost, and other machines repeat", self.cluster.wait_for_status(0))
        self.assert_sweep_is_as_on_one_machine("/tmp/study/sweep.toml")
        self.cluster.write("data/weight 1", "4")
        self.assertIn("16 runs are missing", self.cluster.run("splay experiment run /tmp/study/sweep.toml --dry-run"))
        self.assert_nothing_remains()

    @long_tier
    def test_sweep_of_jobs_reconnects(self):
        self.cluster.write(
            "jobs.toml", 'app = "stay.lua"\nengine = "testbed"\nseeds = "1"\ninstances = 3\nfor = "5s"\n'
        )
        for options in ["--results attached", "--detach --keep 1h && splay follow"]:
            self.cluster.write("sweep", f"splay experiment run jobs.toml {self.on} {options}")
            self.cluster.start("sh sweep")
            wait_until(lambda: "".join(self.cluster.leftovers()).count(" jobd ") == 3, "the job")
            # A pod that was deleted couldn't return to a detached sweep.
            Study.lose_a_machine(self)
            self.assertRegex(self.cluster.wait_for_status(0), "(?s)reconnected to all machines.*repeated because")
            self.assert_nothing_remains()

    def test_hunt(self):
        def hunt(on):
            output = self.cluster.run(f"splay hunt count.lua -n 3 {on}", status=1)
            command = next(line[line.index("splay sim") :] for line in output.splitlines() if "splay sim" in line)
            faults = self.cluster.run("grep -v '^#' runs/count/latest/found.faults")
            return faults, self.cluster.run(f"{command} 2>&1 | grep violated | sed -n 1p", status=1)

        found = hunt(self.on)
        self.assertIn("too many", found[1])
        self.assertEqual(found, hunt(""))
        self.assert_nothing_remains()

    def test_nothing_remains_after_kill_9(self):
        self.cluster.start(f"splay run stay.lua -n 6 {self.on}")
        self.cluster.wait_for_output("staying")
        processes = "\n".join(self.cluster.leftovers())
        self.assertEqual(processes.count(" jobd "), 3, processes)
        self.assertNotIn("splay-join:", processes)
        self.cluster.run("kill -KILL $(cat pid)")
        self.assert_nothing_remains()

    @long_tier
    def test_nothing_remains_after_silence(self):
        self.cluster.start(f"splay up {self.on}")
        self.cluster.wait_for_output("press Ctrl-C to stop it")
        self.cluster.run("splay submit stay.lua -n 6; kill -STOP $(cat pid)")

        def is_clean():
            return not self.allocations() and not any("splayd" in line for line in self.cluster.leftovers())

        wait_until(is_clean, "the clean-up", CLEANUP_SECONDS)
        self.cluster.run("kill -CONT $(cat pid)")
        self.cluster.wait_for_output("no machine is left")
        self.cluster.run("kill -INT $(cat pid)")
        self.cluster.wait_for_status(0)
        self.assert_nothing_remains()
