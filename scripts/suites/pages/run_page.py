"""What `scripts/suites/pages/check` does with the pages of simulated runs: these need no controller."""

import itertools
import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from playwright.sync_api import Page, expect, sync_playwright
from widths import expect_to_fit

# The server repeats the run for each answer, in a development build and beside compilers.
TIMEOUT_SECONDS = 90

# Its lines and messages look like markup.
MARKUP = """
require "splay.base"
local rpc = require "splay.urpc"
function greet(text) return text end
events.run(function()
  rpc.server(job.me)
  print("</script><img src=x onerror=alert(1)>")
  rpc.call(job.nodes[1], { "greet", "</script><b id='markup'>" })
  events.sleep(1)
  events.exit()
end)
"""

BROADCAST = """
require "splay.base"
local messages = require "splay.messages"
view = { status = "normal" }
function messages.on.prepare(from) if from ~= job.me then view.status = "changing" end end
events.run(function()
  events.sleep(1)
  for i, node in ipairs(job.nodes) do
    if i ~= job.position then messages.send(node, "prepare", ("x"):rep(900), "the end") end
  end
  events.sleep(1)
  events.exit()
end)
"""

BOXES_OF_TEXTS = "texts => texts.map(text => text.getBoundingClientRect().toJSON())"

# Two nodes believe that they hold the lock after one of them was paused.
LOCK = """
require "splay.base"
local rpc, check = require "splay.urpc", require "splay.check"
local owner, expires, holding = nil, 0, false
function acquire(position)
  if owner and misc.time() < expires then return false end
  owner, expires = position, misc.time() + 2
  return true
end
function release(position) if owner == position then owner = nil end end
check.expose(function() return { holding = holding } end)
check.global("one holds the lock", function(nodes)
  local holders = 0
  for _, node in ipairs(nodes) do
    if node.state and node.state.holding then holders = holders + 1 end
  end
  return holders <= 1, holders .. " hold it"
end)
events.run(function()
  assert(rpc.server(job.me))
  while true do
    events.sleep(math.random())
    if rpc.call(job.nodes[1], { "acquire", job.position }) then
      holding = true
      events.sleep(1)
      holding = false
      rpc.call(job.nodes[1], { "release", job.position })
    end
  end
end)
"""

# The nodes take turns, and the second one's last read returns an overwritten value.
STALE_READ = """
require "splay.base"
local history = require("splay.check").history("<b>value</b>", "register")
local function perform(result, ...)
  local operation = history:invoke(...)
  events.sleep(0.01)
  if result then operation:ok(result) else operation:ok() end
end
events.run(function()
  events.sleep(job.position / 2)
  for round = 1, 10 do
    if job.position == 1 then perform(nil, "write", round) else perform(math.min(round, 9), "read") end
    events.sleep(0.99)
  end
end)
"""

FAILING = """
require "splay.measure"("cost", 1)
assert(arg[1] ~= "size=3" and arg[1] ~= "size=4", "<b>too large</b>")
"""

SWEEP = """
app = "failing.lua"
seeds = [1, 2]
[arguments]
size = {sizes}
[[plot]]
x = "size"
y = "cost"
"""


def splay(*words: str) -> str:
    """Runs the command and returns what it prints on standard error."""
    return subprocess.run(["splay", *words], capture_output=True, text=True, check=False, timeout=3 * TIMEOUT_SECONDS).stderr


@contextmanager
def page_server(recording: str) -> Iterator["subprocess.Popen[str]"]:
    """Serves a recording. The server runs as long as its page is open, so a failed check has to stop it."""
    with subprocess.Popen(["splay", "replay", recording, "--page"], stderr=subprocess.PIPE, text=True) as server:
        try:
            yield server
        finally:
            server.kill()


def look_at_ring(page: Page) -> None:
    splay("sim", "chord", "-n", "12", "--no-progress", "--page=chord.html")
    page.goto(Path("chord.html").absolute().as_uri())
    expect(page.locator(".overlay .node")).to_have_count(12)
    expect(page.locator(".overlay .node.has")).to_have_count(0)
    page.keyboard.press("End")
    expect(page.locator(".overlay .node.has")).to_have_count(12)
    expect(page.locator(".overlay .link.next")).to_have_count(12)


def look_at_markup(page: Page) -> None:
    Path("markup.lua").write_text(MARKUP)
    splay("sim", "markup.lua", "-n", "2", "--no-progress", "--page=markup.html")
    page.goto(Path("markup.html").absolute().as_uri())
    expect(page.locator(".events li").nth(1)).to_contain_text("</script><img src=x onerror=alert(1)>")
    page.locator("#search").fill("markup")
    expect(page.locator("#panel .row code").first).to_contain_text("</script><b id=")
    expect(page.locator("img, #markup")).to_have_count(0)


def look_at_violation(page: Page) -> None:
    Path("lock.lua").write_text(LOCK)
    # With this seed, the violating run also has calls that are no part of its explanation.
    told = splay("hunt", "lock.lua", "-n", "3", "--kinds", "pause", "--for", "30s", "--seed", "3", "--no-progress")
    found = re.search(r"watch it: (\S+)", told)
    assert found, told
    page.goto(Path(found[1]).absolute().as_uri())
    # It opens on the explanation that the terminal has.
    expect(page.locator(".verdict")).to_contain_text("one holds the lock: 2 hold it")
    printed = re.findall(r"^ +[\d.]+ s  (.*)$", told, re.MULTILINE)
    shown = [": ".join(item.locator("code").all_text_contents()) for item in page.locator(".explanation li").all()]
    assert shown == printed and len(shown) > 2, (shown, printed)
    # Of the messages between two nodes, only those of the explanation stand out.
    run = json.loads(page.locator("#data").text_content() or "")["runs"][0]
    columns, explained = run["messages"], {index for line in run["explanation"]["lines"] for index in line["messages"]}
    packets = list(itertools.accumulate(columns["packet"]))
    calls = {packets[i] for i, call in enumerate(columns["call"]) if call >= 0 and columns["from"][i] != columns["to"][i]}
    for packet, look in ((min(calls & explained), ":not(.dimmed)"), (min(calls - explained), ".dimmed")):
        page.evaluate(f"location.hash = 't={(sum(columns['sent'][: packets.index(packet) + 1]) + 100) / 1e6}'")
        expect(page.locator(f'.overlay .message{look}[data-message="{packet}"] circle')).to_have_count(1)
    expect_to_fit(page, "explanation")
    line = page.locator(".explanation li.message button").first
    text = line.inner_text()
    line.click()
    assert page.locator("pre.content").inner_text() in text, text
    page.get_by_role("button", name="‹ Explanation").click()
    page.get_by_role("button", name="Show the whole run").click()
    expect(page.locator(".events li.violation")).to_contain_text("one holds the lock: 2 hold it")
    expect(page.locator(".overlay .message.dimmed")).to_have_count(0)


def look_at_failed_history(page: Page) -> None:
    Path("stale.lua").write_text(STALE_READ)
    splay("sim", "stale.lua", "-n", "2", "--no-progress", "--page=stale.html")
    page.goto(Path("stale.html").absolute().as_uri())
    expect(page.locator(".timeline summary")).to_have_text("History “<b>value</b>”: 9 of 20 operations")
    marked = page.locator(".timeline .conflicting")
    expect(marked.locator("code")).to_have_text(["[1] write(9) -> ok", "[1] write(10) -> ok", "[2] read() -> 9"])
    expect(marked.last).to_be_in_viewport(ratio=1)
    bars = page.locator(".timeline .bar").evaluate_all(BOXES_OF_TEXTS)
    assert all(one["left"] < one["right"] < other["left"] for one, other in itertools.pairwise(bars)), bars
    expect_to_fit(page, "history")
    marked.first.click()
    expect(page.locator("#clock")).to_have_text("8.510 s")
    expect(marked.last).to_have_class("conflicting later")


def look_at_failed_experiments(page: Page) -> None:
    Path("failing.lua").write_text(FAILING)
    for name, sizes, heading, plots in (("some", [1, 2, 3], "2 of 6", 1), ("all", [3, 4], "4 of 4", 0)):
        Path(f"{name}.toml").write_text(SWEEP.format(sizes=sizes))
        splay("experiment", "run", f"{name}.toml")
        page.goto(Path(f"runs/experiments/{name}/report.html").absolute().as_uri())
        failures = page.locator("h1 + .failed-runs")
        expect(failures.locator("h2")).to_have_text(f"{heading} runs failed")
        expect(failures.locator("p").nth(1)).to_contain_text("such as the one with size = 3, seed 1")
        expect(failures.locator("p").nth(1)).to_contain_text("<b>too large</b>")
        expect(failures.locator("pre").first).to_contain_text("size=3")
        expect(page.locator("figure")).to_have_count(plots)
        expect_to_fit(page, f"{name}-failed")


def look_at_broadcast(page: Page) -> None:
    """All five nodes send to all at one instant."""
    Path("all.lua").write_text(BROADCAST)
    Path("faults").write_text("at 1.5s crash {2, 4}")
    splay("sim", "all.lua", "-n", "5", "--faults", "faults", "--no-progress", "--page=all.html")
    for milliseconds in range(1, 20, 3):
        page.goto(f"{Path('all.html').absolute().as_uri()}#t={1 + milliseconds / 1000}")
        expect(page.locator("#clock")).to_have_text(f"{1 + milliseconds / 1000:.3f} s")
        expect(page.locator(".overlay .message circle")).to_have_count(20)
        boxes = page.locator(".overlay :is(.message text, .status)").evaluate_all(BOXES_OF_TEXTS)
        assert len(boxes) >= 8, boxes
        for a, b in itertools.combinations(boxes, 2):
            assert a["left"] > b["right"] or b["left"] > a["right"] or a["top"] > b["bottom"] or b["top"] > a["bottom"], (a, b)
    # A link has the present time, even while the run plays.
    page.evaluate("navigator.clipboard.writeText = async (text) => { window.copied = text; }; null")
    page.keyboard.press("Space")
    expect(page.locator("#clock")).not_to_have_text("1.019 s")
    page.keyboard.press("l")
    page.keyboard.press("Space")
    assert float(page.evaluate("copied").split("#t=")[1]) > 1.019
    page.goto(f"{Path('all.html').absolute().as_uri()}#t=1.01")
    page.set_viewport_size({"width": 390, "height": 800})
    page.wait_for_function("() => document.querySelector('.overlay').viewBox.baseVal.width < 390")
    assert all(0 <= box["left"] < box["right"] <= 390 for box in page.locator(".overlay .status").evaluate_all(BOXES_OF_TEXTS))
    page.set_viewport_size({"width": 1366, "height": 768})
    page.wait_for_function("() => document.querySelector('.overlay').viewBox.baseVal.width > 390")
    page.locator(".overlay .message text").first.click()
    expect(page.locator("pre.content")).to_have_text(f'prepare("{"x" * 900}", "the end")')
    page.keyboard.press("Escape")
    page.keyboard.press("End")
    expect(page.locator(".overlay .node.down .cross")).to_have_count(2)
    expect(page.locator(".events li")).to_contain_text(["Nodes 1, 2, 3, 4, 5 become changing.", "Nodes 2, 4 crash."])


def look_inside_run(page: Page) -> None:
    """An election after a crash by a click, and questions to a node."""
    latency = ["--latency", "uniform(10ms,40ms)", "--seed", "66"]
    splay("sim", "raft", "-n", "5", *latency, "--for", "9s", "--no-progress", "--record", "raft.rec", "--", "requests=3")
    with page_server("raft.rec") as server:
        assert server.stderr
        assert "saved in the recording" in server.stderr.readline()
        address = re.search(r"http://\S+", server.stderr.readline())
        assert address
        page.goto(address[0] + "#t=5.000000")
        leader = page.locator(".overlay .node.has")
        expect(leader).to_have_count(1)
        number = leader.locator(".number").text_content() or ""
        leader.click()
        question = page.get_by_placeholder("a Lua expression")
        question.fill("job.position * 100")
        question.press("Enter")
        expect(page.locator(".questions pre").first).to_have_text(f"{number}00")
        # A local of the file; the question, its answer and "what if" are in sight together.
        question.fill("role, commit_index > 0")
        question.press("Enter")
        answer = page.locator(".questions pre").first
        expect(answer).to_have_text(re.compile(r'"leader"\s+true'))
        for element in (question, answer, page.get_by_role("button", name="it crashes")):
            expect(element).to_be_in_viewport(ratio=1)
        question.fill("job.position + 40")
        page.get_by_role("button", name="Watch").click()
        expect(page.locator("#panel tr", has_text="job.position + 40")).to_contain_text(f"4{number}")
        page.get_by_role("button", name="it crashes").click()
        # The branch beside the recorded run: somebody else leads.
        expect(page.locator(".scene")).to_have_count(2)
        page.keyboard.press("End")
        branch = page.locator(".scene").nth(1).locator(".node.has .number")
        expect(branch).not_to_have_text(number)
        page.goto(f"{address[0]}?branch=0#t=5.000000&node={number}")
        call = page.get_by_placeholder("a global function")
        call.fill("print('of ' .. #job.nodes .. ' nodes')")
        call.press("Enter")
        expect(page.locator(".scene")).to_have_count(2)
        assert '"of 5 nodes"' in page.content()
        page.close()
        assert server.wait(timeout=TIMEOUT_SECONDS) == 0


def main() -> None:
    expect.set_options(timeout=1000 * TIMEOUT_SECONDS)
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        os.chdir(folder)
        browser = playwright.chromium.launch(executable_path=os.environ["BROWSER"])
        for look in (
            look_at_ring,
            look_at_markup,
            look_at_violation,
            look_at_failed_history,
            look_at_failed_experiments,
            look_at_broadcast,
            look_inside_run,
        ):
            page = browser.new_page(viewport={"width": 1366, "height": 768})
            page.set_default_timeout(1000 * TIMEOUT_SECONDS)
            errors: list[str] = []
            page.on("pageerror", lambda error, errors=errors: errors.append(str(error)))
            look(page)
            assert not errors, errors
        browser.close()


main()
