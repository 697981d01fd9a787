"""The section "Definitions" of docs/reference/experiment.md in pandas and NumPy. It shares no code with splay."""

from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

NANOSECONDS = 10**9

# A point by the names of the columns of a plot's CSV; x and y stand for those of the axes.
Point = dict[str, Any]


@cache
def student_quantile(freedom: int) -> float:
    """The 0.975 quantile. With t = sqrt(freedom) tan(a), the density of a is proportional to cos(a)^(freedom - 1)."""
    nodes, weights = np.polynomial.legendre.leggauss(64)

    def area(angle: float) -> float:
        return angle * float(weights @ np.cos(angle * (nodes + 1) / 2) ** (freedom - 1))

    low, high = 0.0, np.pi / 2
    for _ in range(60):
        middle = (low + high) / 2
        low, high = (middle, high) if area(middle) < 0.95 * area(np.pi / 2) else (low, middle)
    return float(np.sqrt(freedom) * np.tan(low))


def mean_over_runs(values: Any) -> Point:
    values = pd.Series(values, dtype=float).dropna()
    n = len(values)
    margin = student_quantile(n - 1) * values.sem() if n > 1 else np.nan
    return {"y": values.mean(), "margin": margin, "n": n}


def shortfall(runs: int, failed: int, with_value: int) -> str:
    """The words for a cell; empty if all its runs have a value."""
    empty = runs - failed - with_value
    no_value = f"{'has' if empty == 1 else 'have'} no value"
    if failed:
        return f"{failed} of {runs} failed" + (f", {empty} {no_value}" if empty else "")
    return f"{empty} of {runs} {no_value}" if empty else ""


def cell(values: list[float], failed: int) -> Point:
    """The mean of the successful runs' values, if no run has failed or lacks its value."""
    n = int(np.count_nonzero(~np.isnan(values)))
    lacks = shortfall(len(values) + failed, failed, n)
    if lacks:
        return {"y": np.nan, "margin": np.nan, "n": n, "lacks": lacks}
    if np.isinf(values).any():
        return {"y": np.inf, "margin": np.nan, "n": n, "lacks": ""}
    return mean_over_runs(values) | {"lacks": ""}


def statistic(values: Any, name: str, seconds: float) -> float:
    if name == "count":
        return len(values)
    if name == "rate":
        return len(values) / seconds if seconds > 0 else np.nan
    if len(values) == 0:
        return np.nan
    if name == "p99":
        return np.percentile(values, 99, method="inverted_cdf")
    return np.median(values) if name == "median" else np.mean(values)


def split(metric: str) -> tuple[str, str]:
    measure, _, name = metric.partition(".")
    return measure, name or "mean"


@dataclass
class Run:
    """What the engine recorded of a run, without the samples of the warm-up."""

    levels: dict[str, str]
    duration: float
    warm_up: float
    samples: dict[str, Any]
    counters: Any
    instances: Any

    def succeeded(self) -> bool:
        return self.levels["status"] == "0"

    def sites(self) -> list["Run"]:
        """The part of the run at each of its sites."""
        return [
            replace(
                self,
                levels=self.levels | {"site": str(site)},
                samples={name: rows[rows.instance.isin(nodes.instance)] for name, rows in self.samples.items()},
                instances=nodes,
            )
            for site, nodes in self.instances.groupby("site")
        ]

    def values(self, measure: str) -> Any:
        return self.samples[measure].value.to_numpy()

    def metric(self, metric: str) -> float:
        if metric == "duration":
            return self.duration
        if metric == "messages" and "site" in self.levels:
            return self.instances.sent_messages.mean()
        if metric == "messages":
            begins = self.counters.seconds.shift(fill_value=0)
            return self.counters.messages[begins >= self.warm_up].sum() / int(self.levels["instances"])
        measure, name = split(metric)
        return statistic(self.values(measure), name, self.duration - self.warm_up)


def read_runs(folder: Path, warm_up: float) -> list[Run]:
    """Takes only levels, status and duration from runs.csv, and everything else from the raw tables."""
    runs = pd.read_csv(folder / "runs.csv", dtype=str, keep_default_na=False)
    exact: dict[str, Any] = {"float_precision": "round_trip", "dtype": {"run": str, "key": str}}
    samples = pd.read_csv(folder / "samples.csv.gz", **exact)
    samples["key"] = samples.key.str.replace(r"^'=", "=", regex=True)  # the guard against spreadsheet formulas
    counters = pd.read_csv(folder / "counters.csv.gz", **exact)
    instances = pd.read_csv(folder / "instances.csv.gz", **exact)
    samples["t"] = (samples.seconds * NANOSECONDS).round().astype("int64") + 1000
    measures = samples.measure.unique()
    samples = samples[samples.t >= round(warm_up * NANOSECONDS)]

    def run(row: Any) -> Run:
        own = samples[samples.run == row["id"]]
        by_measure = {measure: own[own.measure == measure] for measure in measures}
        tables = (table[table.run == row["id"]] for table in (counters, instances))
        return Run(row, float(row["duration"]), warm_up, by_measure, *tables)

    return [run(row) for row in runs.to_dict("records")]


def means_by_x(runs: list[dict[Any, float]], order: Any = None) -> list[Point]:
    table = pd.DataFrame(runs)
    points = [{"x": x, **mean_over_runs(table[x])} for x in sorted(table.columns, key=order)]
    return [point for point in points if point["n"] > 0]


def cell_of(runs: list[Run], metric: str, times: float = 1) -> Point:
    values = [run.metric(metric) * times for run in runs if run.succeeded()]
    return cell(values, len(runs) - len(values))


def over_factor(runs: list[Run], factor: str, metric: str, axis: dict[str, Any]) -> list[Point]:
    """`axis` has the x of each level, in the order of the points."""
    levels = ((x, [run for run in runs if run.levels[factor] == level]) for level, x in axis.items())
    return [cell_of(own, metric) | {"x": x} for x, own in levels if own]


def along(runs: list[Run], factor: str, metrics: list[str], levels: list[str]) -> list[Point]:
    """The levels without a point come last."""
    points = []
    for level in levels:
        own = [run for run in runs if run.levels[factor] == level]
        pairs = np.reshape([list(map(run.metric, metrics)) for run in own if run.succeeded()], (-1, 2))
        pairs[np.isnan(pairs).any(axis=1)] = np.nan
        x, y = (cell(list(values), len(own) - len(pairs)) for values in pairs.T)
        if own:
            points.append(y | {"x": x["y"], "x_margin": x["margin"], factor: level})
    return sorted(points, key=lambda point: bool(point["lacks"]))


def over_keys(runs: list[Run], metric: str, keys: dict[str, Any]) -> list[Point]:
    """`keys` has the x of each key of the plot, in the order of the points."""
    measure, name = split(metric)

    def of_run(run: Run) -> dict[str, float]:
        samples, seconds = run.samples[measure], run.duration - run.warm_up
        return {key: statistic(samples.value[samples.key == key], name, seconds) for key in keys}

    return [point | {"x": keys[point["x"]]} for point in means_by_x(list(map(of_run, runs)), list(keys).index)]


def measure_over_time(runs: list[Run], metric: str, every: float) -> list[Point]:
    measure, name = split(metric)
    width = round(every * NANOSECONDS)

    def of_run(run: Run) -> dict[float, float]:
        samples = run.samples[measure]
        interval, values = samples.t.to_numpy() // width, samples.value.to_numpy()
        intervals = np.unique(interval)
        if (samples.t % width > 1000).any():
            intervals = intervals[intervals * width < round(run.duration * NANOSECONDS)]
        if name in ("count", "rate"):
            first = -(-round(run.warm_up * NANOSECONDS) // width)
            intervals = np.arange(first, round(run.duration * NANOSECONDS) // width)
        return {k * every: statistic(values[interval == k], name, every) for k in intervals}

    return [point | {"margin": np.nan} for point in means_by_x(list(map(of_run, runs)))]


def counter_over_time(runs: list[Run], counter: str, every: int) -> list[Point]:
    def of_run(run: Run) -> dict[float, float]:
        rows = run.counters.assign(begin=run.counters.seconds.shift(fill_value=0))
        time = rows.seconds if counter == "live" else rows.begin
        rows = rows.assign(x=np.floor(time / every) * every, covered=rows.seconds - rows.begin)
        rows = rows.iloc[:-1] if counter == "live" else rows
        rows = rows[rows.begin >= run.warm_up]
        intervals = rows.groupby("x")
        if counter == "live":
            return intervals.live.mean().to_dict()
        covered = intervals.covered.sum()
        return (intervals[counter].sum() / covered)[covered.round(6) > (0.1 if len(run.counters) > 1 else 0)].to_dict()

    return [point | {"margin": np.nan} for point in means_by_x(list(map(of_run, runs)))]


def distribution(runs: list[Run], measure: str, width: float | None) -> list[Point]:
    """A histogram with bars of this width, or else a CDF."""
    each = [run.values(measure) for run in runs]
    values, n = np.concatenate(each), sum(len(one) > 0 for one in each)
    if width:
        values = np.floor(values / width + 0.5 + 1e-9) * width
    xs, counts = np.unique(values, return_counts=True)
    fractions = (counts if width else counts.cumsum()) / max(len(values), 1)
    return [{"x": x, "y": y, "margin": np.nan, "n": n} for x, y in zip(xs, fractions)]


def tail(runs: list[Run], measure: str) -> list[Point]:
    values = np.concatenate([run.values(measure) for run in runs])
    return [point | {"y": (values > point["x"]).mean()} for point in distribution(runs, measure, None)]
