"""Enhanced shuffling as atomic exchanges: Voulgaris et al., JNSM 13(2), 2005, section 2.2."""

from collections import Counter
from random import Random
from statistics import fmean

from graph import Graph, clustering, levels, mean_path, random_others

Entry = tuple[int, int]  # node, age


class Overlay:
    def __init__(self, rng: Random, nodes: int, view_size: int, exchange_size: int, chain: bool) -> None:
        self.rng, self.view_size, self.exchange_size = rng, view_size, exchange_size
        if chain:
            self.views = [[node - 1] if node else [] for node in range(nodes)]
        else:
            self.views = [random_others(rng, nodes, node, view_size) for node in range(nodes)]
        self.ages = [[0] * len(view) for view in self.views]
        self.order = rng.sample(range(nodes), nodes)
        self.dead: set[int] = set()

    def run(self, rounds: int) -> None:
        for _ in range(rounds):
            for node in self.order:
                if node not in self.dead:
                    self.shuffle(node)

    def shuffle(self, node: int) -> None:
        self.ages[node] = [age + 1 for age in self.ages[node]]
        partner = self.remove_oldest(node)
        while partner in self.dead:
            partner = self.remove_oldest(node)
        if partner is None:
            return
        request_slots, request = self.select(node, self.exchange_size - 1)
        reply_slots, reply = self.select(partner, self.exchange_size)
        self.merge(partner, [(node, 0), *request], reply_slots)
        self.merge(node, reply, request_slots)

    def remove_oldest(self, node: int) -> int | None:
        ages = self.ages[node]
        if not ages:
            return None
        slot = ages.index(max(ages))
        del ages[slot]
        return self.views[node].pop(slot)

    def select(self, node: int, count: int) -> tuple[list[int], list[Entry]]:
        view, ages = self.views[node], self.ages[node]
        slots = self.rng.sample(range(len(view)), min(count, len(view)))
        return slots, [(view[slot], ages[slot]) for slot in slots]

    def merge(self, node: int, received: list[Entry], sent_slots: list[int]) -> None:
        view, ages = self.views[node], self.ages[node]
        unknown = [(other, age) for other, age in received if other != node and other not in view]
        for other, age in unknown:
            if len(view) < self.view_size:
                view.append(other)
                ages.append(age)
            elif sent_slots:
                slot = sent_slots.pop()
                view[slot], ages[slot] = other, age

    def undirected(self, nodes: set[int]) -> Graph:
        graph: Graph = [set() for _ in self.views]
        for node in nodes:
            for other in nodes.intersection(self.views[node]):
                graph[node].add(other)
                graph[other].add(node)
        return graph


def convergence(rng: Random, nodes: int, rounds: int) -> dict[str, float]:
    overlay = Overlay(rng, nodes, view_size=20, exchange_size=8, chain=True)
    # The file has 100 sources. A fifth of them saves CPU time, and shortens the mean path of a chain by under 0.1 %.
    sources = range(nodes // 40, nodes, nodes // 20)
    values = {}
    for elapsed in range(5, rounds + 1, 5):
        overlay.run(5)
        graph = overlay.undirected(set(range(nodes)))
        values[f"{nodes},{elapsed},clustering"] = clustering(graph)
        values[f"{nodes},{elapsed},path"] = fmean(mean_path(graph, source) for source in sources)
    return values


def dead_links(rng: Random, nodes: int) -> dict[str, float]:
    overlay = Overlay(rng, nodes, view_size=50, exchange_size=4, chain=False)
    overlay.run(60)
    overlay.dead = set(rng.sample(range(nodes), nodes // 2))
    values: dict[str, float] = {}
    for elapsed in range(43):
        views = (view for node, view in enumerate(overlay.views) if node not in overlay.dead)
        links = [other for view in views for other in view if other in overlay.dead]
        values[f"{nodes},{elapsed},dead_links"] = len(links)
        values[f"{nodes},{elapsed},remembered"] = len(set(links))
        overlay.run(1)
    return values


def failures(rng: Random, nodes: int) -> dict[str, float]:
    overlay = Overlay(rng, nodes, view_size=20, exchange_size=8, chain=True)
    overlay.run(45)

    def percent_outside(percent_removed: int) -> float:
        survivors = set(rng.sample(range(nodes), nodes - nodes * percent_removed // 100))
        graph = overlay.undirected(survivors)
        unvisited, largest = set(survivors), 0
        while unvisited:
            part = set().union(*levels(graph, unvisited.pop()))
            unvisited -= part
            largest = max(largest, len(part))
        return 100 * (1 - largest / len(survivors))

    return {
        f"{nodes},{percent},20,outside": fmean(percent_outside(percent) for _ in range(20))
        for percent in (85, 90, 95, 97)
    }


def in_degree(rng: Random, nodes: int) -> dict[str, float]:
    overlay = Overlay(rng, nodes, view_size=20, exchange_size=4, chain=True)
    overlay.run(60)
    in_degrees = Counter(other for view in overlay.views for other in view)
    histogram = Counter(in_degrees.values())
    return {f"{nodes},{degree},share": histogram[degree] / nodes for degree in range(16, 25)}
