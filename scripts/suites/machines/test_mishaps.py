"""A detached sweep with known results, on real OpenSSH, while random mishaps strike.

The user only ever runs the commands that SPLAY suggests. In the end, the table, files and verdicts must be right, and
no finished run may have been lost. Each seed has a cluster of its own:

    SPLAY_MISHAP_SEEDS="$(seq 30)" scripts/suites/machines/check mishaps
"""

import contextlib
import csv
import json
import os
import re
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import mishaps
from cluster import Cluster
from tiers import load_tests  # noqa: F401

# Between them, these seeds draw every kind of mishap.
SEEDS = os.environ.get("SPLAY_MISHAP_SEEDS", "1 8 11 113").split()
CONCURRENT_SEEDS = 5
TIMEOUT_SECONDS = 480

LEVELS, PLANTED, FILE_BYTES = range(1, 6), 3, 40_000

# Node 1 writes to a register, and then has the others read it. At one level, node 3 returns a stale value.
# The reads have a deadline, which only a mishap can make them miss, and each node needs memory and disk space to finish.
PROGRAM = f"""
require "splay.base"
local check, measure, rpc = require "splay.check", require "splay.measure", require "splay.rpc"
local level, history = tonumber(arg[1]:match("%d+")), check.history("the register", "register")
local function sleep()
  local began = misc.time()
  events.sleep(1)
  measure("overslept", misc.time() - began > 2.8 and 1 or 0)
end
local function finish()
  local state, bytes = 10 * level + job.position, {{}}
  local scratch, megabyte, refused = io.open("scratch", "w"), ("x"):rep(1e6), 0
  for _ = 1, 20 do
    if not (scratch and scratch:write(megabyte)) then refused = refused + 1 end
  end
  if scratch then scratch:close() end
  os.remove("scratch")
  measure("value", state + refused)
  assert(#("x"):rep(4e6 + state) > 4e6)
  for index = 1, {FILE_BYTES} do
    state = state * 16807 % 2147483647
    bytes[index] = string.char(state % 256)
  end
  local file = assert(io.open("results/data", "w"))
  file:write(table.concat(bytes))
  file:close()
  sleep()
  events.exit()
end
function read(value)
  history:invoke("read"):ok(level == {PLANTED} and job.position == 3 and "old" or value)
  events.thread(finish)
end
rpc.server(job.me.port)
events.run(function()
  if job.position > 1 then return end
  for _, value in ipairs {{ "old", "new" }} do
    history:invoke("write", value):ok()
    sleep()
  end
  local have_read = false
  check.eventually("the others have read", function() return have_read end, 6)
  for position = 2, 3 do
    for _ = 1, 40 do
      if rpc.acall(job.nodes[position], {{ "read", "new" }}, 100) then break end
      events.sleep(1)
    end
  end
  have_read = true
  finish()
end)
"""

SWEEP = f"""
app = "night.lua"
engine = "testbed"
seeds = "1"
instances = 3
for = "120s"
[arguments]
level = {list(LEVELS)}
"""

START = f"splay experiment run night.toml --on ssh:{','.join(mishaps.NODES)} --detach"
STORE = "runs/experiments/night"


def expected_file(state: int) -> bytes:
    return bytes((state := state * 16807 % 2147483647) % 256 for _ in range(FILE_BYTES))


def finished_runs(folder: Path, pattern: str) -> set[tuple[str, float]]:
    # `splay follow` may be deleting the folder.
    with contextlib.suppress(FileNotFoundError):
        runs = [json.loads(path.read_text()) for path in folder.glob(f"{pattern}/runs/*/run.json")]
        return {(run["id"], run["finished_at"]) for run in runs if not run.get("is_spoiled")}
    return set()


class Mishaps(unittest.TestCase):
    def test_a_detached_sweep_ends_with_the_right_results(self) -> None:
        with ThreadPoolExecutor(CONCURRENT_SEEDS) as pool:
            outcomes = {seed: pool.submit(self.try_seed, int(seed)) for seed in SEEDS}
        for seed, outcome in outcomes.items():
            with self.subTest(f"SPLAY_MISHAP_SEEDS={seed} scripts/suites/machines/check mishaps"):
                outcome.result()

    def try_seed(self, seed: int) -> None:
        cluster, log = Cluster(len(mishaps.NODES)), []
        try:
            mishaps.prepare(cluster, seed)
            cluster.script("sshd", "start")
            cluster.write("night.lua", PROGRAM)
            cluster.write("night.toml", SWEEP)
            cluster.run(START)
            steps = mishaps.draw(seed)
            aborts = sum(step.text == mishaps.ABORT for step in steps)
            statuses = self.follow_through(cluster, steps, aborts, log)
            repeated = self.check_results(cluster, aborts)
            print(f"seed {seed}: follow exited with {statuses}; {repeated}", flush=True)
        except AssertionError as error:
            raise AssertionError("\n".join([*log, cluster.read("log")])) from error
        finally:
            cluster.stop()

    def follow_through(self, cluster: Cluster, steps: list[mishaps.Step], aborts: int, log: list[str]) -> list[int]:
        """Applies the steps, and follows the sweep to its end. Returns the exit status of each attempt."""
        results = cluster.root_of("node1") / mishaps.RESULTS
        begun, finished, statuses = time.monotonic(), set(), []
        cluster.start("splay follow")
        while True:
            time.sleep(0.1)
            self.assertLess(time.monotonic() - begun, TIMEOUT_SECONDS)
            finished |= finished_runs(results, f"detached-*/*/{STORE}")
            if steps and steps[0].seconds <= time.monotonic() - begun:
                log.append(f"at {steps[0].seconds:.1f} s, {steps[0].text}")
                step = steps.pop(0)
                step.apply(cluster)
                if step.text == mishaps.ABORT:
                    begun = time.monotonic()
            if not cluster.read("status"):
                continue
            status, output = int(cluster.read("status")), cluster.read("log")
            is_killed = status > 128
            # The user comes back to an error once the trouble is over.
            if steps and not is_killed:
                continue
            statuses.append(status)
            if status in (0, 1):
                self.assertEqual(status, 1, "the planted violation must fail the sweep")
                self.assertIn(f"all checks held in {len(LEVELS) - 1 - aborts} of {len(LEVELS)} runs", output)
                self.assertTrue(finished)
                self.assertLessEqual(finished, finished_runs(cluster.study, STORE))
                return statuses
            log.append(f"{output}status {status}")
            if resume := re.search("to resume the sweep: (.*)", output):
                if ticket := re.search("the command has died.* delete (.*) to give up", output):
                    cluster.run(f"rm {ticket[1]}")
                cluster.run(resume[1])
                cluster.start("splay follow")
            elif is_killed:
                # The signal may have arrived just after the results.
                cluster.start("splay follow" if cluster.run("splay follow --list") else START.removesuffix("--detach"))
            else:
                retry = re.search("try again with `(.*?)`", output)
                assert retry, "no command is suggested"
                cluster.start(retry[1])

    def check_results(self, cluster: Cluster, aborts: int) -> list[str]:
        """Returns the troubles of the runs that were repeated."""

        def rows(name: str) -> list[dict[str, str]]:
            return list(csv.DictReader(cluster.read(f"{STORE}/{name}").splitlines()))

        aborted = [int(row["level"]) for row in rows("runs.csv") if "signal 6" in row["reason"]]
        self.assertEqual(len(aborted), aborts)
        levels = [level for level in LEVELS if level not in aborted]
        register = [row for row in rows("checks.csv") if row["check"] == "the register" and int(row["level"]) in levels]
        verdicts = [(int(row["level"]), int(row["held"]), int(row["violated"])) for row in register]
        self.assertEqual(sum(int(row["violated"]) for row in rows("checks.csv")), 1)
        self.assertEqual(verdicts, [(level, level != PLANTED, level == PLANTED) for level in levels])
        table = {int(row["level"]): float(row["value"]) for row in rows("runs.csv") if row["status"] == "0"}
        self.assertEqual(table, {level: 10 * level + 2 for level in levels if level != PLANTED})
        repeated = [row["run.trouble"] for row in rows("runs.csv") if "repeated because" in row["run.trouble"]]
        for trouble in repeated:
            self.assertRegex(trouble, "node[123]|the controller")
        for folder in cluster.study.glob(f"{STORE}/runs/*"):
            run = json.loads((folder / "run.json").read_text())
            if (level := int(run["levels"]["level"])) in [PLANTED, *aborted]:
                continue
            self.assertEqual(run["hosts"], mishaps.NODES)
            hosts = json.loads((folder / "hosts.json").read_text())
            self.assertEqual([host["machine"] for host in hosts], mishaps.NODES)
            self.assertEqual(run["figures"]["value.count"], 3)
            self.assertEqual(run["figures"]["overslept"], 0)
            # The program sleeps for 3 s, and the job has a time limit.
            self.assertTrue(2.9 < run["figures"]["duration"] < 120, run["figures"])
            for position in (1, 2, 3):
                data = (folder / f"files/{position}/results/data").read_bytes()
                self.assertTrue(data == expected_file(10 * level + position), (level, position))
        self.assertEqual("repeated because" in cluster.read(f"{STORE}/report.html"), bool(repeated))
        self.assertEqual(cluster.run("splay follow --list"), "")
        return repeated
