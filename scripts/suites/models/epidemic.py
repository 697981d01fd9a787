"""The Markov chain of the number of infected nodes, each of which pushes to one random other node a round."""

from random import Random

# Dropping such probabilities loses less than 1e-6 of a distribution with 1024 nodes.
NEGLIGIBLE = 1e-10


def after_round(nodes: int, infected: int) -> dict[int, float]:
    """The probability of each number of infected nodes."""
    distribution = {infected: 1.0}
    for _ in range(infected):
        after_push: dict[int, float] = {}
        # The counts ascend, so a hit is always the first contribution to the next count.
        for count, probability in distribution.items():
            if probability > NEGLIGIBLE:
                hit = probability * (nodes - count) / (nodes - 1)
                after_push[count] = after_push.get(count, 0) + probability - hit
                after_push[count + 1] = hit
        distribution = after_push
    return distribution


def rounds(_rng: Random, nodes: int) -> dict[str, float]:
    remaining = {nodes: 0.0}
    for infected in range(nodes - 1, 0, -1):
        distribution = after_round(nodes, infected)
        unchanged = distribution.pop(infected, 0)
        later = sum(probability * remaining[count] for count, probability in distribution.items() if probability)
        remaining[infected] = (1 + later) / (1 - unchanged)
    return {f"{nodes},rounds": remaining[1]}
