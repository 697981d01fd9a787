"""Push-pull with the oldest entry as partner, as atomic exchanges: Jelasity et al., ACM TOCS 25(3), 2007, figure 1."""

from collections import Counter
from random import Random
from statistics import pstdev

from graph import random_others

VIEW_SIZE = 30
POLICIES = {"blind": (0, 0), "healer": (15, 0), "swapper": (0, 15)}  # the paper's H and S

View = dict[int, int]  # the age of each node, from the head of the view to its end


def oldest(rng: Random, view: View, count: int) -> list[int]:
    """Chance decides among entries of one age."""
    return sorted(view, key=lambda node: -view[node] + rng.random())[:count] if count else []


def make_buffer(rng: Random, node: int, view: View, healing: int) -> View:
    for other in rng.sample(list(view), len(view)) + oldest(rng, view, healing):
        view[other] = view.pop(other)
    return {node: 0} | dict(list(view.items())[: VIEW_SIZE // 2 - 1])


def select(rng: Random, node: int, view: View, buffer: View, healing: int, swap: int) -> View:
    fresher = {other: age for other, age in buffer.items() if other != node and age < view.get(other, age + 1)}
    view = {other: age for other, age in view.items() if other not in fresher} | fresher
    for other in oldest(rng, view, min(healing, len(view) - VIEW_SIZE)):
        del view[other]
    for other in list(view)[: min(swap, len(view) - VIEW_SIZE)]:
        del view[other]
    for other in rng.sample(list(view), len(view) - VIEW_SIZE):
        del view[other]
    return {other: age + 1 for other, age in view.items()}


def in_degree(rng: Random, nodes: int, policy: str) -> dict[str, float]:
    healing, swap = POLICIES[policy]
    views = [dict.fromkeys(random_others(rng, nodes, node, VIEW_SIZE), 0) for node in range(nodes)]
    for _ in range(20):
        for node in range(nodes):
            [partner] = oldest(rng, views[node], 1)
            request = make_buffer(rng, node, views[node], healing)
            reply = make_buffer(rng, partner, views[partner], healing)
            views[partner] = select(rng, partner, views[partner], request, healing, swap)
            views[node] = select(rng, node, views[node], reply, healing, swap)
    in_degrees = Counter(other for view in views for other in view)
    return {f"{nodes},{policy},deviation": pstdev(in_degrees[node] for node in range(nodes))}
