"""Runs a random experiment in this folder, and compares each number of its plots and tables with definitions.py.

python3 oracle.py SPLAY SEED
"""

import io
import itertools
import json
import random
import re
import shutil
import subprocess
import sys
from collections import Counter
from decimal import Decimal
from functools import cache
from pathlib import Path
from typing import Any

import definitions
import numpy as np
import pandas as pd
from definitions import Point, Run

SPLAY, RANDOM = sys.argv[1], random.Random(int(sys.argv[2]))
FOLDER = Path("runs/experiments/random")

# The x of each level, in the order of the axis.
AXES: dict[str, dict[str, Any]] = {
    "load": {str(load): load for load in sorted(RANDOM.sample(range(1, 30), 3))},
    "kind": {name: name for name in RANDOM.sample(["push", "pull", "α ≤ 3", "a,b", "$x_1$"], 2)},
    "pause": {"500ms": 500, "2s": 2000},
}
# Three nodes take turns, so Oslo has two.
SITES = {"Oslo": "Oslo", "Rome": "Rome"}
LEVELS = AXES | {"site": SITES}
# Keys in the order of the axis. In the CSV, a formula has a quote before it.
KEYS: dict[str, dict[str, Any]] = {
    "delay": {"=2+2": "'=2+2", "m1": "m1", "m2": "m2", "m10": "m10"},
    "tenths": {"2.5": 2.5, "5": 5, "7.5": 7.5},
}
WARM_UP, SCALE = RANDOM.choice([0.3, 1, 1.7]), RANDOM.choice([1e-5, 1, 1e4])
STATISTICS = ["delay", "delay.count", "delay.rate", "delay.median", "delay.p99"]
METRICS = [*STATISTICS, "rare", "rare.count", "messages", "duration"]

# How often each difficulty occurred.
SEEN: Counter[str] = Counter()


def random_plots() -> list[dict[str, Any]]:
    plots: list[dict[str, Any]] = [{"x": x, "y": y} for x, y in zip(itertools.cycle(AXES), METRICS)]
    plots += [{"x": "delay.rate", "y": "delay.p99", "along": factor} for factor in AXES]
    plots += [{"x": "key", "y": y} for y in [*STATISTICS, "tenths"]]
    plots += [{"x": "time", "y": y, "every": RANDOM.choice([0.1, 0.7, 2])} for y in STATISTICS]
    plots += [{"x": "time", "y": y, "every": every} for y in ["messages", "live"] for every in [1, 2]]
    plots += [{"cdf": "delay"}, {"cdf": "tenths"}, {"histogram": "tenths", "bin": 0.1}, {"histogram": "rare", "bin": 5}]
    plots += [{"ccdf": "delay"}, {"ccdf": "tenths"}, {"ccdf": "rare"}]
    plots += [{"x": "site", "y": y} for y in ["messages", "delay.rate", "delay.p99", "rare.count"]]
    for plot in plots:
        # Counters over time have no sites, and a site without any `rare` sample would be left out.
        has_sites = not (plot.get("x") == "time" and plot["y"] not in STATISTICS) and "rare" not in plot.values()
        factors = LEVELS if has_sites and RANDOM.random() < 0.5 else AXES
        free = [factor for factor in factors if factor not in (plot.get("x"), plot.get("along"))]
        RANDOM.shuffle(free)
        for key in RANDOM.sample(["by", "panels"], RANDOM.randint(1, 2)):
            plot[key] = free.pop()
        plot["only"] = {factor: RANDOM.choice(list(LEVELS[factor])) for factor in free}
        plot["y_times"] = RANDOM.choice([1, 100])
        if "along" in plot or "y" not in plot or plot["x"] in ("load", "time"):
            plot["x_times"] = RANDOM.choice([0.5, 1000])
    return plots


def toml(value: Any) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{toml(key)} = {toml(item)}" for key, item in value.items()) + " }"
    if isinstance(value, list):
        return "[" + ", ".join(map(toml, value)) + "]"
    return json.dumps(value, ensure_ascii=False)


def write_sections(sections: list[tuple[str, dict[str, Any]]]) -> None:
    lines = []
    for header, keys in sections:
        lines += [header, *(f"{key} = {toml(value)}" for key, value in keys.items())]
    Path("random.toml").write_text("\n".join(lines) + "\n", encoding="utf-8")


def random_sessions(instances: range, until: float, late_one_in: int, shortest: float, mean: float) -> pd.DataFrame:
    rows = []
    for instance in instances:
        start = RANDOM.choice([*[0] * (late_one_in - 1), RANDOM.uniform(0, 10)])
        while start < until:
            end = start + shortest + RANDOM.expovariate(1 / mean)
            rows.append({"instance": instance, "start": round(start, 3), "end": round(end, 3)})
            start = end + RANDOM.uniform(0.1, 3)
    return pd.DataFrame(rows)


def write_trace(name: str, sessions: pd.DataFrame) -> None:
    lines = [" ".join(map(str, own[["start", "end"]].to_numpy().ravel())) for _, own in sessions.groupby("instance")]
    Path(f"{name}.trace").write_text("\n".join(lines) + "\n", encoding="utf-8")


def write_experiment(sections: list[tuple[str, dict[str, Any]]]) -> None:
    levels = {factor: sorted(AXES[factor], reverse=True) for factor in ["load", "pause"]}
    arguments = levels | {"kind": list(AXES["kind"]), "scale": SCALE}
    top = {"app": "samples.lua", "seeds": "1-5", "instances": 3, "warm_up": f"{WARM_UP}s", "arguments": arguments}
    top = {**top, "topology": "sites.csv", "groups": {"nodes": "3@Oslo+Rome"}}
    Path("sites.csv").write_text("rtt (ms),Oslo,Rome\nOslo,2,40\nRome,40,2\n", encoding="utf-8")
    write_sections([("", top), *sections])


def splay(*words: str) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([SPLAY, "experiment", *words, "random.toml"], capture_output=True, text=True, check=False)
    assert done.returncode in (0, 1) and "report in" in done.stderr, done.stderr
    return done


@cache
def all_runs(warm_up: float, by_site: bool = False) -> list[Run]:
    if by_site:
        return [part for run in all_runs(warm_up) for part in run.sites()]
    return definitions.read_runs(FOLDER, warm_up)


def having(runs: list[Run], levels: dict[str, str]) -> list[Run]:
    return [run for run in runs if levels.items() <= run.levels.items()]


def measured(plot: dict[str, Any]) -> str:
    return next(plot[key] for key in ("y", "cdf", "ccdf", "histogram") if key in plot)


def expected_line(plot: dict[str, Any], runs: list[Run], runs_of_plot: list[Run]) -> list[Point]:
    if "along" in plot:
        return definitions.along(runs, plot["along"], [plot["x"], plot["y"]], list(AXES[plot["along"]]))
    if plot.get("x") in LEVELS:
        return definitions.over_factor(runs, plot["x"], plot["y"], LEVELS[plot["x"]])
    runs, runs_of_plot = ([run for run in some if run.succeeded()] for some in (runs, runs_of_plot))
    if not runs:
        return []
    if "ccdf" in plot:
        return definitions.tail(runs, plot["ccdf"])
    if "y" not in plot:
        return definitions.distribution(runs, plot.get("cdf") or plot["histogram"], plot.get("bin"))
    x, y = plot["x"], plot["y"]
    if x == "key":
        measure, _ = definitions.split(y)
        used = {key for run in runs_of_plot for key in run.samples[measure].key}
        return definitions.over_keys(runs, y, {key: x for key, x in KEYS[measure].items() if key in used})
    if x == "time" and y in STATISTICS:
        return definitions.measure_over_time(runs, y, plot["every"])
    return definitions.counter_over_time(runs, y, plot["every"])


def assert_same(cell: str, expected: Any, where: Any) -> None:
    if isinstance(expected, str):
        assert cell == expected, f"{where}: {cell}, expected {expected}"
    else:
        is_same = np.isclose(float(cell or "nan"), expected, rtol=1e-9, atol=1e-13, equal_nan=True)
        assert is_same, f"{where}: {cell}, expected {expected}"
    SEEN["values"] += 1


def read_csv(source: Any) -> Any:
    return pd.read_csv(source, dtype=str, keep_default_na=False)


def check_plot(number: int, plot: dict[str, Any]) -> list[Point]:
    """Returns the expected points in the units of the plot, with the levels of their panel and line."""
    table = read_csv(FOLDER / f"plot-{number}.tidy.csv")
    table = table if "panel" in table else table.assign(panel="")[["panel", *table.columns]]
    table = table.rename(columns={table.columns[2]: "x", table.columns[3]: "y"})
    by_site = "site" in [*plot.values(), *plot["only"]]
    SEEN["plots by site"] += by_site
    runs_of_plot = having(all_runs(plot.get("warm_up", WARM_UP), by_site), plot["only"])
    times = {"x": plot.get("x_times", 1), "y": plot["y_times"]}
    times |= {"x_margin": times["x"], "margin": times["y"]}
    factors, expected, checked = [plot.get("panels", ""), plot.get("by", "")], [], 0
    for panel, line in itertools.product(*(LEVELS.get(factor, [""]) for factor in factors)):
        levels = {factor: level for factor, level in zip(factors, [panel, line]) if factor}
        runs = having(runs_of_plot, levels)
        points = expected_line(plot, runs, runs_of_plot) if runs else []
        rows = table[(table.panel == panel) & (table.line == line)].to_dict("records")
        where = f"plot-{number}.csv, {plot}, panel {panel}, line {line}"
        checked += len(rows)
        failed = sum(not run.succeeded() for run in runs)
        if runs and not points:
            lacks = definitions.shortfall(len(runs), failed, 0)
            assert [(row["y"], row["lacks"]) for row in rows] == [("", lacks)], where
            continue
        assert len(rows) == len(points), f"{where}: {rows}, expected {points}"
        for row, point in zip(rows, points):
            # Points over time, over keys and in distributions remain, but say which runs they lack.
            said = {"lacks": definitions.shortfall(len(runs), failed, point["n"])} | point
            scaled = {column: value * times.get(column, 1) for column, value in said.items()}
            for column, value in scaled.items():
                assert_same(row.get(column, ""), value, f"{where}, {column} of {row}")
            if not point.get("lacks"):
                expected.append(scaled | levels)
            SEEN["means of fewer runs"] += point["n"] < len(runs)
    assert checked == len(table), f"plot-{number}.csv has other rows too"
    return expected


def check_references(plots: list[dict[str, Any]], expected: list[list[Point]]) -> None:
    """Some expected points of each plot become its reference, which the measured values then have to meet."""
    sections, verdicts = [], []
    for plot, points in zip(plots, expected):
        if plot.get("x") == "time":  # a row within the warm-up is not planned
            points = [point for point in points if point["x"] / plot["x_times"] >= plot.get("warm_up", WARM_UP)]
        if not points:
            continue
        number, rows = len(sections) + 1, pd.DataFrame(RANDOM.sample(points, min(len(points), 6)))
        x = {"time": "seconds"}.get(plot.get("x", ""), plot.get("x")) or measured(plot)
        rows = rows.filter(["x", "y", *LEVELS]).replace("'=2+2", "=2+2")
        rows.rename(columns={"x": x, "y": plot.get("y", "share")}).to_csv(f"{number}.csv", index=False)
        sections.append(("[[plot]]", plot | {"reference": f"{number}.csv", "tolerance": "0.0001%"}))
        values = len(rows) * (2 if "along" in plot else 1)
        verdicts.append(f"plot {number}: {values} of {values} values within 0.0001 % of the reference\n")
    write_experiment(sections)
    said = splay("show").stderr
    for verdict, (_, plot) in zip(verdicts, sections):
        assert verdict in said, f"{plot}: expected {verdict}{said}"


def expected_mean(levels: dict[str, str], metric: str, times: float = 1, warm_up: float = WARM_UP) -> Point:
    runs = having(all_runs(warm_up, "site" in levels), levels)
    return definitions.cell_of(runs, metric, times)


def check_csv_cells(row: dict[str, str], column: str, mean: Point) -> None:
    for ending, part in [("", "y"), (".margin", "margin"), (".n", "n"), (".lacks", "lacks")]:
        assert_same(row.get(column + ending, ""), mean[part], f"{column}{ending} of {row}")


def check_rounded_cell(cell: str, mean: Point, runs: int) -> None:
    """A cell has the right digits, as many as its margin justifies, and its n unless that is the row's."""
    where = f"{cell}, expected {mean}"
    if mean["lacks"] or mean["n"] == 0:
        assert cell == (mean["lacks"] or "-"), where
        return
    parts = re.fullmatch(r"(\S+)(?: ± (\S+))?(?: \(n = (\d+)\))?", cell)
    assert parts and int(parts[3] or runs) == mean["n"] and bool(parts[2]) == (mean["n"] > 1), where
    unit = abs(mean["y"]) / 1000
    if mean["margin"] > abs(mean["y"]) * 1e-12:
        unit = 10.0 ** (Decimal(f"{mean['margin']:.1e}").adjusted() - 1)
        assert abs(float(parts[2]) - mean["margin"]) <= unit * 0.500001, where
        assert Decimal(parts[1]) % Decimal(f"{unit:.0e}") == 0, where
    assert abs(float(parts[1]) - mean["y"]) <= unit * 0.500001, where
    SEEN["rounded cells"] += 1


def markdown_rows(text: str) -> list[dict[str, str]]:
    lines = [[re.sub(r"\\(.)", r"\1", cell) for cell in line[2:-2].split(" | ")] for line in text.splitlines()]
    return [dict(zip(lines[0], line)) for line in lines[2:]]


def check_summary(plots: list[dict[str, Any]]) -> None:
    rows = read_csv(io.StringIO(splay("show", "--format=tidy").stdout)).to_dict("records")
    assert len(rows) == 12, rows
    statuses = read_csv(FOLDER / "runs.csv")
    for row in rows:
        levels = {factor: row[factor] for factor in AXES}
        own = statuses[(statuses[list(AXES)] == pd.Series(levels)).all(axis=1)].status
        assert (int(row["runs"]), int(row["failed"])) == ((own == "0").sum(), (own != "0").sum()), row
        SEEN["failed runs"] += int(row["failed"])
        SEEN["missing runs"] += 5 - len(own)
        for plot in (plot for plot in plots if plot.get("x") != "time"):
            metric, warm_up = measured(plot), plot.get("warm_up", WARM_UP)
            column = metric if warm_up == WARM_UP else f"{metric} after {warm_up} s"
            check_csv_cells(row, column, expected_mean(levels, metric, warm_up=warm_up))


def check_table(factors: list[str]) -> None:
    across, down, *fixed = factors
    only = {factor: RANDOM.choice(list(LEVELS[factor])) for factor in fixed}
    labels = {"delay.p99": {"label": "tail", "unit": "ms", "times": 1000}}
    # A site only has the total of its messages.
    warm_up = 0 if "site" in factors else WARM_UP
    table = {"columns": METRICS, "rows": down, "across": across, "only": only, "labels": labels, "warm_up": warm_up}
    write_experiment([("[[table]]", table)])
    rounded = markdown_rows(splay("show", "--format=markdown").stdout)
    exact = read_csv(FOLDER / "table-1.csv").to_dict("records")
    assert [row[down] for row in exact] == [row[down] for row in rounded] == list(LEVELS[down]), exact
    for row, rounded_row in zip(exact, rounded):
        for level, metric in itertools.product(LEVELS[across], METRICS):
            heading, times = ("tail (ms)", 1000) if metric in labels else (metric, 1)
            mean = expected_mean(only | {down: row[down], across: level}, metric, times, warm_up)
            column = f"{level}: {heading}" if level[0].isalpha() else f"{across} = {level}: {heading}"
            check_csv_cells(row, column, mean)
            # The heading of a very large or small column has a power of ten.
            shown = next(name for name in rounded_row if re.fullmatch(re.escape(column) + r"( \(10.+\))?", name))
            power = int(shown[len(column) + 4 : -1].translate(str.maketrans("⁻⁰¹²³⁴⁵⁶⁷⁸⁹", "-0123456789")) or 0)
            scaled = mean | {part: mean[part] / 10.0**power for part in ("y", "margin")}
            check_rounded_cell(rounded_row[shown], scaled, int(rounded_row["n"]))


def main() -> None:
    # From a table of Student's distribution.
    assert [round(definitions.student_quantile(freedom), 3) for freedom in (1, 4, 30)] == [12.706, 2.776, 2.042]
    shutil.copy(Path(__file__).with_name("samples.lua"), ".")
    plots = random_plots()
    for plot in RANDOM.sample(plots, 5):
        plot["warm_up"] = RANDOM.choice([0, 2])
    for plot in plots:
        if plot.get("y") == "messages" and "site" in [*plot.values(), *plot["only"]]:
            plot["warm_up"] = 0  # a site only has its total
    write_experiment([])
    splay("run", "--seeds=1-3")
    splay("run", "--only", f"load={RANDOM.choice(list(AXES['load']))}")
    write_experiment([("[[plot]]", plot) for plot in plots])
    check_summary(plots)
    check_references(plots, [check_plot(number, plot) for number, plot in enumerate(plots, start=1)])
    check_table(RANDOM.sample(list(AXES), 3))
    check_table([*RANDOM.sample(["site", "load"], 2), "kind", "pause"])
    print(dict(SEEN))
    assert len(+SEEN) == 6, "this seed lacks a difficulty"


if __name__ == "__main__":
    main()
