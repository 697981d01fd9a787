"""The trees of 16 stripes, in which a node's parent is its next hop in Pastry towards the key of the stripe."""

from collections import Counter
from random import Random
from statistics import fmean

from pastry import SPACE, Ring


def trees(rng: Random, nodes: int) -> dict[str, float]:
    ring = Ring(rng, nodes)
    inner_in: Counter[int] = Counter()
    for key in range(rng.randrange(SPACE // 16), SPACE, SPACE // 16):
        parents = {node: ring.next_hop(node, key) for node in ring.nodes}
        inner_in.update({parent for node, parent in parents.items() if parent != node})
    return {f"{nodes},single": 100 * fmean(inner_in[node] <= 1 for node in ring.nodes)}
