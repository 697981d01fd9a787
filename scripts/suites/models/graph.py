"""Random neighbours, and metrics of an undirected graph in which `graph[node]` is the set of a node's neighbours."""

from collections.abc import Iterator
from random import Random
from statistics import fmean

Graph = list[set[int]]


def levels(graph: Graph, source: int) -> Iterator[set[int]]:
    """Yields the nodes at the distances 0, 1, 2, ... from the source."""
    seen: set[int] = set()
    level = {source}
    while level:
        yield level
        seen |= level
        level = set().union(*(graph[node] for node in level)) - seen


def mean_path(graph: Graph, source: int) -> float:
    sizes = [len(level) for level in levels(graph, source)]
    return sum(distance * size for distance, size in enumerate(sizes)) / (sum(sizes) - 1)


def clustering(graph: Graph) -> float:
    """A node with fewer than two neighbours counts as 0."""

    def linked_fraction(neighbours: set[int]) -> float:
        pairs = len(neighbours) * (len(neighbours) - 1)
        return sum(len(graph[node] & neighbours) for node in neighbours) / pairs if pairs else 0

    return fmean(map(linked_fraction, graph))


def random_others(rng: Random, nodes: int, node: int, count: int) -> list[int]:
    return [other + (other >= node) for other in rng.sample(range(nodes - 1), count)]
