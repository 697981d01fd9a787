"""The WARS model of a read that follows a write: Bailis et al., VLDB 2012, section 4.1."""

from random import Random
from statistics import fmean

REPLICAS = range(3)


def is_stale(rng: Random, r: int, w: int) -> bool:
    write, acknowledgement, read, response = ([rng.uniform(1, 100) for _ in REPLICAS] for _ in range(4))
    read_start = sorted(write[replica] + acknowledgement[replica] for replica in REPLICAS)[w - 1]
    responders = sorted(REPLICAS, key=lambda replica: read[replica] + response[replica])[:r]
    return all(read_start + read[replica] < write[replica] for replica in responders)


def staleness(rng: Random, r: int, w: int) -> dict[str, float]:
    return {f"R{r} W{w},stale": 100 * fmean(is_stale(rng, r, w) for _ in range(1000))}
