"""Takes the manual's screenshots. Each shows the result of the last `sh` block before it in the guide."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from playwright.sync_api import Page, expect, sync_playwright

ROOT = Path(__file__).resolve().parents[3]

# The script looks for the election in steps of this length, so the vote requests are still in flight.
STEP_SECONDS = 0.005


def run_commands_before(guide: str, picture: str, folder: Path) -> None:
    text = (ROOT / "docs/course" / guide).read_text().split(f"{picture})")[0]
    status, commands = re.findall(r"^```sh(?:,status=(\d+))?\n(.*?)^```$", text, re.DOTALL | re.MULTILINE)[-1]
    done = subprocess.run(["sh", "-ec", commands], cwd=folder, check=False, capture_output=True, text=True)
    if done.returncode != int(status or 0):
        sys.exit(f"{guide}: {commands}{done.stderr}")


def take_explanation(folder: Path) -> None:
    shutil.copy(ROOT / "docs/code/hunting/lock.lua", folder)
    run_commands_before("first-hunt.md", "lock.svg", folder)
    shutil.copy(folder / "runs/lock/latest/found.svg", ROOT / "docs/course/lock.svg")


def take_trace_viewer(page: Page, folder: Path) -> None:
    run_commands_before("virtual-time.md", "page.png", folder)
    page.goto((folder / "raft.html").as_uri() + "#t=6")
    story = page.locator(".last-event")
    for step in range(1000):
        is_election = "becomes a candidate" in story.inner_text()
        page.evaluate(
            "async (at) => { location.hash = `t=${at}`; await new Promise(requestAnimationFrame); }",
            6 + step * STEP_SECONDS,
        )
        if is_election:
            break
    expect(story).to_contain_text("becomes a candidate")
    page.screenshot(path=ROOT / "docs/page.png")


def take_job(page: Page, folder: Path) -> None:
    (folder / "apps").symlink_to(ROOT / "apps")
    run_commands_before("testbed.md", "job.png", folder)
    jobs = json.loads(subprocess.check_output(["splay", "jobs", "--json"]))
    page.goto(f"{os.environ['SPLAY_CONTROLLER']}/#token={os.environ['SPLAY_TOKEN']}")
    page.goto(f"{os.environ['SPLAY_CONTROLLER']}/#/jobs/{jobs[-1]['id']}")
    expect(page.locator("figure.chart").first).to_be_visible()
    page.screenshot(path=ROOT / "docs/job.png")


def main() -> None:
    with sync_playwright() as playwright, tempfile.TemporaryDirectory() as folder:
        quiet = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"]
        browser = playwright.chromium.launch(executable_path=sys.argv[1], args=quiet)
        context = browser.new_context(ignore_https_errors=True, viewport={"width": 1200, "height": 760})
        take_explanation(Path(folder))
        take_trace_viewer(context.new_page(), Path(folder))
        take_job(context.new_page(), Path(folder))
        browser.close()


main()
