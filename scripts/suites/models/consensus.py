"""The greatest throughput of PBFT and HotStuff over regions, if only the distances between replicas limit it."""

from random import Random

# Round trips in milliseconds between the regions of `--topology regions`, each to those before it.
ROUND_TRIPS = [
    [],
    [66],
    [68, 118],
    [90, 142, 25],
    [214, 162, 174, 156],
    [146, 97, 202, 225, 69],
    [198, 139, 256, 248, 92, 104],
    [114, 176, 178, 203, 325, 256, 312],
]
ACCESS_MS = 0.5
LEADER = 1
BATCH = 100
WINDOW = 4


def between_regions(a: int, b: int) -> float:
    """The one-way delay on the shortest way. Some detours over another region are shorter than the direct link."""

    def direct(a: int, b: int) -> float:
        return 0 if a == b else ROUND_TRIPS[max(a, b)][min(a, b)] / 2

    regions = range(len(ROUND_TRIPS))
    return min(direct(a, x) + direct(x, y) + direct(y, b) for x in regions for y in regions)


def delay(sender: int, receiver: int) -> float:
    count = len(ROUND_TRIPS)
    return 0 if sender == receiver else ACCESS_MS + between_regions(sender % count, receiver % count)


def quorum_time(sent: list[float], receiver: int) -> float:
    """The time at which a replica has n - f votes, and its own. Replica i sends its vote at sent[i]."""
    arrivals = sorted(time + delay(sender, receiver) for sender, time in enumerate(sent))
    return max(sent[receiver], arrivals[len(sent) - (len(sent) - 1) // 3 - 1])


def throughput(_: Random, replicas: int) -> dict[str, float]:
    proposed = [delay(LEADER, replica) for replica in range(replicas)]
    prepared = [quorum_time(proposed, replica) for replica in range(replicas)]
    return {
        f"HotStuff,{replicas},latency.rate": 1000 * BATCH / prepared[LEADER],
        f"PBFT,{replicas},latency.rate": 1000 * WINDOW * BATCH / quorum_time(prepared, LEADER),
    }
