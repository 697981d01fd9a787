"""Reads the datagrams and the output of a run from `splay replay --list --notes`, as the reference for its trace viewer."""

import re
import subprocess
from collections import defaultdict, deque
from dataclasses import dataclass, field

LINE = re.compile(r" *(\d+)\.(\d{6}) \[ *(\d+)\] (\w+) *(.*)")
FATE = re.compile(r"(\d+) to (\d+) (?:is lost|arrives at (\d+)\.(\d{6}))")


@dataclass(frozen=True)
class Datagram:
    """Times are microseconds."""

    number: int
    sent: int
    sender: int
    receiver: int
    text: str
    arrives: int | None


@dataclass
class Listing:
    datagrams: list[Datagram] = field(default_factory=list)
    # Time, node and words.
    lines: list[tuple[int, int, list[str]]] = field(default_factory=list)

    def printed(self, first_word: str) -> list[tuple[int, int, list[str]]]:
        return [(time, node, words[1:]) for time, node, words in self.lines if words[0] == first_word]


def splay(*words: str) -> str:
    """Returns all that the command prints."""
    done = subprocess.run(["splay", *words], capture_output=True, text=True, check=False)
    assert done.returncode == 0, (words, done.stderr)
    return done.stdout + done.stderr


def read_listing(recording: str) -> Listing:
    listing = Listing()
    # A datagram's note follows it, in the same order for each sender.
    texts: dict[int, deque[str]] = defaultdict(deque)
    for line in splay("replay", recording, "--list", "--notes").splitlines():
        entry = LINE.fullmatch(line)
        if not entry:
            continue
        time, node, kind, text = int(entry[1] + entry[2]), int(entry[3]), entry[4], entry[5]
        if kind == "out":
            listing.lines.append((time, node, text.split()))
        elif kind == "datagram":
            texts[node].append(text.split(" ", 3)[3])
        elif kind == "packet" and texts[node]:
            fate = FATE.match(text)
            assert fate, line
            arrives = int(fate[3] + fate[4]) if fate[3] else None
            listing.datagrams.append(Datagram(int(fate[1]), time, node, int(fate[2]), texts[node].popleft(), arrives))
    return listing
