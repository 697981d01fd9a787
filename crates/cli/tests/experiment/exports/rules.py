"""Generates an experiment with a warm-up, churn, crashes, exits, timeouts, hung requests, failed runs and missing values, and
recounts it by the manual's definitions.

The sessions come from the trace that this script writes, and the hung requests from what the program says it did.

python3 rules.py SPLAY SEED
"""

import math
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import definitions
import numpy as np
import oracle
import pandas as pd
from oracle import FOLDER, RANDOM, SEEN, assert_same, check_csv_cells, markdown_rows, read_csv, splay

NODES, DURATION, CORES, WARM_UP = 12, 20, 2, RANDOM.choice([2, 3.5, 5])
LEVELS = {"risk": ["0", "0.5"], "loss": ["0%", "20%"]}
COUNTS = ["messages", "bytes", "calls", "wire_bytes", "drops:loss", "messages:beat", "bytes:join", "cpu_seconds"]
OF_GROUPS = ["others/live", "others/messages", "first/bytes:beat", "others/wire_bytes"]
LATENCIES = ["latency", "latency.median", "latency.p95", "latency.above0.3", "latency.rate", "latency.missed"]
WORKLOADS = ["", "store.", "store.read.", "first/store.update."]
OF_REQUESTS = [workload + name for workload in WORKLOADS for name in LATENCIES] + ["others/latency.p75"]
METRICS = ["live", "utilization", *COUNTS, *OF_GROUPS, *OF_REQUESTS, "completion", "never.count"]
TABLES = ["samples", "counters", "traffic", "wire", "drops"]


@dataclass
class Run:
    levels: dict[str, str]
    tables: dict[str, Any]
    trace: Any

    def samples(self, measure: str, group: str = "", since: float = WARM_UP) -> Any:
        rows = self.tables["samples"]
        return rows[(rows.measure == measure) & (rows.seconds + 1e-6 >= since) & rows.group.str.startswith(group)]

    def live_seconds(self, group: str) -> float:
        seconds, crashes = 0.0, self.samples("cli_crashed", since=0)
        for instance, start, end in self.trace.itertuples(index=False):
            own = crashes.seconds[(crashes.instance == instance) & crashes.seconds.between(start, end)]
            SEEN["crashes"] += len(own)
            if ("first" if instance <= 3 else "others").startswith(group):
                seconds += max(min([end, DURATION, *own]) - max(start, math.ceil(WARM_UP)), 0)
        return seconds

    def count(self, name: str, group: str) -> float:
        word, _, kind = name.partition(":")
        if word == "drops":
            rows, word = self.tables["drops"].query("cause == @kind"), "packets"
        elif word == "wire_bytes":
            rows = self.tables["wire"]
        elif kind or group:
            rows = self.tables["traffic"][self.tables["traffic"].kind == (kind or "(all)")]
        else:
            rows = self.tables["counters"]
        rows = rows[rows.group == group] if group else rows
        return rows[word][rows.seconds > math.ceil(WARM_UP)].sum()

    def latencies(self, group: str, prefix: str = "") -> Any:
        """`prefix` names a workload, or one of its operations."""
        failed = len(self.samples(f"{prefix}failed", group))
        hung = len(self.samples(f"{prefix}hangs", group, since=math.ceil(WARM_UP)))
        SEEN["timeouts"] += failed
        SEEN["hung operations" if prefix.count(".") == 2 else "hung requests"] += hung
        return np.array([*self.samples(f"{prefix}latency", group).value, *[math.inf] * (failed + hung)])

    def metric(self, metric: str) -> float:
        group, _, name = metric.rpartition("/")
        if "latency" in name:
            prefix = name.partition("latency")[0]
            values = self.latencies(group, prefix)
            successes = values[np.isfinite(values)]
            return {
                "latency": np.mean(successes),
                "latency.median": np.median(values),
                "latency.p75": np.percentile(values, 75, method="inverted_cdf"),
                "latency.p95": np.percentile(values, 95, method="inverted_cdf"),
                "latency.above0.3": np.mean(values > 0.3),
                "latency.rate": len(successes) / (DURATION - WARM_UP),
                "latency.missed": len(values) - len(successes),
            }[name.removeprefix(prefix)]
        if name in ("completion", "never.count"):
            return self.samples("completion").value.mean() if name == "completion" else 0
        live_seconds = self.live_seconds(group)
        live = live_seconds / (DURATION - math.ceil(WARM_UP))
        if name == "utilization":
            return self.count("cpu_seconds", group) / (CORES * live_seconds)
        return live if name == "live" else self.count(name, group) / live


def read_runs(trace: Any) -> list[Run]:
    tables = {name: pd.read_csv(FOLDER / f"{name}.csv.gz", dtype={"run": str, "key": str}) for name in TABLES}
    sessions = pd.read_csv(FOLDER / "sessions.csv.gz")
    SEEN["exits"] += int(sessions.exit.count())
    rows = read_csv(FOLDER / "runs.csv").to_dict("records")
    return [Run(row, {name: table[table.run == row["id"]] for name, table in tables.items()}, trace) for row in rows]


def cell(runs: list[Run], row: dict[str, str], metric: str) -> definitions.Point:
    own = [run for run in runs if all(run.levels[factor] == row[factor] for factor in LEVELS)]
    values = [run.metric(metric) for run in own if run.levels["status"] == "0"]
    SEEN["failed runs"] += len(own) - len(values)
    SEEN["missing values"] += int(np.isnan(values).sum())
    return definitions.cell(values, len(own) - len(values))


def check_runs(runs: list[Run]) -> None:
    """Even the runs of a cell without a mean have their values."""
    for run in (run for run in runs if run.levels["status"] == "0"):
        for metric in METRICS:
            assert_same(run.levels[metric], run.metric(metric), f"{metric} of run {run.levels['id']}")


def check_table(runs: list[Run]) -> None:
    rows, latex = read_csv(FOLDER / "table-1.csv").to_dict("records"), (FOLDER / "table-1.tex").read_text()
    shown = markdown_rows(splay("show", "--format=markdown").stdout)
    assert len(rows) == 4 and "latency of successes" in shown[0] and "latency of successes" in latex, shown
    for row, shown_row in zip(rows, shown, strict=True):
        for metric in METRICS:
            check_csv_cells(row, metric, cell(runs, row, metric))
        lacks = cell(runs, row, "completion")["lacks"]
        assert not lacks or shown_row["completion"] == lacks and lacks in latex, shown_row


def check_plots(runs: list[Run]) -> None:
    for number in (1, 2, 3):
        rows, picture = read_csv(FOLDER / f"plot-{number}.tidy.csv"), (FOLDER / f"plot-{number}.svg").read_text()
        assert len(rows) == 4 and "× loss" in picture, rows
        for row in rows.to_dict("records"):
            expected = cell(runs, {"loss": row["line"], "risk": row["risk"]}, "completion")
            assert (row["lacks"], row["completion"] == "") == (expected["lacks"], bool(expected["lacks"])), row
    for loss, rows in read_csv(FOLDER / "plot-4.tidy.csv").groupby("line"):
        own = [run for run in runs if (run.levels["risk"], run.levels["loss"]) == ("0", loss)]
        values = np.concatenate([run.latencies("") for run in own])
        assert_same(rows.share.iloc[-1], np.mean(np.isfinite(values)), f"the end of the CDF with loss {loss}")


def main() -> None:
    shutil.copy(Path(__file__).with_name("service.lua"), ".")
    stable = pd.DataFrame({"instance": [1, 2, 3], "start": 0.0, "end": 99.0})
    trace = pd.concat([stable, oracle.random_sessions(range(4, NODES + 1), DURATION - 1, 2, 0.5, 10)])
    oracle.write_trace("random", trace)
    top = {
        "app": "service.lua",
        "seeds": "1-4",
        "for": f"{DURATION}s",
        "warm_up": f"{WARM_UP}s",
        "churn": "random.trace",
        "cores": CORES,
        "loss": LEVELS["loss"],
        "measures": ["never"],
        "groups": {"first": 3, "others": NODES - 3},
        "arguments": {"risk": [0, 0.5]},
        "table": [{"columns": METRICS}],
        "plot": [{"x": "risk", "y": "completion", "by": "loss", "style": style} for style in ["line", "box", "heatmap"]]
        + [{"cdf": "latency", "by": "loss", "only": {"risk": 0}}],
    }
    oracle.write_sections([("", top)])
    splay("run")
    runs = read_runs(trace)
    check_runs(runs)
    check_plots(runs)
    check_table(runs)
    print(dict(SEEN))
    assert len(+SEEN) == 8, "this seed lacks a difficulty"


main()
