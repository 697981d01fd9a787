"""Lookups over ideal buckets: Maymounkov and Mazières, IPTPS 2002, section 2."""

from bisect import bisect_left
from random import Random
from statistics import fmean

BITS = 32  # further bits decide nothing among 512 nodes
ALPHA = 3


def fill_buckets(rng: Random, nodes: list[int], node: int, k: int) -> list[int]:
    contacts = []
    for bit in range(BITS):
        start = ((node >> bit) ^ 1) << bit
        in_range = nodes[bisect_left(nodes, start) : bisect_left(nodes, start + (1 << bit))]
        contacts += in_range if len(in_range) <= k else rng.sample(in_range, k)
    return contacts


def count_steps(contacts: dict[int, list[int]], source: int, key: int, k: int) -> int:
    """In the first step, the source asks itself."""
    distance = key.__xor__
    closest = min(contacts, key=distance)
    known, asked, to_ask = {source}, set(), [source]
    count = 0
    while closest not in known:
        count += 1
        for node in to_ask:
            asked.add(node)
            known.update(sorted(contacts[node], key=distance)[:k])
        candidates = sorted(known - {source}, key=distance)[:k]
        to_ask = [node for node in candidates if node not in asked][:ALPHA]
    return count


def steps(rng: Random, nodes: int, k: int) -> dict[str, float]:
    identifiers = sorted(rng.sample(range(1 << BITS), nodes))
    contacts = {node: fill_buckets(rng, identifiers, node, k) for node in identifiers}
    sources = rng.choices(identifiers, k=min(5 * nodes, 1000))
    return {f"{nodes},{k},steps": fmean(count_steps(contacts, node, rng.getrandbits(BITS), k) for node in sources)}
