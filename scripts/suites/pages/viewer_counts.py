"""Compares each count that the trace viewer shows with the recording, for random programs.

The programs print each change of their status, so the expected counts come from the entries of the recording, and not from
the snapshots of states that the viewer has. SPLAY_VIEWER_SEED=N tries other programs.
"""

import bisect
import os
import random
import re
import subprocess
import tempfile
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from playwright.sync_api import Page, sync_playwright

# Nodes and rounds. The last run has more messages than a page.
SIZES = [(5, 12), (100, 12), (1000, 24), (2100, 36)]
if os.environ.get("SPLAY_TIER") == "full":
    SIZES = SIZES[:2]

DOWN = "not running"
TIMES_OF_A_RUN = 12
MICROSECONDS = 1_000_000

# A large run has counts for each thousandth of its time.
SOON = 20_000

# The listing rounds a time to microseconds, and the page cuts it.
ROUNDING = (-1, 0, 1)

PROGRAM = """
require "splay.base"
local messages = require "splay.messages"
local statuses, kinds = {{ {statuses} }}, {{ {kinds} }}
local function become(status)
  if status ~= view.status then print(status) end
  view.status = status
end
view = {{}}
become(statuses[job.position <= job.total * {rare} and 2 or 1])
for i, kind in ipairs(kinds) do
  messages.on[kind] = function(_, status)
    if math.random() < {contagion} * i then become(status) end
  end
end
events.run(function()
  for _ = 1, job.position % 7 == 0 and {rounds} / 2 or {rounds} do
    events.sleep(0.1 + math.random())
    if math.random() < {whim} then become(statuses[math.random(#statuses)]) end
    for _ = 1, 3 do
      messages.send(job.nodes[math.random(job.total)], kinds[math.random(#kinds)], view.status)
    end
  end
  become(statuses[math.random(#statuses)])
  events.exit()
end)
"""


@dataclass
class Recording:
    """The facts of a run. Times are microseconds."""

    size: int
    # For each node, the times of its changes and its status from then on.
    changes: dict[int, list[tuple[int, str]]] = field(default_factory=dict)
    sent: list[tuple[int, str]] = field(default_factory=list)
    lost: Counter[str] = field(default_factory=Counter)
    crashes: dict[int, int] = field(default_factory=dict)
    exits: list[int] = field(default_factory=list)
    end: int = 0

    def status(self, node: int, time: int) -> str:
        changes = self.changes.get(node, [])
        index = bisect.bisect_right(changes, time, key=lambda change: change[0])
        return changes[index - 1][1] if index else DOWN

    def counts(self, time: int) -> Counter[str]:
        return Counter(self.status(node, time) for node in range(1, self.size + 1))

    def counts_near(self, time: int) -> list[Counter[str]]:
        return [self.counts(time + offset) for offset in ROUNDING]


def splay(*words: str) -> str:
    done = subprocess.run(["splay", *words], capture_output=True, text=True, check=True)
    return done.stdout + done.stderr


def number(text: str) -> int:
    return int(text.replace(",", ""))


def simulate(size: int, rounds: int, dice: random.Random) -> str:
    """Writes run.html and run.rec of a random program with random faults, and returns what the command says."""

    def some(words: list[str], least: int) -> str:
        return ", ".join(f'"{word}"' for word in dice.sample(words, dice.randint(least, len(words))))

    program = PROGRAM.format(
        statuses=some(["clean", "poisoned", "byzantine", "waiting", "leader"], 3),
        kinds=some(["push", "pull", "vote"], 2),
        rare=dice.uniform(0.2, 0.3),
        contagion=dice.uniform(0.05, 0.3),
        whim=dice.uniform(0.02, 0.2),
        rounds=rounds,
    )
    Path("app.lua").write_text(program)
    Path("faults").write_text(
        f"at {dice.randint(1000, 2000)}ms crash {dice.randint(40, 50)}% for 1s\n"
        f"at {dice.randint(500, 4000)}ms loss 30% for 1s\n"
    )
    words = ["-n", str(size), "--seed", str(dice.randint(1, 999)), "--faults", "faults", "--quiet", "--no-progress"]
    return splay("sim", "app.lua", *words, "--page=run.html", "--record=run.rec")


def read_recording(size: int) -> Recording:
    recording = Recording(size)
    kinds: dict[int, list[str]] = {}
    for line in splay("replay", "run.rec", "--list", "--notes").splitlines():
        entry = re.fullmatch(r" *(\d+)\.(\d{6}) \[ *(\d+)\] (\w+) *(.*)", line)
        if not entry:
            continue
        time, node, kind, text = int(entry[1] + entry[2]), int(entry[3]), entry[4], entry[5]
        recording.end = time
        if kind == "out":
            # The instances begin within the first microseconds.
            recording.changes.setdefault(node, []).append((time if time > 10_000 else 0, text.split()[-1]))
        elif kind == "ended" and text == "stopped":
            recording.changes[node].append((time, DOWN))
            recording.crashes[time] = recording.crashes.get(time, 0) + 1
        elif kind == "ended":
            recording.exits.append(time)
        elif kind == "datagram":
            recording.sent.append((time, text.split()[3].split("(")[0]))
            kinds.setdefault(node, []).append(recording.sent[-1][1])
        elif kind == "packet":
            recording.lost[kinds[node].pop(0)] += text.endswith("is lost")
    return recording


def check_summary(page: Page, recording: Recording) -> int:
    """Returns the number of counts in the sentences."""
    checked = 0
    items = page.locator(".events li").evaluate_all(
        "all => all.map(li => [li.dataset.at, li.querySelector('span + span').textContent])"
    )
    for at, text in items:
        claims = re.findall(r"([\d,]+) of ([\d,]+) nodes: ([a-z ]+)", text)
        if claims:
            told = [(number(nodes), number(size)) for nodes, size, _ in claims]
            near = recording.counts_near(int(at))
            assert told in [[(counts[status], recording.size) for *_, status in claims] for counts in near], (
                at,
                text,
                near,
            )
        changes = re.findall(r"^Nodes? ([\d, ]+) becomes? (\w+)", text)
        for nodes, status in changes:
            assert all(recording.status(int(node), int(at) + 1) == status for node in nodes.split(",")), (at, text)
        crashes = re.findall(r"^(?:([\d,]+) nodes|Nodes ([\d, ]+)) crash\.", text)
        for counted, listed in crashes:
            assert (number(counted) if counted else len(listed.split(","))) == recording.crashes[int(at)], (at, text)
        checked += len(claims) + len(changes) + len(crashes)
    assert sum(" crash." in text for _, text in items) == 1, items
    return checked


def check_time(page: Page, recording: Recording, time: int) -> None:
    page.evaluate(f"location.hash = 't={time / MICROSECONDS:.6f}'")
    page.wait_for_function(f"() => document.getElementById('clock').textContent === ({time} / 1e6).toFixed(3) + ' s'")
    if recording.size <= 24:
        shown = [text.removesuffix(", ended") for text in page.locator(".overlay .status").all_text_contents()]
        expected = [recording.status(node, time).replace(DOWN, "crashed") for node in range(1, recording.size + 1)]
        assert shown == expected, (time, shown, expected)
        return
    at = int(page.locator(".counts").get_attribute("data-at") or "")
    rows = [row.split("\t") for row in page.locator(".counts tr").all_inner_texts()]
    near = recording.counts_near(at)
    assert +Counter({name: number(nodes) for name, nodes, _ in rows}) in near, (at, rows, near)
    ended = re.search(r"([\d,]+) of them have ended", page.locator(".counts caption").inner_text())
    assert (number(ended[1]) if ended else 0) in {
        sum(time <= at + offset for time in recording.exits) for offset in ROUNDING
    }
    # The counts follow the run to its end.
    assert 0 <= time - at <= 0.06 * recording.end, (time, at)


def check_crashes(page: Page, recording: Recording) -> None:
    """The counts follow a crash of many nodes at once, also between two regular snapshots."""
    for time, crashed in recording.crashes.items():
        check_time(page, recording, time + SOON)
        assert number(page.locator(".counts tr", has_text=DOWN).inner_text().split("\t")[1]) == crashed, time


def check_charts(page: Page, recording: Recording, dice: random.Random) -> None:
    """The tip of a chart has its counts."""
    for chart in page.locator(".chart:visible").all():
        for _ in range(4):
            chart.hover(position={"x": dice.uniform(70, 450), "y": 60})
            period, *lines = page.locator("#tip").inner_text().split("\n")
            shown = +Counter({line.split(" ", 1)[1]: number(line.split(" ", 1)[0]) for line in lines})
            first, *last = (round(float(time) * MICROSECONDS) for time in re.findall(r"[\d.]+", period))
            if last:
                assert shown == Counter(kind for time, kind in recording.sent if first <= time < last[0]), (
                    period,
                    shown,
                )
            else:
                # The tip has its time in milliseconds.
                near = {
                    time for changes in recording.changes.values() for time, _ in changes if abs(time - first) <= 500
                }
                assert any(recording.counts(time) == shown for time in {first - 500, *near}), (period, shown)


def check_messages(page: Page, recording: Recording, said: str) -> None:
    rows = [row.split("\t") for row in page.locator(".traffic tbody tr").all_inner_texts()]
    totals = Counter(kind for _, kind in recording.sent)
    assert {kind: (number(sent), number(lost)) for kind, sent, lost in rows} == {
        kind: (sent, recording.lost[kind]) for kind, sent in totals.items()
    }, rows
    if len(recording.sent) > 170_000:
        sampled = re.search(rf"\d+ of {len(recording.sent)} messages", said)
        assert sampled and sampled[0] in page.locator(".omissions").inner_text(), said


def main() -> None:
    seed = int(os.environ.get("SPLAY_VIEWER_SEED", "1"))
    dice = random.Random(seed)
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        os.chdir(folder)
        browser = playwright.chromium.launch(executable_path=os.environ["BROWSER"])
        for size, rounds in SIZES:
            print(f"SPLAY_VIEWER_SEED={seed}, {size} nodes: ", end="", flush=True)
            said = simulate(size, rounds, dice)
            recording = read_recording(size)
            page = browser.new_page(viewport={"width": 1366, "height": 768})
            page.set_default_timeout(90_000)
            page.goto(Path("run.html").absolute().as_uri())
            page.locator(".events li").first.wait_for()
            sentences = check_summary(page, recording)
            assert sentences >= 5, sentences
            check_messages(page, recording, said)
            for time in [*(dice.randrange(recording.end) for _ in range(TIMES_OF_A_RUN)), recording.end]:
                check_time(page, recording, time)
            if size > 24:
                check_crashes(page, recording)
            check_charts(page, recording, dice)
            print(f"{sentences} counts in sentences, the tables and the charts equal the recording")
            page.close()
        browser.close()


main()
