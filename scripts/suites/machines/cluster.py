"""Machines made of namespaces, and commands of the user `tester` on them."""

import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parent
ROOT = SCRIPTS.parents[2]
PROGRAMS = ["splay", "splayd", "splay-controller"]

# Only a command that hangs takes this long.
TIMEOUT_SECONDS = 240


def wait_until(condition: Callable[[], object], what: str, seconds: float = TIMEOUT_SECONDS) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {seconds} s: {what}")
        time.sleep(0.2)


class Cluster:
    """The machines `front` and node1 to nodeN. The user works in /tmp/study, which only `front` has."""

    def __init__(self, nodes: int) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="splay-machines-"))
        self.study = self.folder / "front/tmp/study"
        self.script("hosts", "start", str(nodes))
        for name in PROGRAMS:
            # Copies would keep the disk busy, and delay the tests that wait for `fsync`.
            program = Path(os.environ["SPLAY_PROGRAMS"], name)
            try:
                os.link(program, self.folder / "bin" / name)
            except OSError:
                shutil.copy(program, self.folder / "bin")
        self.run("mkdir /tmp/study")

    def stop(self) -> None:
        self.script("kubernetes" if (self.folder / "k8s").exists() else "hosts", "stop")
        shutil.rmtree(self.folder)

    def script(self, name: str, verb: str, *words: str, **variables: str) -> None:
        command = [str(SCRIPTS / name), verb, str(self.folder), *words]
        done = subprocess.run(command, check=False, stdout=subprocess.DEVNULL, env=os.environ | variables)
        if done.returncode != 0:
            logs = [f"{log.name}:\n{log.read_text(errors='replace')[-1500:]}" for log in self.folder.glob("log/*")]
            raise AssertionError("\n".join([f"`{name} {verb}` has failed", *logs]))

    def run(self, line: str, host: str = "front", status: int | None = 0, role: str = "user") -> str:
        """Runs a line of the shell, checks its status, and returns its output with its errors."""
        script = f"[ ! -d /tmp/study ] || cd /tmp/study; set -e -o pipefail; exec 2>&1\n{line}"
        command = [str(SCRIPTS / "hosts"), role, str(self.folder), host, script]
        done = subprocess.run(command, check=False, input="", capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
        if status not in (None, done.returncode):
            raise AssertionError(f"`{line}` has status {done.returncode}, not {status}:\n{done.stdout}{done.stderr}")
        return done.stdout

    def as_root(self, line: str, host: str = "front") -> str:
        return self.run(line, host, role="root")

    def root_of(self, host: str) -> Path:
        """The file system as a host sees it, including its own mounts."""
        first = subprocess.check_output(["pgrep", "-P", (self.folder / "pid").read_text().strip()], text=True)
        return Path("/proc", first.strip(), "root/proc", (self.folder / host / "pid").read_text().strip(), "root")

    def start(self, command: str) -> None:
        """Starts a command on `front`. Its output goes to the file `log`, its process number to `pid`."""
        self.write("command", f"echo $$ >pid; exec {command}\n")
        self.run("rm -f log pid status; setsid -f sh -c 'sh command; echo $? >status' >log 2>&1 </dev/null")

    def wait_for_output(self, text: str) -> None:
        wait_until(lambda: text in self.read("log") or self.read("status"), f"the output `{text}`")
        assert text in self.read("log"), self.read("log")

    def wait_for_status(self, status: int) -> str:
        """Waits for the command of `start`, and returns its output."""
        wait_until(lambda: self.read("status"), "the end of the command")
        assert int(self.read("status")) == status, f"status {self.read('status')}{self.read('log')}"
        return self.read("log")

    def read(self, name: str) -> str:
        path = self.study / name
        return path.read_text() if path.exists() else ""

    def write(self, name: str, text: str) -> None:
        (self.study / name).write_text(text)

    def leftovers(self) -> list[str]:
        """The processes of the user and of pods on all machines, and the temporary folders."""
        processes = self.as_root("pgrep --list-full --uid tester,10001 || true").splitlines()
        folders = [str(path) for name in ("agent", "up") for path in self.folder.glob(f"*/tmp/splay-{name}-*")]
        folders += [str(path) for path in self.folder.glob("node*/home/*/.local/state/splay/results/detached-*")]
        return [line for line in processes if "<defunct>" not in line] + folders
