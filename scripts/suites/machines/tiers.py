"""Splits the tests between the full tier and the long tier. SPLAY_TIER selects one; by default, both run."""

import os
import unittest
from collections.abc import Callable, Iterable

_long_tests: set[Callable] = set()


def long_tier(test: Callable) -> Callable:
    """Marks a test that waits for a long timeout, or keeps the cores busy."""
    _long_tests.add(test)
    return test


def _tier(test: unittest.TestCase) -> str:
    method = getattr(type(test), test.id().rpartition(".")[2])
    return "long" if method in _long_tests else "full"


def load_tests(_loader: unittest.TestLoader, classes: Iterable, _pattern: str | None) -> unittest.TestSuite:
    """unittest calls this function for each module that imports it."""
    tier = os.environ.get("SPLAY_TIER")
    chosen = [test for tests in classes for test in tests if tier in (None, _tier(test))]
    if not chosen:
        raise ValueError("no test is selected")
    return unittest.TestSuite(chosen)
