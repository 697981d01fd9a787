"""Rumor mongering by push in common rounds: Demers et al., PODC 1987, tables 1 and 2."""

from random import Random
from statistics import fmean

SITES = 1000


def spread(rng: Random, k: int, blind: bool) -> dict[str, float]:
    """A site loses interest with probability 1/k after each push if blind, else after k useless pushes in a row."""
    arrival = {0: 0}
    useless_pushes = {0: 0}  # of the sites that still spread the rumor
    now = 0
    while useless_pushes:
        now += 1
        for site in list(useless_pushes):
            target = (site + rng.randrange(1, SITES)) % SITES
            if target not in arrival:
                arrival[target] = now
                useless_pushes[target] = 0
            # The pushes of a round are simultaneous, so all that reach a new site are useful.
            useless_pushes[site] = 0 if arrival[target] == now else useless_pushes[site] + 1
            loses_interest = rng.random() < 1 / k if blind else useless_pushes[site] == k
            if loses_interest:
                del useless_pushes[site]
    return {f"{k},t_ave": fmean(arrival.values())}
