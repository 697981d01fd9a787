"""T-Man builds a ring in atomic exchanges: Montresor et al., Chord on Demand, IEEE P2P 2005, figure 5."""

from random import Random

from graph import random_others

FIRST_VIEW_SIZE = 20
MESSAGE_SIZE = 10  # the paper's m
PARTNERS = 10  # psi in the experiment


def best(view: set[int], base: int, count: int, nodes: int) -> list[int]:
    """The nearest successors and predecessors of the base, half each. A node's number is its rank in the ring."""
    clockwise = sorted(view - {base}, key=lambda node: (node - base) % nodes)
    return clockwise[: count // 2] + clockwise[-(count // 2) :]


def convergence(rng: Random, nodes: int) -> dict[str, float]:
    views = [{node, *random_others(rng, nodes, node, FIRST_VIEW_SIZE)} for node in range(nodes)]
    order = rng.sample(range(nodes), nodes)
    rounds = 0
    while not all({(node - 1) % nodes, (node + 1) % nodes} <= views[node] for node in order):
        rounds += 1
        for node in order:
            partner = rng.choice(best(views[node], node, PARTNERS, nodes))
            request = best(views[node], partner, MESSAGE_SIZE, nodes)
            reply = best(views[partner], node, MESSAGE_SIZE, nodes)
            views[partner].update(request)
            views[node].update(reply)
    return {f"{nodes},rounds": rounds}
