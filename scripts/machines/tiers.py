"""Splits the tests between the full tier and the long tier. SPLAY_TIER selects one; by default, both run."""

import os
import unittest
from collections.abc import Callable

_long_tests: set[Callable] = set()


def long_tier(test: Callable) -> Callable:
    """Marks a test that waits for a long timeout, or keeps the cores busy."""
    _long_tests.add(test)
    return test


def select(loader: unittest.TestLoader, case: type[unittest.TestCase]) -> unittest.TestSuite:
    """Returns the tests of `case` that belong to the selected tier."""
    names = loader.getTestCaseNames(case)
    long = [name for name in names if getattr(case, name) in _long_tests]
    tiers = {"": names, "full": [name for name in names if name not in long], "long": long}
    return unittest.TestSuite(map(case, tiers[os.environ.get("SPLAY_TIER", "")]))
