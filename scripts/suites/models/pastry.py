"""Routing over complete tables, without neighbourhood sets: Rowstron and Druschel, Middleware 2001, section 2.2."""

from collections import defaultdict
from collections.abc import Iterable
from itertools import pairwise
from math import dist
from random import Random
from statistics import fmean

DIGITS = 32
SPACE = 16**DIGITS
LEAVES_PER_SIDE = 8


def prefix(identifier: int, digits: int) -> tuple[int, int]:
    return digits, identifier >> 4 * (DIGITS - digits)


def shared_digits(a: int, b: int) -> int:
    return (4 * DIGITS - (a ^ b).bit_length()) // 4


def closest(nodes: Iterable[int], key: int) -> list[int]:
    return sorted(nodes, key=lambda node: min((node - key) % SPACE, (key - node) % SPACE))


class Ring:
    def __init__(self, rng: Random, size: int) -> None:
        self.nodes = sorted(rng.randrange(SPACE) for _ in range(size))
        self.position = {node: (rng.random(), rng.random()) for node in self.nodes}
        offsets = range(-LEAVES_PER_SIDE, LEAVES_PER_SIDE + 1)
        self.leaves = {node: [self.nodes[(i + j) % size] for j in offsets] for i, node in enumerate(self.nodes)}
        self.dead: set[int] = set()
        self.with_prefix: dict[tuple[int, int], list[int]] = defaultdict(list)
        for node in self.nodes:
            for digits in range(DIGITS + 1):
                self.with_prefix[prefix(node, digits)].append(node)

    def distance(self, a: int, b: int) -> float:
        return dist(self.position[a], self.position[b])

    def entry(self, node: int, key: int) -> int | None:
        """The nearest node that shares one more digit with the key."""
        candidates = self.with_prefix.get(prefix(key, shared_digits(node, key) + 1), [])
        return min(candidates, key=lambda other: self.distance(node, other), default=None)

    def next_hop(self, node: int, key: int) -> int:
        leaves = self.leaves[node]
        if (key - leaves[0]) % SPACE <= (leaves[-1] - leaves[0]) % SPACE:
            return closest(set(leaves) - self.dead, key)[0]
        entry = self.entry(node, key)
        if entry is not None and entry not in self.dead:
            return entry
        # The paper's rare case allows any closer node with as long a prefix. The model takes the closest.
        eligible = set(self.with_prefix[prefix(key, shared_digits(node, key))]) - self.dead
        return next(other for other in closest(eligible, key) if other in leaves or self.entry(node, other) == other)

    def route(self, source: int, key: int, replicas: int = 1) -> list[int]:
        """The route ends at one of the nodes closest to the key. Dead ones count, because nothing replaces them."""
        path = [source]
        while path[-1] not in closest(self.leaves[path[-1]], key)[:replicas]:
            hop = self.next_hop(path[-1], key)
            if hop == path[-1]:
                break
            path.append(hop)
        return path


def failures(rng: Random, nodes: int) -> dict[str, float]:
    def mean_hops(ring: Ring, sources: list[int]) -> float:
        return fmean(len(ring.route(source, key, replicas=5)) - 1 for source, key in zip(sources, keys))

    ring, smaller_ring = Ring(rng, nodes), Ring(rng, nodes - nodes // 10)
    dead = set(rng.sample(ring.nodes, nodes // 10))
    keys = [rng.randrange(SPACE) for _ in range(2000)]
    sources = rng.choices([node for node in ring.nodes if node not in dead], k=len(keys))
    before = mean_hops(ring, sources)
    ring.dead = dead
    failed = mean_hops(ring, sources)
    repaired = mean_hops(smaller_ring, rng.choices(smaller_ring.nodes, k=len(keys)))
    return {
        "before,hops": before,
        "failed,hops": failed,
        "failed,rise": failed - before,
        "repaired,hops": repaired,
        "repaired,rise": repaired - before,
    }


def stretch(rng: Random, nodes: int) -> dict[str, float]:
    ring = Ring(rng, nodes)
    routed = direct = 0.0
    for _ in range(3000):
        source, target = rng.sample(ring.nodes, 2)
        routed += sum(ring.distance(a, b) for a, b in pairwise(ring.route(source, target)))
        direct += ring.distance(source, target)
    return {f"{nodes},stretch": routed / direct}
