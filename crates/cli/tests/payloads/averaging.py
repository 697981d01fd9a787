"""Compares averaging.lua with the same steps in NumPy. Usage: averaging.py SPLAY"""

import subprocess
import sys
from pathlib import Path

import numpy as np

LENGTH = 10_000
ROUNDS = 10


def average(nodes: int, bits: int) -> np.ndarray:
    vectors = np.zeros((nodes, LENGTH), dtype=f"float{bits}")
    position = np.arange(1, nodes + 1)
    for k in range(1, 101):
        vectors[position - 1, (position * 37 + k * 101) % LENGTH] = position * k % 97 / 7 - 5
    for step in range(ROUNDS):
        vectors = vectors * 0.7 + 0.3 * np.roll(vectors, 2**step, axis=0)
    return vectors.astype("float64")


def simulate(nodes: int, bits: int) -> np.ndarray:
    program = str(Path(__file__).with_suffix(".lua"))
    command = [sys.argv[1], "sim", program, "-n", str(nodes), "--", f"bits={bits}"]
    output = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    return np.array(sorted([float(word) for word in line.split()[-4:]] for line in output.splitlines()))


for nodes, bits in [(1000, 32), (101, 64)]:
    found, expected = simulate(nodes, bits), average(nodes, bits)
    assert np.count_nonzero(expected.diagonal()) > nodes / 4
    np.testing.assert_array_equal(found[:, 1], expected.diagonal())
    # NumPy adds in another order.
    np.testing.assert_allclose(found[:, 2], expected.sum(axis=1), rtol=1e-12)
    np.testing.assert_allclose(found[:, 3], (expected * expected).sum(axis=1), rtol=1e-12)
