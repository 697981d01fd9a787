"""Runs generated scripts on nbdkit and on SPLAY, and stops each server with a signal: compare.py SPLAY SEED COUNT.

Both servers must answer alike, exit with status 0, and keep every write that they have acknowledged.
"""

import contextlib
import importlib
import itertools
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from generate import BLOCK_BYTES, BLOCKS, script

# Only the distribution's interpreter has libnbd.
nbd = importlib.import_module("nbd")

SIGNALS = [signal.SIGHUP, signal.SIGQUIT, signal.SIGTERM, signal.SIGINT]
QUESTIONS = ["get_size", "is_read_only", "can_cache", "can_multi_conn", "can_fast_zero", "can_trim", "can_flush"]


@contextlib.contextmanager
def serving(command: list[str], folder: Path) -> Iterator[tuple[subprocess.Popen[bytes], Any]]:
    """Yields a server and a client that is connected to it. The caller has to signal the server."""
    for name in ["socket", "pid"]:
        (folder / name).unlink(missing_ok=True)
    words = [*command, "-f", "-U", str(folder / "socket"), "-P", "pid", "lua", "disk.lua"]
    with open(folder / "errors", "wb") as errors:
        server = subprocess.Popen(words, cwd=folder, stdout=subprocess.DEVNULL, stderr=errors)
    try:
        while not (folder / "pid").exists():
            assert server.poll() is None, (folder / "errors").read_text()
            time.sleep(0.002)
        disk = nbd.NBD()
        disk.set_full_info(True)
        disk.add_meta_context("base:allocation")
        disk.connect_unix(str(folder / "socket"))
        yield server, disk
        # nbdkit waits for its clients to leave.
        with contextlib.suppress(nbd.Error):
            disk.shutdown()
        assert server.wait(20) == 0, f"{command} exits with {server.returncode}"
    finally:
        server.kill()


def describe(disk: Any) -> list[object]:
    answers = [getattr(disk, question)() for question in QUESTIONS]
    answers.append(disk.get_block_size(nbd.SIZE_MINIMUM))
    with contextlib.suppress(nbd.Error):
        answers.append(disk.get_export_description())
    disk.block_status(BLOCKS * BLOCK_BYTES, 0, lambda _context, _offset, extents, _error: answers.append(extents))
    return answers + [bytes(disk.pread(BLOCK_BYTES, 0)).strip() for _ in range(2)]


def session(command: list[str], source: str, seed: str) -> list[object]:
    """Returns a server's answers, and checks that its disk survives a signal."""
    draw = random.Random(seed)
    contents = {block: bytes(BLOCK_BYTES) for block in range(1, BLOCKS)}
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "disk.lua").write_text(source)
        with serving(command, folder) as (server, disk):
            answers = describe(disk)
            timer = threading.Timer(draw.uniform(0, 0.02), server.send_signal, [draw.choice(SIGNALS)])
            # The signal finds the client either idle or busy.
            writes = range(draw.randrange(1, 40)) if draw.random() < 0.5 else itertools.count()
            unanswered = None
            with contextlib.suppress(nbd.Error):
                for count in writes:
                    unanswered = block, data = draw.randrange(1, BLOCKS), draw.randbytes(BLOCK_BYTES)
                    disk.pwrite(data, block * BLOCK_BYTES)
                    contents[block], unanswered = data, None
                    if count == 0:
                        timer.start()
            timer.join()
        if command != ["nbdkit"]:
            errors = (folder / "errors").read_text()
            assert not errors, errors
        with serving(command, folder) as (server, disk):
            for block, data in contents.items():
                found = bytes(disk.pread(BLOCK_BYTES, block * BLOCK_BYTES))
                assert found == data or (block, found) == unanswered, f"{command} has lost block {block}"
            server.terminate()
    return answers


def main(splay: str, first_seed: int, count: int) -> None:
    # The servers would inherit an ignored SIGHUP from `nohup`.
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    for seed in range(first_seed, first_seed + count):
        source = script(random.Random(seed))
        try:
            theirs, ours = (session(command, source, f"session {seed}") for command in (["nbdkit"], [splay, "nbd"]))
            assert ours == theirs, f"SPLAY answers {ours}, and nbdkit {theirs}"
        except Exception:
            print(f"{source}\n\nTo repeat this: {sys.executable} {__file__} {splay} {seed} 1", file=sys.stderr)
            raise


main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
