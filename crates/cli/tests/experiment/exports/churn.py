"""Runs gossip under random churn traces, and recounts its reach, thresholds, processor load, boxes and pooled intervals.

The sessions come from the traces that this script writes, not from the runs.

python3 churn.py SPLAY SEED
"""

import io
import itertools
import math
import shutil
from dataclasses import dataclass
from fractions import Fraction
from pathlib import Path
from typing import Any

import definitions
import numpy as np
import pandas as pd
from definitions import Point
from oracle import FOLDER, SEEN, assert_same, random_sessions, read_csv, splay, write_sections, write_trace

NODES, DURATION, WARM_UP = 30, 20, 2
CORES = {"big": 4, "small": 2}
TRACES = ["t1", "t2", "t3"]
LEVELS = {"fanout": ["2", "5", "12"], "kind": ["push", "α, b"], "churn": TRACES, "site": ["Oslo", "Rome"]}
METRICS = [
    "arrival.reached",
    "arrival.reach50",
    "arrival.reach90",
    "arrival.reach90.median",
    "arrival.reach90.below1.5",
    "arrival.reach66.7.p25",
    "arrival.reached.above0.9",
    "big/arrival.reached",
    "small/arrival.reach75.median",
    "arrival.above0.5",
    "small/arrival.below0.25",
]
NOT_BY_SITE = ["arrival.reach90.missed"]
WHOLE_RUN_METRICS = ["cpu_seconds", "big/cpu_seconds", "utilization", "small/utilization"]
PLOTS: list[dict[str, Any]] = [
    {"x": "fanout", "y": "arrival.reach90", "by": "kind"},
    {"x": "fanout", "y": "arrival.reached", "by": "churn", "panels": "kind"},
    {"x": "fanout", "y": "arrival.reach90.median", "by": "kind", "style": "heatmap"},
    {"x": "fanout", "y": "arrival.reached", "by": "site", "panels": "kind", "style": "heatmap"},
    {"x": "fanout", "y": "arrival", "by": "kind", "style": "box"},
    {"x": "kind", "y": "arrival.reach90", "by": "fanout", "style": "box"},
    {"x": "fanout", "y": "big/utilization", "by": "kind", "style": "box", "warm_up": 0},
    {"x": "arrival.above0.5", "y": "arrival.reached", "along": "kind", "by": "fanout"},
    {"cdf": "arrival.reach90", "by": "fanout", "panels": "kind"},
    {"x": "time", "y": "arrival.reached", "every": 5, "by": "fanout", "panels": "kind"},
]


@dataclass
class Run:
    """A run, or the part of it at one site."""

    levels: dict[str, str]
    samples: Any
    sessions: Any
    nodes: Any
    within: float | None

    def members(self, group: str) -> Any:
        return self.nodes[self.nodes.group == group] if group else self.nodes

    def messages(self, group: str, ending: str) -> pd.Series:
        """The value of `reached` or `reach90` for each message, by the time of its publication."""
        times, values, incomplete, slowest = [], [], [], 0.0
        sessions = self.sessions[self.sessions.instance.isin(self.members(group).instance)]
        for published, instances, seconds, delays in self.samples["messages"]:
            deadline = round(published + self.within, 6) if self.within else DURATION
            stayed = (sessions.start.to_numpy() <= published) & (sessions.end.to_numpy() > deadline)
            audience = sessions.instance.to_numpy()[stayed]
            if published + 1e-6 < WARM_UP or deadline > DURATION or len(audience) == 0:
                continue
            arrived = np.isin(instances, audience) & (seconds <= deadline)
            SEEN["arrivals at nodes that came or went"] += int((~np.isin(instances, audience)).sum())
            SEEN["messages that reached nobody else"] += len(instances) == 1
            ordered = [*sorted(delays[arrived]), *[math.inf] * len(audience)]
            times.append(published)
            slowest = max([slowest, *(seconds[arrived] - published)])
            if arrived.sum() < len(audience):
                incomplete.append(published)
            if ending == "ed":
                values.append(arrived.sum() / len(audience))
            else:
                values.append(ordered[math.ceil(Fraction(ending) / 100 * len(audience)) - 1])
        young = [published for published in incomplete if not self.within and DURATION - published <= 2 * slowest]
        messages = pd.Series(values, times, dtype=float)
        SEEN["messages too young to judge"] += len(young)
        return messages[messages.index < min(young, default=math.inf)]

    def values(self, name: str) -> Any:
        """The samples of a measure, or else the run's only value of a metric."""
        group, _, bare = name.rpartition("/")
        if bare == "arrival":
            rows = self.samples["rows"]
            return rows.value[rows.instance.isin(self.members(group).instance) & (rows.seconds + 1e-6 >= WARM_UP)]
        if bare.startswith("arrival.reach"):
            return self.messages(group, bare.removeprefix("arrival.reach"))
        nodes = self.members(group).set_index("instance")
        up = (self.sessions.end.clip(upper=DURATION) - self.sessions.start).groupby(self.sessions.instance).sum()
        capacity = up[nodes.index] * (nodes.group.map(CORES) if bare == "utilization" else 1 / DURATION)
        return pd.Series([nodes.cpu_seconds.sum() / capacity.sum()])

    def metric(self, name: str) -> float:
        words = [word for word in ("median", "p", "above", "below", "missed") if f".{word}" in name]
        measure, _, number = name.partition(f".{words[0]}") if words else (name, "", "")
        values = self.values(measure).to_numpy()
        if words == ["missed"]:
            return np.isinf(values).sum()
        if len(values) == 0:
            return math.nan
        if words == ["p"]:
            return np.percentile(values, float(number), method="inverted_cdf")
        if words in (["above"], ["below"]):
            return np.mean(values > float(number) if words == ["above"] else values < float(number))
        return np.median(values) if words else np.mean(values)


def read_runs(sessions: dict[str, Any], within: float | None, by_site: bool) -> list[Run]:
    exact: dict[str, Any] = {"dtype": {"run": str, "key": str}}
    samples, instances = (pd.read_csv(FOLDER / f"{name}.csv.gz", **exact) for name in ["samples", "instances"])
    runs = []
    for row in read_csv(FOLDER / "runs.csv").to_dict("records"):
        assert int(row["seed"]) - 1_000_000 * TRACES.index(row["churn"]) in (1, 2), row
        rows, nodes = samples[samples.run == row["id"]], instances[instances.run == row["id"]]
        first = rows.sort_values("seconds").drop_duplicates(["key", "instance"])
        messages = [
            (own.seconds.min(), own.instance.to_numpy(), own.seconds.to_numpy(), own.value.to_numpy())
            for _, own in first.groupby("key")
        ]
        for site, members in nodes.groupby("site") if by_site else [("", nodes)]:
            own = {"rows": rows, "messages": messages}
            runs.append(Run(row | {"site": site}, own, sessions[row["churn"]], members, within))
    return runs


def having(runs: list[Run], levels: dict[str, str]) -> list[Run]:
    return [run for run in runs if levels.items() <= run.levels.items()]


def mean(runs: list[Run], values: list[float], is_pooled: bool) -> Point:
    """Over the traces if they are pooled, and otherwise over the seeds."""
    series = pd.Series(values, [run.levels["churn"] for run in runs], dtype=float).dropna()
    series = series.groupby(level=0).agg(lambda own: np.mean(own.to_numpy())) if is_pooled else series
    if np.isinf(series).any():
        SEEN["infinite means"] += 1
        return {"y": math.inf, "margin": math.nan, "n": len(series)}
    return definitions.mean_over_runs(series)


def expected_line(plot: dict[str, Any], runs: list[Run]) -> list[Point]:
    def mean_of(name: str, own: list[Run]) -> Point:
        return mean(own, [run.metric(name) for run in own], plot["by"] != "churn")

    if "cdf" in plot:
        values = np.concatenate([run.values(plot["cdf"]) for run in runs])
        return [{"x": x, "y": np.mean(values <= x)} for x in np.unique(values[np.isfinite(values)])] or [{"y": 0}]
    if plot["x"] == "time":
        each = [run.values(plot["y"]) for run in runs]
        table = pd.DataFrame([one.groupby((one.index + 1e-6) // 5 * 5).mean().to_dict() for one in each])
        return [mean(runs, list(table[x]), True) | {"x": x, "margin": math.nan} for x in sorted(table.columns)]
    points, factor = [], plot.get("along", plot["x"])
    for level in LEVELS[factor]:
        own = having(runs, {factor: level})
        if "along" in plot:
            x = mean_of(plot["x"], own)
            points.append(mean_of(plot["y"], own) | {"x": x["y"], "x_margin": x["margin"], factor: level})
        elif plot.get("style") == "box":
            values = np.concatenate([run.values(plot["y"]) for run in own])
            box = {f"p{percent}": np.percentile(values, percent, method="inverted_cdf") for percent in (5, 25, 75, 95)}
            points.append(box | {"x": level, "y": np.median(values), "n": len(own)})
        else:
            points.append(mean_of(plot["y"], own) | {"x": level})
    return points


def check_plot(number: int, plot: dict[str, Any], runs: list[Run]) -> None:
    table = read_csv(FOLDER / f"plot-{number}.tidy.csv")
    table = table if "panel" in table else table.assign(panel="")[["panel", *table.columns]]
    table = table.rename(columns={table.columns[2]: "x", table.columns[3]: "y"})
    factors = [plot.get("panels", ""), plot["by"]]
    for panel, line in itertools.product(*(LEVELS.get(factor, [""]) for factor in factors)):
        levels = {factor: level for factor, level in zip(factors, [panel, line]) if factor}
        rows = table[(table.panel == panel) & (table.line == line)].to_dict("records")
        for row, point in zip(rows, expected_line(plot, having(runs, levels)), strict=True):
            for column, value in point.items():
                assert_same(row[column], value, f"{plot}, {column} of {row}")


def check_table(name: str, metrics: list[str], runs: list[Run]) -> None:
    rows = read_csv(io.StringIO((FOLDER / f"table-{name}.csv").read_text(encoding="utf-8"))).to_dict("records")
    assert len(rows) == 6, rows
    for row, metric in itertools.product(rows, metrics):
        own = having(runs, {factor: row[factor] for factor in LEVELS if factor in row})
        expected = mean(own, [run.metric(metric) for run in own], True)
        for ending, part in [("", "y"), (".margin", "margin"), (".n", "n")]:
            assert_same(row[metric + ending], expected[part], f"{metric}{ending} of {row}")


def write_experiment(within: float | None) -> None:
    top = {
        "app": "gossip.lua",
        "seeds": "1-2",
        "for": f"{DURATION}s",
        "warm_up": f"{WARM_UP}s",
        "churn": {name: f"{name}.trace" for name in TRACES},
        "repetitions": "churn",
        "topology": "sites.csv",
        "cores": CORES["small"],
        "groups": {"big": f"10:cores={CORES['big']}@Oslo+Rome", "small": "20@Oslo+Rome"},
        "arguments": {"fanout": [int(level) for level in LEVELS["fanout"]], "kind": LEVELS["kind"]},
    }
    sections: list[tuple[str, dict[str, Any]]] = [("", top | ({"reach_within": f"{within}s"} if within else {}))]
    sections += [("[[plot]]", plot) for plot in PLOTS]
    sections.append(("[[table]]", {"name": "all", "columns": METRICS + NOT_BY_SITE}))
    sections.append(("[[table]]", {"name": "whole", "columns": WHOLE_RUN_METRICS, "warm_up": 0}))
    by_site = {"name": "sites", "columns": METRICS, "rows": ["site", "fanout"], "only": {"kind": "push"}}
    write_sections([*sections, ("[[table]]", by_site)])


def main() -> None:
    shutil.copy(Path(__file__).with_name("gossip.lua"), ".")
    Path("sites.csv").write_text("rtt (ms),Oslo,Rome\nOslo,2,40\nRome,40,2\n", encoding="utf-8")
    sessions = {name: random_sessions(range(1, NODES + 1), DURATION - 1, 3, 0.1, 20) for name in TRACES}
    for name, table in sessions.items():
        write_trace(name, table)
    for within in [None, 3]:
        write_experiment(within)
        done = splay("run", "--matplotlib")
        assert done.returncode == 0 and "messages never reached 90% of the nodes" in done.stderr, done.stderr
        runs, parts = (read_runs(sessions, within, by_site) for by_site in [False, True])
        check_table("all", METRICS + NOT_BY_SITE, runs)
        check_table("whole", WHOLE_RUN_METRICS, runs)
        check_table("sites", METRICS, having(parts, {"kind": "push"}))
        for number, plot in enumerate(PLOTS, start=1):
            check_plot(number, plot, parts if plot["by"] == "site" else runs)
    print(dict(SEEN))
    assert len(+SEEN) == 5, "this seed lacks a difficulty"


main()
