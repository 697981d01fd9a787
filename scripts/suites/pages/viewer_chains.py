"""Follows broadcasts and lookups in the trace viewer, and compares them with `splay replay --list`.

The programs are random, and run under loss and churn. They print what they receive and which calls time out, so the
reference owes nothing to the viewer's way of finding chains. SPLAY_VIEWER_SEED=N tries other programs.
"""

import itertools
import os
import random
import re
import tempfile
from dataclasses import dataclass
from pathlib import Path

from listing import Datagram, Listing, read_listing, splay
from playwright.sync_api import Page, expect, sync_playwright
from reading import Row, expect_rows, find, open_page, rows_of, served, size_of, unfold
from widths import expect_to_fit

TIMEOUT_SECONDS = 90
FIRST_VALUE = 70_001

# The length of a run of gossip, in microseconds.
END = 12_000_000

# Each node forwards every new value from its timer. The values overlap in time, and their messages have counters.
GOSSIP = """
require "splay.base"
local messages = require "splay.messages"
local hot, hops_of, body, sum = {{}}, {{}}, ("x"):rep({filler}), 0
view = {{ status = function() return next(hops_of) and "informed" or "waiting" end }}
local function learn(id, hops)
  if hops_of[id] then return end
  hops_of[id], hot[id] = hops, {rounds}
end
function messages.on.push(_, {parameters})
  print("got")
  learn({id}, {hops} + 1)
end
function messages.on.load(_, load)
  print("got")
  sum = sum + load
end
messages.every({period}, function()
  for id, left in pairs(hot) do
    local hops = hops_of[id]
    hot[id] = left > 1 and left - 1 or nil
    messages.broadcast(messages.nodes(2), "push", {arguments})
  end
  if math.random() < 0.2 then messages.broadcast(messages.nodes(1), "load", math.random()) end
end)
events.run(function()
  for n = 1, {values} do
    events.sleep(0.3)
    if job.position == n then learn({first} + n - 1, 0) end
  end
end)
"""

# The arguments of a message, the handler's parameters, and the identifier and the hop count in terms of those.
LAYOUTS = [
    ("id, hops, left, body", "id, hops", "id", "hops"),
    ('hops, "m-" .. id, body, messages.me(), left', "hops, name", "tonumber(name:sub(3))", "hops"),
    ("{ id = id, hops = hops, ttl = left, body = body }", "message", "message.id", "message.hops"),
]

# One thread makes its lookups without a pause between them. After a timeout, it asks another node.
LOOKUPS = """
require "splay.base"
local rpc = require "splay.urpc"
function step(key) return math.random(job.total) end
events.run(function()
  assert(rpc.server(job.me))
  events.sleep(1)
  for n = 1, job.position <= 3 and 3 or 0 do
    local key, node = {first} + 10 * job.position + n, math.random(job.total)
    for _ = 1, {hops} do
      if node == job.position then node = job.total end
      print("asks", key, node)
      local answer = rpc.call(job.nodes[node], {{ "step", key }}, {timeout})
      print(answer and "answered" or "timeout", key, node)
      node = answer or math.random(job.total)
    end
  end
end)
"""

# Three calls share a packet, and their answers take 1, 2 and 3 s. Then a call goes to a node whose power has failed, and another
# has to wait for its turn.
WAITS = """
require "splay.base"
local rpc, rpcq = require "splay.rpc", require "splay.rpcq"
function work(seconds) events.sleep(seconds) end
events.run(function()
  assert(rpcq.server(job.me))
  events.sleep(1)
  if job.position > 1 then return end
  rpcq.call(job.nodes[2], { "work", 0 })
  events.sleep(job.started + 2 - misc.time())
  for seconds = 1, 3 do events.thread(function() rpcq.call(job.nodes[2], { "work", seconds }) end) end
  events.sleep(4)
  rpc.settings.max = 1
  for timeout = 2, 3 do events.thread(function() rpc.call(job.nodes[3], { "work", 0 }, timeout) end) end
end)
"""

# One step announces and floods two values, in either order. Only node 2 gets announcements.
ANNOUNCEMENTS = """
require "splay.base"
local messages = require "splay.messages"
local seen = {{}}
function messages.on.have() end
function messages.on.push(_, id, hops)
  if not seen[id] then messages.broadcast(messages.nodes(4), "push", id, hops + 1) end
  seen[id] = true
end
events.run(function()
  events.sleep(1)
  for id = 501, job.position == 1 and 502 or 0 do
    local steps = {{
      function() messages.send(job.nodes[2], "have", id, 0) end,
      function() messages.on.push(nil, id, -1) end,
    }}
    steps[{first}]()
    steps[3 - {first}]()
  end
end)
"""

PLUMTREE = """
require "splay.base"
local layer = require("plumtree").start { deliver = function(value) print("delivered", value) end }
events.run(function()
  events.sleep(12)
  for n = 1, job.position == 1 and 3 or 0 do
    layer:broadcast("news" .. n)
    events.sleep(n == 2 and 0 or 1)
  end
end)
"""

CHORD = """
require "splay.base"
local ring = require("chord").start { converged = true, period = 100 }
events.run(function()
  events.sleep(2)
  for n = 1, job.position == 1 and 6 or 0 do
    print("looks", n)
    ring:lookup("key" .. n)
  end
  print("looks", "done")
end)
"""


@dataclass
class Gossip:
    size: int
    values: list[int]
    listing: Listing
    received: set[Datagram]

    def about(self, value: int) -> list[Datagram]:
        pattern = re.compile(rf"push\(.*\b{value}\b")
        return [datagram for datagram in self.listing.datagrams if pattern.match(datagram.text)]

    def is_lost(self, datagram: Datagram) -> bool:
        return datagram not in self.received and (datagram.arrives or 0) < END


def simulate(program: str, size: int, dice: random.Random, *options: str) -> str:
    Path("app.lua").write_text(program)
    common = ["-n", str(size), "--seed", str(dice.randint(1, 999)), "--latency", "uniform(10ms,60ms)", "--quiet"]
    return splay("sim", "app.lua", *common, *options, "--no-progress", "--page=run.html", "--record=run.rec")


def crash_of_last(count: int, size: int, time: str) -> str:
    return f"at {time} crash {{{', '.join(str(size - index) for index in range(count))}}}\n"


def simulate_gossip(layout: tuple[str, ...], size: int, values: int, filler: int, dice: random.Random) -> Gossip:
    arguments, parameters, identifier, hops = layout
    program = GOSSIP.format(
        arguments=arguments,
        parameters=parameters,
        id=identifier,
        hops=hops,
        rounds=dice.randint(3, 4),
        period=dice.uniform(0.1, 0.3),
        values=values,
        filler=filler,
        first=FIRST_VALUE,
    )
    Path("app.churn").write_text("at 900ms leave 10% offline\nat 1200ms leave 5%\nat 1800ms join 5%\n")
    simulate(program, size, dice, "--churn", "app.churn", "--loss", f"{dice.randint(5, 20)}%", "--for", f"{END}us")
    listing = read_listing("run.rec")
    receipts = {(time + offset, node) for time, node, _ in listing.printed("got") for offset in (-1, 0, 1)}
    received = {datagram for datagram in listing.datagrams if (datagram.arrives, datagram.receiver) in receipts}
    assert len(received) == len(listing.printed("got"))
    return Gossip(size, list(range(FIRST_VALUE, FIRST_VALUE + values)), listing, received)


def at_sending(datagram: Datagram) -> Row:
    return Row(datagram.sender, datagram.receiver, datagram.sent, datagram.text)


def at_arrival(datagram: Datagram, remark: str = "") -> Row:
    return Row(datagram.sender, datagram.receiver, datagram.arrives or 0, datagram.text, remark)


def check_tree(page: Page, gossip: Gossip, value: int, reads_all: bool = True) -> None:
    """The panel has the tree of this value."""
    datagrams = gossip.about(value)
    hops = {datagrams[0].sender: 0}
    firsts, duplicates = [], []
    for datagram in sorted(gossip.received.intersection(datagrams), key=lambda one: (one.arrives, one.number)):
        if datagram.receiver in hops:
            duplicates.append(at_arrival(datagram))
        else:
            hops[datagram.receiver] = hops[datagram.sender] + 1
            firsts.append(at_arrival(datagram, f"hop {hops[datagram.receiver]},"))
    lost = [at_sending(datagram) for datagram in datagrams if gossip.is_lost(datagram)]
    expect(page.locator(".reach")).to_contain_text(
        f"started at node {datagrams[0].sender}. It reached {len(firsts)} of"
    )
    assert (size_of(page, "Duplicates"), size_of(page, "Lost")) == (len(duplicates), len(lost)), value
    if reads_all:
        expect_rows(page, "First arrivals", firsts)
        expect_rows(page, "Duplicates", duplicates)
        expect_rows(page, "Lost", lost)
        unreached = unfold(page, "Never reached").locator("button.name").all_inner_texts()
        assert sorted(map(int, unreached)) == sorted(set(range(1, gossip.size + 1)) - set(hops)), value


def check_node(page: Page, gossip: Gossip, node: int) -> int:
    """Returns the number of messages that were lost on the way to it."""
    find(page, f"node {node}")
    expect(page.locator("#panel h2")).to_contain_text(f"Node {node} at")
    expect(page.locator("#panel .omissions")).to_have_count(0)
    coming = [datagram for datagram in gossip.listing.datagrams if datagram.receiver == node]
    expect_rows(page, "Sent", [at_sending(one) for one in gossip.listing.datagrams if one.sender == node])
    expect_rows(page, "Received", [at_arrival(one) for one in coming if one in gossip.received])
    expect_rows(page, "Lost on the way to it", [at_sending(one) for one in coming if gossip.is_lost(one)])
    return size_of(page, "Lost on the way to it")


def follow_gossip(page: Page, dice: random.Random) -> None:
    for layout in LAYOUTS:
        gossip = simulate_gossip(layout, dice.randint(40, 70), 3, 3, dice)
        open_page(page, "run.html")
        value = dice.choice([value for value in gossip.values if len(gossip.about(value)) > 20])
        # First the tree of the search, and then the chain of any one message.
        page.locator("#search").fill(str(value))
        check_tree(page, gossip, value, reads_all=False)
        for value in filter(gossip.about, gossip.values):
            open_page(page, "run.html", f"#message={dice.choice(gossip.about(value)).number}")
            check_tree(page, gossip, value, reads_all=value == gossip.values[1])
        # The last message that arrives in vain is for a node that has left.
        lost = sorted(filter(gossip.is_lost, gossip.listing.datagrams), key=lambda one: one.arrives or 0)
        assert check_node(page, gossip, lost[-1].receiver) > 0


def follow_gossip_beyond_the_page(page: Page, dice: random.Random) -> None:
    gossip = simulate_gossip(LAYOUTS[1], 100, 18, 2500, dice)
    values = [value for value in gossip.values if len(gossip.about(value)) > 100]
    open_page(page, "run.html")
    expect(page.locator(".omissions")).to_contain_text(f"of {len(gossip.listing.datagrams)} messages")
    whole, incomplete = [], []
    for value in values:
        open_page(page, "run.html", f"#message={gossip.about(value)[0].number}")
        expect(page.locator("#panel :is(.reach, .omissions)").first).to_be_visible()
        if page.locator("#panel .omissions").count():
            incomplete.append(value)
        else:
            whole.append(value)
            check_tree(page, gossip, value, reads_all=False)
    assert len(whole) >= 3 and len(incomplete) >= 3, (whole, incomplete)

    # A moment is enough to get all of the chains that pass through it.
    first = gossip.about(incomplete[-1])[0]
    splay("replay", "run.rec", "--page=period.html", "--from", f"{first.sent - 1}us", "--to", f"{first.sent + 1}us")
    open_page(page, "period.html")
    find(page, str(incomplete[-1]))
    check_tree(page, gossip, incomplete[-1], reads_all=False)

    with served(page, "run.rec"):
        page.goto(f"{page.url.split('#')[0]}#message={gossip.about(incomplete[0])[-1].number}")
        expect(page.locator("pre.content")).to_be_visible()
        expect(page.locator("#panel .omissions")).to_have_count(0)
        check_tree(page, gossip, incomplete[0], reads_all=False)
        page.locator("#search").fill(str(incomplete[1]))
        expect(page.locator("#panel .omissions")).to_have_count(0)
        check_tree(page, gossip, incomplete[1], reads_all=False)
        check_node(page, gossip, dice.randint(1, gossip.size))
        page.get_by_placeholder("a Lua expression").fill("while true do pcall(function() while true do end end) end")
        page.get_by_role("button", name="Ask").click()
        expect(page.locator("pre.answer").first).to_contain_text("no result within 5 s")
        find(page, "node 1")
        page.get_by_placeholder("a Lua expression").fill("job.position + 1")
        page.get_by_role("button", name="Ask").click()
        expect(page.locator("pre.answer").first).to_have_text("2")


def without_text(datagram: Datagram) -> Row:
    return Row(datagram.sender, datagram.receiver, datagram.sent, "")


def with_answers(listing: Listing, calls: list[Datagram]) -> list[Datagram]:
    """The listing has the key of each call in its answers."""

    def key(datagram: Datagram) -> list[str]:
        return re.findall(r'key = ("(?:[^"\\]|\\.)*")', datagram.text)

    asked = [(call.receiver, call.sender, key(call)) for call in calls]
    answers = [
        one for one in listing.datagrams if "reply = true" in one.text and (one.sender, one.receiver, key(one)) in asked
    ]
    return calls + answers


def follow_lookups(page: Page, dice: random.Random) -> None:
    size = dice.randint(60, 90)
    program = LOOKUPS.format(first=FIRST_VALUE, hops=dice.randint(4, 6), timeout=dice.randint(1, 3))
    Path("faults").write_text(crash_of_last(20, size, "900ms"))
    simulate(program, size, dice, "--faults", "faults", "--loss", "15%", "--for", "60s")
    listing = read_listing("run.rec")
    keys = sorted({words[0] for *_, words in listing.printed("asks")})
    assert len(keys) == 9 and len(listing.printed("timeout")) > 3
    open_page(page, "run.html")
    for key in keys:
        calls = [one for one in listing.datagrams if f'"step", {key}' in one.text]
        find(page, key)
        expect_rows(page, "All messages", [without_text(one) for one in with_answers(listing, calls)])
        failed = sorted(int(words[1]) for *_, words in listing.printed("timeout") if words[0] == key)
        assert sorted(row.receiver for row in rows_of(page, "Timeouts")) == failed, key
        drawn = re.findall(r"\d+", page.locator(".diagram").get_attribute("aria-label") or "")
        assert set(map(int, drawn)) == {calls[0].sender, *(call.receiver for call in calls)}, key

    # Shortly before a timeout its caller still waits, and shortly after it no longer does.
    time, caller, (key, callee) = dice.choice(listing.printed("timeout"))
    asked = max(at for at, node, _ in listing.printed("asks") if node == caller and at < time)
    open_page(page, "run.html", f"#t={(time - 10) / 1e6}&node={caller}")
    expect(page.locator("#panel h2")).to_contain_text(f"Node {caller} at")
    expect_rows(page, "Waiting for", [Row(caller, int(callee), asked, f"step({key})")])
    open_page(page, "run.html", f"#t={(time + 10) / 1e6}&node={caller}")
    page.reload()
    expect(page.locator("#panel h2")).to_contain_text(f"Node {caller} at")
    assert all(row.time > asked + 1 for row in rows_of(page, "Waiting for"))


def see_waits_without_a_packet(page: Page, dice: random.Random) -> None:
    Path("faults").write_text("at 5s crash {3} silently\n")
    simulate(WAITS, 3, dice, "--faults", "faults", "--for", "10s")
    for time, callee, texts in (
        (2.5, 2, ["work(1)", "work(2)", "work(3)"]),
        (3.5, 2, ["work(2)", "work(3)"]),
        (4.5, 2, ["work(3)"]),
        (5.5, 2, []),
        (7.0, 3, ["a call", "a call"]),
        (8.5, 3, ["a call"]),
        (9.5, 3, []),
    ):
        page.goto("about:blank")
        open_page(page, "run.html", f"#t={time}&node=1")
        expect(page.locator("#panel h2")).to_contain_text("Node 1 at")
        shown = [(row.receiver, row.text) for row in rows_of(page, "Waiting for")]
        assert sorted(shown) == [(callee, text) for text in texts], (time, shown)
    assert "work(1) and work(2) and work(3)" in [row.text for row in rows_of(page, "Sent")]


def tell_announcements_apart(page: Page, dice: random.Random) -> None:
    for first in (1, 2):
        simulate(ANNOUNCEMENTS.format(first=first), 40, dice, "--for", "3s")
        for datagram in read_listing("run.rec").datagrams:
            if datagram.text.startswith("have("):
                page.goto("about:blank")
                open_page(page, "run.html", f"#message={datagram.number}")
                texts = {row.text[:8] for row in rows_of(page, "All messages")}
                assert texts == {datagram.text[:8], f"push({datagram.text[5:8]}"}, (first, texts)


def follow_layers(page: Page, dice: random.Random) -> None:
    Path("faults").write_text(crash_of_last(10, 60, "11900ms") + "at 12s loss 10%\n")
    simulate(PLUMTREE, 60, dice, "--faults", "faults", "--for", "25s")
    listing = read_listing("run.rec")
    open_page(page, "run.html")
    for value in ("news1", "news2", "news3"):
        find(page, value)
        delivered = {node: time for time, node, words in listing.printed("delivered") if words == [value] and node != 1}
        arrivals = {row.receiver: row.time for row in rows_of(page, "First arrivals")}
        assert len(delivered) > 40 and arrivals.keys() == delivered.keys(), value
        assert all(abs(arrivals[node] - time) <= 1 for node, time in delivered.items()), (value, arrivals, delivered)

    Path("faults").write_text(crash_of_last(20, 80, "1900ms"))
    simulate(CHORD, 80, dice, "--faults", "faults", "--loss", "10%", "--for", "90s")
    listing = read_listing("run.rec")
    starts = [time for time, node, _ in listing.printed("looks") if node == 1]
    steps = [one for one in listing.datagrams if one.sender == 1 and ":step" in one.text]
    checked = 0
    for start, end in itertools.pairwise(starts):
        own = [one for one in steps if start <= one.sent < end]
        key = re.search(r'step", (\d+)', own[0].text) if own else None
        if not key:
            continue
        open_page(page, "run.html")
        find(page, key[1])
        shown = [row for row in rows_of(page, "All messages") if "step(" in row.text]
        assert [row.receiver for row in shown] == [one.receiver for one in own if key[1] in one.text], (shown, own)
        hops = sorted({int(re.findall(r"hop (\d+)", row.remark)[0]) for row in rows_of(page, "First arrivals")})
        assert hops == list(range(1, len(hops) + 1)), (key[1], hops)
        checked += 1
    assert checked >= 4, checked
    # A node is found by its identifier, and a link leads to each node that it names.
    find(page, "5")
    identifier = re.findall(r"Its identifier is (\w+)", page.locator("#panel").inner_text())[0]
    find(page, identifier)
    expect(page.locator("#panel h2")).to_contain_text("Node 5 at")
    page.locator("#search").blur()
    page.keyboard.press("End")
    link = page.locator(".state tr", has_text="successor").first.locator("button.name").first
    successor = link.inner_text()
    link.click()
    expect(page.locator("#panel h2")).to_contain_text(f"Node {successor} at")


def select_nodes(page: Page, dice: random.Random) -> None:
    splay("sim", "epidemic", "-n", "300", "--quiet", "--no-progress", "--page=run.html")
    open_page(page, "run.html")
    picture = page.locator("canvas.overlay")
    sweep = """canvas => {
      const [box, places] = [canvas.getBoundingClientRect(), {}];
      for (let x = 2; x < box.width; x += 9) for (let y = 2; y < box.height; y += 9) {
        canvas.dispatchEvent(new PointerEvent("pointermove", { clientX: box.x + x, clientY: box.y + y }));
        const node = /^Node (\\d+)/.exec(document.getElementById("tip").textContent);
        if (node) (places[node[1]] ??= []).push({ x, y });
      }
      return places;
    }"""
    places = picture.evaluate(sweep)
    assert len(places) == 300
    for node in ("1", "150", str(dice.randint(2, 300))):
        picture.click(position=places[node][len(places[node]) // 2])
        expect(page.locator("#panel h2")).to_contain_text(f"Node {node} at")
    # Zooming keeps the selected node in sight, and makes it larger.
    page.get_by_role("button", name="Zoom in").click()
    zoomed = picture.evaluate(sweep)
    assert len(zoomed) < 120 and node in zoomed, len(zoomed)
    expect_to_fit(page, "grid")
    find(page, "hello")
    expect(page.locator(".reach")).to_contain_text("It started at node 1. It reached 299 of the 299 other nodes")
    expect(page.get_by_role("button", name="tree")).to_have_attribute("aria-pressed", "true")
    expect_to_fit(page, "tree")
    # Enter visits the hits of one instant too.
    first = page.url
    page.locator("#search").press("Enter")
    assert page.url != first and page.url.split("&")[0] == first.split("&")[0], (first, page.url)


def see_absent_nodes(page: Page, dice: random.Random) -> None:
    program = """require "splay.base"
    local messages = require "splay.messages"
    view = { status = "up" }
    function messages.on.hello() end
    events.run(function()
      events.sleep(0.5)
      if job.position == 1 then messages.send(job.nodes[2], "hello") end
      while events.sleep(0.1) do print("alive") end
    end)"""
    Path("faults").write_text("at 400ms pause {2} for 300ms\n")
    for size in (6, 40):
        page.goto("about:blank")
        Path("app.churn").write_text(f"at 1s leave 50% offline\nat 2s join {size // 2}\n")
        simulate(program, size, dice, "--churn", "app.churn", "--faults", "faults", "--for", "3s")
        awake = {node for time, node, _ in read_listing("run.rec").printed("alive") if 1_100_000 < time < 1_900_000}
        assert len(awake) == size // 2
        for time, offline in ((1.5, size // 2), (2.5, 0)):
            open_page(page, "run.html", f"#t={time}&node={min(set(range(1, size + 1)) - awake)}")
            expect(page.locator("#panel .chip")).to_have_text("offline" if offline else "up")
            if size == 6:
                expect(page.locator(".overlay .node.offline")).to_have_count(offline)
            else:
                expect(page.locator(".counts tr", has_text="offline").locator("td").first).to_have_text(str(offline))
        find(page, "hello")
        expect(page.locator(".fate")).to_contain_text("handled at 0.700 s")


def main() -> None:
    seed = int(os.environ.get("SPLAY_VIEWER_SEED", "1"))
    expect.set_options(timeout=1000 * TIMEOUT_SECONDS)
    checks = [
        follow_gossip,
        follow_lookups,
        see_waits_without_a_packet,
        tell_announcements_apart,
        follow_layers,
        select_nodes,
        see_absent_nodes,
        follow_gossip_beyond_the_page,
    ]
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        os.chdir(folder)
        browser = playwright.chromium.launch(executable_path=os.environ["BROWSER"])
        for check in checks:
            print(f"SPLAY_VIEWER_SEED={seed}: {check.__name__}", flush=True)
            page = browser.new_page(viewport={"width": 1366, "height": 768})
            page.set_default_timeout(1000 * TIMEOUT_SECONDS)
            errors: list[str] = []
            page.on("pageerror", lambda error, errors=errors: errors.append(str(error)))
            check(page, random.Random(f"{seed} {check.__name__}"))
            assert not errors, errors
            page.close()
        browser.close()


if __name__ == "__main__":
    main()
