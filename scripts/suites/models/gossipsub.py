"""GossipSub v1.1 without scores: atomic heartbeats form the mesh, then single messages spread over it."""

from heapq import heappop, heappush
from math import ceil
from random import Random
from statistics import fmean

from graph import Graph, random_others

DIALLED = 20
D_LAZY = 12
GOSSIP_FACTOR = 0.25
HEARTBEAT_MS = 1000
MESH_ROUNDS = 4
MESSAGES = 10


def latency_ms(rng: Random) -> float:
    return rng.gauss(25, 2.5)


def form_mesh(rng: Random, peers: Graph, order: list[int], d: int) -> Graph:
    mesh: Graph = [set() for _ in peers]
    pruned: Graph = [set() for _ in peers]  # the backoff outlasts the run
    for node in order * MESH_ROUNDS:
        if len(mesh[node]) < 0.75 * d:
            free = sorted(peers[node] - mesh[node] - pruned[node])
            for peer in rng.sample(free, min(len(free), d - len(mesh[node]))):
                mesh[node].add(peer)
                mesh[peer].add(node)
        elif len(mesh[node]) > 1.5 * d:
            for peer in rng.sample(sorted(mesh[node]), len(mesh[node]) - d):
                for one, other in (node, peer), (peer, node):
                    mesh[one].remove(other)
                    pruned[one].add(other)
    return mesh


def spread(rng: Random, peers: Graph, mesh: Graph, phases: list[float]) -> tuple[list[float], int]:
    """The delay of each delivery, and the number of copies. A node gossips once: a second later, all have it."""
    author, start = rng.randrange(len(peers)), rng.uniform(0, HEARTBEAT_MS)
    arrivals = [(0.0, "message", author, author)]
    delays: dict[int, float] = {}
    copies = 0
    while arrivals:
        now, kind, sender, node = heappop(arrivals)
        if node in delays:
            continue
        if kind == "IHAVE":
            copies += 1
            heappush(arrivals, (now + latency_ms(rng) + latency_ms(rng), "message", sender, node))
            continue
        delays[node] = now
        receivers = peers[node] if node == author else mesh[node] - {sender, author}
        copies += len(receivers)
        for peer in receivers - delays.keys():
            heappush(arrivals, (now + latency_ms(rng), "message", node, peer))
        heartbeat = now + (phases[node] - start - now) % HEARTBEAT_MS
        eligible = sorted(peers[node] - mesh[node])
        count = min(len(eligible), max(D_LAZY, int(GOSSIP_FACTOR * len(eligible))))
        for peer in rng.sample(eligible, count):
            heappush(arrivals, (heartbeat + latency_ms(rng), "IHAVE", node, peer))
    del delays[author]
    return list(delays.values()), copies


def degree(rng: Random, nodes: int, d: int) -> dict[str, float]:
    peers: Graph = [set() for _ in range(nodes)]
    for node in range(nodes):
        for peer in random_others(rng, nodes, node, DIALLED):
            peers[node].add(peer)
            peers[peer].add(node)
    phases = [rng.uniform(0, HEARTBEAT_MS) for _ in peers]
    mesh = form_mesh(rng, peers, sorted(range(nodes), key=phases.__getitem__), d)
    spreads = [spread(rng, peers, mesh, phases) for _ in range(MESSAGES)]
    delays = sorted(delay for some, _ in spreads for delay in some)
    return {
        f"{nodes},{d},delay.p99": delays[ceil(0.99 * len(delays)) - 1],
        f"{nodes},{d},duplicates": fmean(copies - len(some) for some, copies in spreads) / nodes,
    }
