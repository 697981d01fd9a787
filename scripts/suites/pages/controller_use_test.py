"""Uses the controller's pages as an impatient user does, and restarts the controller under them.

`pages.py` runs these scenarios in its testbed. Each has a browser profile and jobs of its own.
"""

import json
import os
import re
import signal
import subprocess
from pathlib import Path

from playwright.sync_api import expect
from widths import expect_to_fit

ADDRESS, TOKEN = os.environ["SPLAY_CONTROLLER"], os.environ["SPLAY_TOKEN"]
FOLDER = Path(os.environ["SPLAY_UP"])

IDLE = 'require "splay.base" events.run(function() events.sleep(1000) end)'

COUNTING = """
require "splay.base"
events.run(function()
  for round = 1, 1e9 do
    require("splay.measure")("round", round)
    events.sleep(0.2)
  end
end)
"""

DYING_THREAD = """
require "splay.base"
events.run(function()
  if job.position == 2 then events.thread(function() error("the <b>second</b> one") end) end
  events.sleep(1000)
end)
"""


def splay(*words):
    return subprocess.run(["splay", *words], check=True, capture_output=True, text=True).stdout


def listed(*options):
    return json.loads(splay("jobs", "--json", *options))


def submit(name, source, *options):
    program = FOLDER / f"{name}.lua"
    program.write_text(source)
    return splay("submit", str(program), "--detach", *options).strip()


def go(page, place):
    page.goto(f"{ADDRESS}/#/{place}")


def wait_for_refreshes(page, path):
    """The page has used the first answer by the time that it asks again."""
    for _ in range(2):
        page.wait_for_event("response", lambda response: response.url.split("?")[0].endswith(path))


def set_hidden(page, is_hidden):
    """Tabs are never hidden in a headless browser, so this tells the page that it is."""
    script = """(value) => {
      Object.defineProperty(document, "hidden", { value, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
    }"""
    page.evaluate(script, is_hidden)


def wait_for_new_samples(page, job):
    """Waits until the log and the chart show a sample that hasn't been stored yet."""
    wanted = len(splay("logs", job, "--grep", "measured").splitlines()) + 3
    expect(page.locator(".log").get_by_text(re.compile(rf"measured round {wanted}$"))).to_have_count(1)
    chart = page.locator("figure.chart", has_text="round, mean").element_handle()
    has_risen = r"([chart, least]) => chart.innerText.replaceAll(',', '').match(/peak ([\d.]+)/)[1] >= least"
    page.wait_for_function(has_risen, arg=[chart, wanted])


def log_and_charts_resume_after_a_restart(page):
    job = submit("counting", COUNTING)
    go(page, f"jobs/{job}")
    wait_for_new_samples(page, job)
    for ending in (signal.SIGKILL, signal.SIGTERM):
        # `splay up` would start another controller before the page has missed this one.
        os.kill(os.getppid(), signal.SIGSTOP)
        try:
            os.kill(int((FOLDER / "controller.pid").read_text()), ending)
            expect(page.get_by_role("status")).to_contain_text("This page isn't up to date")
            expect(page.locator(".log-note")).to_contain_text("Reconnecting")
            expect_to_fit(page, "controller-away")
        finally:
            os.kill(os.getppid(), signal.SIGCONT)
        expect(page.get_by_role("status")).to_be_empty()
        wait_for_new_samples(page, job)

    # Hidden tabs must leave the browser's six connections to the others.
    with page.expect_event("requestfailed", lambda request: "/logs/follow" in request.url):
        set_hidden(page, True)
    splay("kill", job)
    lines = [json.loads(line)["text"] for line in splay("logs", job, "--follow", "--json").splitlines()]
    set_hidden(page, False)

    expect(page.locator(".log > div")).to_have_text([re.compile(f"] {re.escape(line)}$") for line in lines])
    rounds = [int(line.split()[2]) for line in lines if line.startswith("measured")]
    assert rounds == list(range(1, len(rounds) + 1)), rounds
    mean = (len(rounds) + 1) / 2
    shown = f"{mean:g}" if mean < 100 else f"{int(mean + 0.5):,}"
    expect(page.locator("figure.chart", has_text="round, mean").locator("b")).to_have_text(
        re.compile(rf"^{shown}0? on average")
    )


def a_threads_error_shows_at_once_and_stays_the_cause(page):
    job = submit("dying", DYING_THREAD, "-n", "2")
    error = "a thread died: dying.lua:4: the <b>second</b> one"
    go(page, f"jobs/{job}")
    expect(page.locator(".state.troubled")).to_contain_text("running with failures")
    expect(page.locator(".failures td:last-child")).to_have_text([error])
    assert error in splay("job", job)
    expect(page.locator(".counts")).to_contain_text("at least one thread died of an error")
    assert job in splay("jobs", "--state", "failed")
    expect_to_fit(page, "thread-error")

    splay("kill", job)
    expect(page.locator(".counts")).to_have_text("2 instances, 1 failed, a thread died of an error")
    expect(page.locator(".state.killed")).to_be_visible()
    expect(page.locator(".failures td:last-child")).to_have_text([error])
    assert error in splay("job", job)


def filters_use_the_words_of_the_list(page):
    long_name = "word-long-" + "x" * 62
    jobs = {
        "limit": submit("word-limit", IDLE, "--for", "1s"),
        "error": submit("word-error", 'error("broken")'),
        "thread": submit("word-thread", DYING_THREAD, "-n", "2", "--for", "4s"),
        "killed": submit(long_name, IDLE),
    }
    go(page, "jobs")
    expect(page.locator("tbody tr", has_text=long_name)).to_contain_text("1 running")
    splay("kill", jobs["killed"])
    for job in jobs.values():
        subprocess.run(["splay", "logs", job, "--follow"], check=False, capture_output=True)
    expect_to_fit(page, "long-name")
    expected = {"failed": ["error", "thread"], "killed": ["killed"], "ended": ["limit", "error", "thread"]}
    for word, names in expected.items():
        ids = [jobs[name] for name in names]
        page.get_by_label("Filter").fill(f"word- {word}")
        expect(page.locator("tbody .id")).to_have_text(ids[::-1])
        assert [job["id"] for job in listed("--name", "word-", "--state", word)] == ids, word
    go(page, f"jobs/{jobs['thread']}")
    expect(page.locator(".failures td:last-child")).to_have_text([re.compile("^a thread died: .*second")])
    go(page, f"jobs/{jobs['killed']}")
    expect(page.get_by_role("heading", name=long_name)).to_be_visible()
    expect_to_fit(page, "long-name-job")


def the_form_submits_once_and_keeps_its_errors(page):
    name = 'it\'s "quoted"'
    program = FOLDER / f"{name}.lua"
    program.write_text('print(#arg .. ": " .. table.concat(arg, "|"))')
    go(page, "submit")
    page.get_by_label("Files").set_input_files(program)
    button = page.get_by_role("button", name="Submit")
    for label, wrong, right, message in [
        ("Instances", "99999999999", "1", "at most 100,000"),
        ("Arguments", 'msg="two words x=1', 'msg="two words" x=1', 'a " is never closed'),
    ]:
        page.get_by_label(label).fill(wrong)
        button.click()
        expect(page.get_by_role("alert")).to_contain_text(message)
        page.get_by_label(label).fill(right)
    expect_to_fit(page, "refused-form")

    button.dblclick()
    expect(page.locator(".log")).to_contain_text("2: msg=two words|x=1")
    again = page.get_by_role("button", name="Run again")
    expect(again).to_be_visible()
    assert len(listed("--name", name)) == 1

    # The controller is slow to answer, so the user presses again.
    held = []
    page.route("**/resubmit", lambda route: held.append(route))
    first = page.url
    with page.expect_request("**/resubmit"):
        again.dblclick()
    again.press("Enter")
    wait_for_refreshes(page, "/results")
    assert len(held) == 1, held
    held[0].continue_()
    expect(page).not_to_have_url(first)
    ids = [url.split("/")[-1] for url in (first, page.url)]
    assert [job["id"] for job in listed("--name", name)] == ids

    # The second half of a double click lands on the next job's button.
    expect(page.get_by_text(f"{ids[1]}, submitted")).to_be_visible()
    again.hover()
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)
    wait_for_refreshes(page, "/results")
    assert len(held) == 1, held


def a_refusal_stays_and_the_log_says_what_it_shows(page):
    (FOLDER / "input").write_text("data")
    source = "for line = 1, 5010 do print(line) end"
    job = submit("long-log", source, "--file", str(FOLDER / "input"))
    note = page.locator(".log-note")
    held = []
    page.route("**/logs/follow?tail=*", lambda route: held.append(route), times=1)
    go(page, f"jobs/{job}")
    expect(page.get_by_role("button", name="Run again")).to_be_visible()
    expect(note).to_have_text("Loading…")
    held[0].continue_()
    expect(note).to_contain_text("Only the last 5,000 lines")
    expect(page.locator(".log > div").first).to_have_text(re.compile("] 11$"))
    for text, explanation in [("5010", "1 matching line"), ("absent", "No line matches.")]:
        page.get_by_placeholder("containing").fill(text)
        page.keyboard.press("Enter")
        expect(note).to_have_text(explanation)
    splay("delete", job)
    expect(note).to_contain_text("The log was deleted")

    page.get_by_role("button", name="Run again").click()
    expect(page.get_by_role("alert")).to_contain_text("input")
    wait_for_refreshes(page, "/results")
    page.get_by_role("alert").get_by_role("button", name="Dismiss").click()
    expect(page.get_by_role("alert")).to_have_count(0)


def refreshing_steals_no_click_focus_or_selection(page):
    churn = "at 0s join 1\nat 1s join 1\nat 3s leave 1\nat 1000s stop\n"
    (FOLDER / "steady.churn").write_text(churn)
    job = submit("steady", IDLE, "--churn", str(FOLDER / "steady.churn"))
    go(page, "jobs")
    page.locator(f"a[href$='{job}']").hover()
    page.mouse.down()
    submit("newer", "")
    wait_for_refreshes(page, "/jobs")
    page.mouse.up()
    expect(page.get_by_role("heading", name="steady")).to_be_visible()

    expect(page.locator(".state.running")).to_be_visible()
    about = page.get_by_text(f"{job}, submitted")
    about.dblclick(position={"x": 20, "y": 10})
    kill = page.get_by_role("button", name="Kill")
    kill.focus()
    expect(about).not_to_have_text(about.inner_text())
    expect(kill).to_be_focused()
    assert page.evaluate("String(getSelection())") == job

    for event in ("instance 2 joined", "instance [12] left"):
        expect(page.locator(".history")).to_contain_text(re.compile(event))
    expect_to_fit(page, "churn")

    kill.hover()
    page.mouse.down()
    wait_for_refreshes(page, "/results")
    page.once("dialog", lambda dialog: dialog.accept())
    page.mouse.up()
    expect(page.locator(".state.killed")).to_be_visible()


# Returns the first of many random changes after which the page differs from what was asked for, or has lost a keyed element.
RANDOM_UPDATES = """async (seed) => {
  const { h, update } = await import("/web/dom.js");
  const below = (limit) => (seed = (seed * 48271) % 2147483647) % limit;
  const some = (make) => Array.from({ length: below(5) }, make);
  const node = (depth) => depth === 0 || below(3) === 0 ? some(() => "ab"[below(2)]).join("")
    : h(["b", "i"][below(2)], { title: below(3) || null, "data-key": below(4) || null }, some(() => node(depth - 1)));
  const [shown, lasting] = [h("div"), () => h("u", { "data-key": "lasting" })];
  update(shown, lasting());
  const first = shown.firstChild;
  const written = (root) => [...root.childNodes].map((child) =>
    child.data ?? [child.tagName, child.title, child.dataset.key, written(child)]);
  for (let round = 0; round < 2000; round++) {
    const wanted = h("div", null, some(() => node(3)), lasting(), some(() => node(3)));
    const expected = JSON.stringify(written(wanted));
    update(shown, [...wanted.childNodes]);
    if (JSON.stringify(written(shown)) !== expected || first.parentNode !== shown) return `${round}: ${expected}`;
  }
}"""


def an_update_gives_the_same_page_as_a_replacement(page):
    assert (difference := page.evaluate(RANDOM_UPDATES, 1)) is None, difference


def log_in(page, user, password):
    page.get_by_label("User").fill(user)
    page.get_by_label("Password").fill(password)
    page.get_by_role("button", name="Log in").click()


def an_administrator_drains_a_splayd_and_adds_a_user(page):
    page.get_by_role("link", name="Splayds").click()
    row = page.locator("tbody tr", has_text="splayd-2")
    for button, expected in [("Drain", ["splayd-2"]), ("Undrain", [])]:
        row.get_by_role("button", name=button, exact=True).dblclick()
        expect(row.get_by_text("drained")).to_have_count(len(expected))
        assert [splayd["name"] for splayd in json.loads(splay("nodes", "--json")) if splayd.get("drained")] == expected

    page.get_by_role("link", name="Users").click()
    page.get_by_label("Name").fill("ann")
    page.get_by_label("Password").fill("short")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("at least 8 characters")
    page.get_by_label("Password").fill("password of ann")
    page.get_by_role("button", name="Add user").click()
    expect(page.locator("tbody tr", has_text="ann").locator("td").nth(1)).to_have_text("user")
    expect_to_fit(page, "users")

    page.get_by_role("button", name="Log out").click()
    with page.expect_response("**/login") as login:
        log_in(page, "ann", "password of ann")
    page.get_by_role("link", name="Splayds").click()
    expect(row).to_be_visible()
    expect(page.get_by_role("button", name="Drain")).to_have_count(0)
    expect(page.get_by_role("link", name="Users")).to_have_count(0)

    # A login that the browser has made is its own, so it ends at the controller too.
    as_ann = {**os.environ, "SPLAY_TOKEN": login.value.json()["token"]}
    assert subprocess.run(["splay", "jobs"], env=as_ann, check=False, capture_output=True).returncode == 0
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_role("button", name="Log in")).to_be_visible()
    assert subprocess.run(["splay", "jobs"], env=as_ann, check=False, capture_output=True).returncode == 8


def tabs_share_a_login_and_logging_out_spares_the_terminal(page):
    second = page.context.new_page()
    go(second, "splayds")
    expect(second.get_by_role("heading", name="Splayds")).to_be_visible()
    second.get_by_role("button", name="Log out").click()
    for tab in (page, second):
        expect(tab.get_by_role("button", name="Log in")).to_be_visible()
    splay("jobs")
    page.goto(f"{ADDRESS}/#token={TOKEN}")
    for tab in (page, second):
        expect(tab.get_by_role("heading", name="Jobs")).to_be_visible()

    # Closing the last tab ends the browser's login.
    page.close()
    second.close()
    third = page.context.new_page()
    go(third, "jobs")
    expect(third.get_by_role("button", name="Log in")).to_be_visible()


SCENARIOS = [
    an_update_gives_the_same_page_as_a_replacement,
    a_threads_error_shows_at_once_and_stays_the_cause,
    filters_use_the_words_of_the_list,
    the_form_submits_once_and_keeps_its_errors,
    a_refusal_stays_and_the_log_says_what_it_shows,
    refreshing_steals_no_click_focus_or_selection,
    an_administrator_drains_a_splayd_and_adds_a_user,
    tabs_share_a_login_and_logging_out_spares_the_terminal,
    log_and_charts_resume_after_a_restart,
]


def run(scenario, browser, timeout_ms):
    with browser.new_context(ignore_https_errors=True, locale="en-GB") as context:
        context.set_default_timeout(timeout_ms)
        errors = []
        context.on("weberror", lambda error: errors.append(error.error))
        page = context.new_page()
        page.goto(f"{ADDRESS}/#token={TOKEN}")
        expect(page.get_by_role("heading", name="Jobs")).to_be_visible()
        scenario(page)
        assert not errors, errors
    print(scenario.__name__.replace("_", " "), flush=True)
