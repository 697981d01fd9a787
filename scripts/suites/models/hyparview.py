"""Uniformly random graphs with the degree of HyParView's active views. The protocol itself does not run."""

from random import Random
from statistics import fmean

from graph import Graph, levels, mean_path

DEGREE = 5


def pair_stubs(rng: Random, nodes: int) -> Graph | None:
    """The pairing model is uniform only if a loop or a double link rejects the whole graph. One in 400 remains."""
    stubs = list(range(nodes)) * DEGREE
    graph: Graph = [set() for _ in range(nodes)]
    while stubs:
        node = stubs.pop()
        other = stubs.pop(rng.randrange(len(stubs)))
        if other == node or other in graph[node]:
            return None
        graph[node].add(other)
        graph[other].add(node)
    return graph


def overlay(rng: Random, nodes: int) -> dict[str, float]:
    graph = None
    while graph is None:
        graph = pair_stubs(rng, nodes)
    sources = rng.sample(range(nodes), 100)
    return {
        f"{nodes},path": fmean(mean_path(graph, source) for source in sources),
        f"{nodes},last_hop": fmean(len(list(levels(graph, source))) - 1 for source in sources),
    }
