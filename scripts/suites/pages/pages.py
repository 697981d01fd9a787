"""What `scripts/suites/pages/check` does in the browser, and what must be seen there."""

import os
import re
import signal
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import controller_use_test
from playwright.sync_api import Browser, Page, Route, expect, sync_playwright
from widths import expect_to_fit

ADDRESS, TOKEN = os.environ["SPLAY_CONTROLLER"], os.environ["SPLAY_TOKEN"]

# The testbed is a development build, and runs beside compilers.
TIMEOUT_MS = 90_000

ZONE = "Europe/Zurich"

# The third instance dies of an error; the others show a ring, measure something, and write what looks like markup.
PROGRAM = """
require "splay.base"
local measure = require "splay.measure"
local rounds = 0
view = {
  id = function() return job.position end,
  size = 8,
  links = function() return { job.nodes[job.position % 5 + 1] } end,
  label = function() return "round " .. rounds end,
}
print("<b id='markup'>bold</b>")
if job.position == 3 then error("the third one is <i>broken</i>") end
events.run(function()
  while true do
    rounds = rounds + 1
    measure("rounds", rounds)
    events.sleep(0.5)
  end
end)
"""


def submit() -> str:
    """Submits the program and returns the job's identifier."""
    with tempfile.TemporaryDirectory() as folder:
        program = Path(folder, "shown.lua")
        program.write_text(PROGRAM)
        command = ["splay", "submit", str(program), "-n", "5", "--detach"]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout.split()[0]


def look_at_running_job(page: Page, job: str) -> None:
    page.goto(f"{ADDRESS}/#/jobs/{job}")
    expect(page.locator("h1")).to_have_text("shown")
    expect(page.locator(".counts")).to_have_text("5 instances, 4 running, 1 failed")
    expect(page.locator(".state.troubled")).to_contain_text("running")
    expect(page.locator(".grid i")).to_have_count(5)
    expect(page.locator(".failures tbody tr")).to_have_count(1)
    expect(page.locator(".failures tbody tr")).to_contain_text("the third one is <i>broken</i>")

    picture = page.locator(".overlay svg")
    expect(picture.locator("circle.node")).to_have_count(5 - 1)
    # It is drawn again while the job runs.
    label = picture.locator("text", has_text=re.compile(r"round \d+")).first
    before = label.text_content()
    expect(label).not_to_have_text(before or "")
    page.get_by_label("Kind of picture").select_option("graph")
    expect(picture.locator("text", has_text="shown: graph of")).to_be_visible()

    expect(page.locator("figure.chart", has_text="live instances")).to_be_visible()
    expect(page.locator("figure.chart", has_text="rounds, mean of each second")).to_be_visible()

    expect_to_fit(page, "running-job")

    # Splayds send their lines at different times; the page has them in order.
    times = page.locator(".log .at").all_text_contents()
    assert len(times) > 50 and times == sorted(times), times

    # What programs write is text.
    expect(page.locator(".log")).to_contain_text("<b id='markup'>bold</b>")
    expect(page.locator("#markup")).to_have_count(0)
    page.get_by_placeholder("containing").fill("broken")
    page.keyboard.press("Enter")
    expect(page.locator(".log > div")).to_have_count(1)
    expect(page.locator(".log")).to_contain_text("the third one is <i>broken</i>")


def open_directly(browser: Browser, job: str) -> None:
    """Each page can be a bookmark: it is there after the login."""
    subprocess.run(
        ["splay", "users", "add", "eve", "--role", "read-only"],
        check=True,
        capture_output=True,
        input=b"password of eve",
    )
    pages = [("#/jobs", "Jobs"), (f"#/jobs/{job}", "shown"), ("#/splayds", "Splayds"), ("", "Jobs")]
    for place, heading in pages:
        page = browser.new_context(ignore_https_errors=True).new_page()
        page.set_default_timeout(TIMEOUT_MS)
        page.goto(f"{ADDRESS}/{place}")
        page.get_by_label("User").fill("eve")
        page.get_by_label("Password").fill("password of eve")
        page.get_by_role("button", name="Log in").click()
        expect(page.get_by_role("heading", name=heading, exact=True)).to_be_visible()
        expect(page.locator("header .who")).to_have_text("eve (read-only)")
        # A session that has ended leads to the login, and back to the page.
        page.evaluate("sessionStorage.setItem('splay-login', JSON.stringify({ token: 'old' }))")
        page.reload()
        page.get_by_label("User").fill("eve")
        page.get_by_label("Password").fill("password of eve")
        page.get_by_role("button", name="Log in").click()
        expect(page.get_by_role("heading", name=heading, exact=True)).to_be_visible()
        page.context.close()


# More jobs than a page shows. None of them can start.
SUBMIT_MANY = """async (token) => {
  const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
  for (let number = 1; number <= 101; number++) {
    const submission = { name: `many-${number}`, instances: 90_000 };
    const body = JSON.stringify({ app: "a.lua", files: [{ path: "a.lua", base64: "" }], submission });
    await fetch("/api/v1/jobs", { method: "POST", headers, body });
  }
}"""


def look_at_older_jobs(page: Page) -> None:
    page.evaluate(SUBMIT_MANY, TOKEN)
    page.get_by_role("link", name="Jobs", exact=True).click()
    expect(page.locator("tbody tr")).to_have_count(100)
    expect(page.locator("tbody tr").first).to_contain_text("many-101")
    page.get_by_role("link", name="Older jobs").click()
    expect(page.locator("tbody tr")).to_have_count(2)
    expect(page.locator("tbody tr").last).to_contain_text("shown")
    page.get_by_role("link", name="Latest jobs").click()
    expect(page.locator("tbody tr")).to_have_count(100)
    page.get_by_label("Filter").fill("shown killed")
    expect(page.locator("tbody tr")).to_have_count(1)


def end_job(page: Page) -> None:
    page.once("dialog", lambda dialog: dialog.accept())
    page.get_by_role("button", name="Kill").click()
    expect(page.locator(".state.killed")).to_be_visible()
    expect(page.locator(".overlay svg circle.node")).not_to_have_count(0)
    expect(page.get_by_role("button", name="Run again")).to_be_visible()


def look_at_lists(page: Page) -> None:
    page.get_by_role("link", name="Jobs").click()
    # The job's own page has rows with its name too, until the list replaces it.
    expect(page.get_by_role("heading", name="Jobs")).to_be_visible()
    row = page.locator("tbody tr", has_text="shown")
    expect(row).to_contain_text("1 failed")
    page.get_by_role("link", name="Splayds").click()
    expect(page.locator("tbody tr")).to_have_count(3)
    expect_to_fit(page, "splayds")


def look_at_a_wrong_clock(page: Page) -> None:
    """The splayds share the controller's clock, so the answer of the API is changed on its way."""

    def set_back(route: Route) -> None:
        splayds = route.fetch().json()
        splayds[0]["status"]["clock"] = [-10_800, 0.001]
        route.fulfill(json=splayds)

    page.route("**/api/v1/splayds*", set_back)
    page.get_by_role("link", name="Splayds").click()
    expect(page.get_by_text(re.compile("clock 3.* behind"))).to_have_count(1)
    page.unroute_all(behavior="wait")


# Each instance sends 1,234 bytes, and leaves a file with a long name.
WRITER = """
require "splay.base"
local socket = require "splay.socket"
events.run(function()
  socket.udp():sendto(("x"):rep(1234), job.me.ip, job.me.port)
  local file = io.open("results/" .. ("long"):rep(30), "w")
  file:write(("x"):rep(256 * job.position))
  file:close()
  print("written")
  events.sleep(1000)
end)
"""


def look_at_parameters_usage_and_results(page: Page, program: Path) -> None:
    options = ["--groups", "replicas=2,clients=1", "--detach", "--", "bits=<b>", "a b"]
    job = subprocess.check_output(["splay", "submit", str(program), *options], text=True).strip()
    page.goto(f"{ADDRESS}/#/jobs/{job}")
    expect(page.get_by_text('Arguments: bits=<b> "a b"')).to_be_visible()
    expect(page.get_by_text("Groups: replicas=2,clients=1")).to_be_visible()
    expect(page.locator(".usage tbody tr", has_text="1.2 kB")).to_have_count(3)
    text = subprocess.check_output(["splay", "job", job], text=True)
    assert "'bits=<b>' 'a b'" in text and "replicas=2,clients=1" in text and "it began with 3" in text, text
    assert len(re.findall(r"running .* 1\.2\d* kB", text)) == 3, text

    expect(page.get_by_text(ZONE)).to_have_count(2)
    times = [page.locator(".log .at").first, page.locator("tr", has_text="running: ").locator("td").first]
    logged, started = (60 * int(time.inner_text()[:2]) + int(time.inner_text()[3:5]) for time in times)
    assert abs(logged - started) in (0, 1, 24 * 60 - 1), (logged, started)
    if folder := os.environ.get("SPLAY_SCREENSHOTS"):
        page.screenshot(path=Path(folder, "running.png"), full_page=True)

    os.kill(int(Path(os.environ["SPLAY_UP"], "splayd-1.pid").read_text()), signal.SIGKILL)
    expect(page.get_by_text("splayd-1 failed or fell silent")).to_be_visible()
    subprocess.run(["splay", "kill", job], check=True, capture_output=True)
    expect(page.locator(".state.killed")).to_be_visible()
    with page.expect_download() as download:
        page.get_by_role("button", name="Download results").click()
    with tarfile.open(download.value.path()) as archive:
        files = {entry.name: archive.extractfile(entry).read() for entry in archive}
    assert files == {f"{job}/{position}/{'long' * 30}": b"x" * 256 * position for position in (1, 2, 3)}, files


# Each instance completes ten requests at once, in the middle of a second, and reads a value that nobody has written.
WRONG_SERVICE = """
require "splay.base"
local history = require("splay.check").history("the register", "register")
events.run(function()
  history:invoke("read"):ok("<b>")
  require("splay.load").closed { clients = 10, request = function() events.sleep(1.5 - misc.time() % 1) end }
  events.sleep(4.2)
  os.exit()
end)
"""


def look_at_violated_job(page: Page, program: Path) -> None:
    program.write_text(WRONG_SERVICE)
    job = subprocess.check_output(
        ["splay", "submit", str(program), "--groups", "clients=3:down=1Mbit", "--detach"], text=True
    ).strip()
    page.goto(f"{ADDRESS}/#/jobs/{job}")
    expect(page.locator(".state.violated")).to_have_text("ended, checks violated")
    expect(page.locator(".checks")).to_contain_text("the register is not linearizable")
    expect(page.get_by_text("Groups: clients=3:down=1")).to_be_visible()
    expect(page.locator("figure.chart", has_text="throughput, total")).to_contain_text("peak 30")
    expect_to_fit(page, "violated-job")
    page.get_by_role("link", name="Jobs", exact=True).click()
    expect(page.locator("tbody .state.violated")).to_have_count(1)


# Each instance measures its own position twice a second, so the mean is 2.
MEASURING = """
require "splay.base"
events.run(function()
  while true do require("splay.measure")("position", job.position) events.sleep(0.5) end
end)
"""


def expect_outcome(page: Page, submission: list[str], outcome: str, counts: str) -> str:
    """Runs a job, whose outcome must be the same in the commands and on its page. Returns the output of `splay submit`."""
    done = subprocess.run(["splay", "submit", "--wait", *submission], check=False, capture_output=True, text=True)
    found = re.search(rf"job (\w+) {outcome}: {counts}", done.stderr)
    assert found, done.stderr
    job = found[1]
    listed = subprocess.check_output(["splay", "jobs", "--last", "1"], text=True)
    # Scripts find the state and the counts by their columns.
    columns = listed.splitlines()[1].split()
    assert columns[3] == "ended" and all(column.isdigit() for column in columns[4:8]) and f"  {outcome} " in listed, listed
    about = subprocess.check_output(["splay", "job", job], text=True)
    assert re.search(rf"^state +{outcome} \(", about, re.MULTILINE) and "killed" not in about, about
    page.goto(f"{ADDRESS}/#/jobs/{job}")
    expect(page.locator(".state")).to_have_text(outcome)
    expect(page.locator(".counts")).to_have_text(counts)
    return done.stdout


def look_at_job_with_time_limit(page: Page, program: Path) -> None:
    program.write_text(MEASURING)
    options = ["-n", "3", "--for", "4s", "--faults", "at 1s partition {1} for 1s"]
    printed = expect_outcome(page, [str(program), *options], "ended", "3 instances, none failed")
    expect(page.locator(".state.ended")).to_have_count(1)
    assert "measured position" in printed, printed
    live = page.locator("figure.chart", has_text="live instances")
    expect(live.locator(".y-axis span")).to_have_text(["0", "1", "2", "3"])
    chart = page.locator("figure.chart", has_text="position, mean")
    expect(chart.locator("b")).to_have_text(re.compile(r"^(2|1\.9\d|2\.0\d) on average"))
    expect(chart.locator("line.fault")).to_have_count(2)
    expect(page.locator("figure.chart", has_text="messages per second").locator("b")).to_have_text("0 on average")
    assert len(set(page.locator(".chart .axis").all_text_contents())) == 1
    expect(page.locator("tr", has_text="over: partition")).to_have_count(1)
    assert "killed" not in page.locator("main").inner_text()
    expect_to_fit(page, "limited-job")


def look_at_failed_job(page: Page, program: Path) -> None:
    program.write_text('error("broken")')
    expect_outcome(page, [str(program), "-n", "3"], "ended with failures", "3 instances, 3 failed")
    expect(page.locator(".state")).to_have_class("state failed")
    page.get_by_role("link", name="Jobs", exact=True).click()
    expect(page.locator("tbody .state.failed")).to_have_text("ended with failures")
    expect_to_fit(page, "jobs")


def submit_with_churn(page: Page, program: Path) -> None:
    page.goto(f"{ADDRESS}/#/submit")
    page.get_by_label("Files").set_input_files(program)
    page.get_by_label("Instances").fill("6")
    page.locator("textarea").fill("at 1s join 1")
    expect_to_fit(page, "submit")
    page.get_by_role("button", name="Submit").click()
    expect(page.locator(".grid i.running")).to_have_count(7)


def main() -> None:
    expect.set_options(timeout=TIMEOUT_MS)
    job = submit()
    with sync_playwright() as playwright:
        quiet = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"]
        browser = playwright.chromium.launch(executable_path=os.environ["BROWSER"], args=quiet)
        page = browser.new_context(
            ignore_https_errors=True, timezone_id=ZONE, viewport={"width": 1200, "height": 1400}
        ).new_page()
        troubles: list[str] = []
        page.on("console", lambda message: troubles.append(message.text) if message.type == "error" else None)
        page.on("pageerror", lambda error: troubles.append(str(error)))
        page.set_default_timeout(TIMEOUT_MS)
        try:
            page.goto(f"{ADDRESS}/#token={TOKEN}")
            expect(page.get_by_role("heading", name="Jobs")).to_be_visible()
            look_at_running_job(page, job)
            open_directly(browser, job)
            end_job(page)
            look_at_lists(page)
            look_at_older_jobs(page)
            look_at_a_wrong_clock(page)
            look_at_violated_job(page, Path(os.environ["SPLAY_UP"], "wrong.lua"))
            look_at_job_with_time_limit(page, Path(os.environ["SPLAY_UP"], "measuring.lua"))
            look_at_failed_job(page, Path(os.environ["SPLAY_UP"], "broken.lua"))
            program = Path(os.environ["SPLAY_UP"], "writer.lua")
            program.write_text(WRITER)
            look_at_parameters_usage_and_results(page, program)
            submit_with_churn(page, program)
        finally:
            if folder := os.environ.get("SPLAY_SCREENSHOTS"):
                page.screenshot(path=Path(folder, "last.png"), full_page=True)
        # The browser reports failed requests as errors, and these scenarios cause some.
        page.close()
        for scenario in controller_use_test.SCENARIOS:
            controller_use_test.run(scenario, browser, TIMEOUT_MS)
        browser.close()
    if troubles:
        sys.exit("the browser reports:\n" + "\n".join(troubles))
    print("jobs, a job that runs and ends, its overlay, charts and log, and splayds, also after a login: all seen")


main()
