"""Draws the tidy CSV file of the same name with matplotlib: python3 SCRIPT [PICTURE.pdf]"""

import csv
import math
import sys
import textwrap
from pathlib import Path
from typing import Any

import matplotlib.pyplot as plt
from matplotlib import colors

# The plot
TITLE, NOTE = "", ""
X: dict[str, Any] = {}  # the column, and the properties of the axis
Y: dict[str, Any] = {}
MARGIN, X_MARGIN, LABEL = "margin", "x_margin", ""  # columns
LOWEST, HIGHEST = "lowest", "highest"  # the columns of a band
PERCENTILES: list[str] = []  # the columns of a box
SHADES: list[str] = []  # of a heat map
LABELS: dict[str, str] = {}  # of the points
STOPS_AT_ZERO = False  # for the intervals
CATEGORIES: dict[str, str] = {}
INCHES, GRID = (6.0, 4.0), (1, 1)
LEGEND_TITLE, BAR_WIDTH = "", 0.0
FIRST_STEP = 0.0
FAULTS: list[dict[str, Any]] = []
PANELS: list[tuple[str, list[tuple[dict[str, str], dict[str, Any]]]]] = []

# Drawing
script = Path(__file__)
with script.with_suffix(".tidy.csv").open(encoding="utf-8", newline="") as file:
    table = [row for row in csv.DictReader(file) if row[Y["column"]]]  # the others only say what is lacking


def column(rows: list[dict[str, str]], name: str) -> list[float]:
    return [float(row.get(name) or "nan") for row in rows]


def error_bars(rows: list[dict[str, str]], y: list[float]) -> list[list[float]]:
    above = column(rows, MARGIN)
    return [[min(pair) for pair in zip(above, y)] if STOPS_AT_ZERO else above, above]


def draw_boxes(axes: Any, rows: list[dict[str, str]], x: list[float], style: dict[str, Any]) -> Any:
    columns = dict(zip(["whislo", "q1", "q3", "whishi", "med"], [*PERCENTILES, Y["column"]]))
    top = max((value for name in columns.values() for value in column(table, name) if value < math.inf), default=1)
    boxes = [{part: min(float(row[name]), 1.04 * top) for part, name in columns.items()} for row in rows]
    line = {"color": style["color"], "linewidth": 0.8}
    fill: dict[str, Any] = {
        "facecolor": colors.to_rgba(style["color"], 0.3),
        "edgecolor": style["color"],
        "linewidth": 0.8,
    }
    look = {"boxprops": fill, "whiskerprops": line, "capprops": line, "medianprops": line | {"linewidth": 1.5}}
    if math.inf in column(table, PERCENTILES[-1]):
        axes.set_ylim(top=1.04 * top)
    if boxes:
        options = {"widths": 0.84 * style["width"], "patch_artist": True, "showfliers": False, "manage_ticks": False}
        axes.bxp(boxes, x, **options, **look)
    return plt.Rectangle((0, 0), 1, 1, **fill)


def draw_heat_map(axes: Any, lines: list[tuple[dict[str, str], dict[str, Any]]]) -> Any:
    lines = [(cells, style) for cells, style in lines if list(cells.values())[-1] == "measured"]
    is_log = Y["scale"] == "log"
    measured = [row for row in table if row[list(lines[0][0])[-1]] == "measured"] if lines else []
    shown = [value for value in column(measured, Y["column"]) if math.isfinite(value) and (value > 0 or not is_log)]
    low, high = Y["range"] or (min(shown, default=1), None)
    scale = (colors.LogNorm if is_log else colors.Normalize)(low, max(shown, default=1) if high is None else high)
    values: list[list[Any]] = [[math.nan] * len(CATEGORIES) for _ in lines]
    for number, (cells, style) in enumerate(lines):
        for at in (at for at, text in enumerate(style["texts"]) if text is None):
            for side in (-0.5, 0.5):
                axes.plot([at - 0.5, at + 0.5], [number - side, number + side], color="#969696", linewidth=0.6)
        for place, text in style.get("lacks", {}).items():
            lack = textwrap.fill(text, 14)
            axes.text(place, number, lack, ha="center", va="center", color="#323232", backgroundcolor="white")
        for row in (row for row in table if cells.items() <= row.items()):
            at, value = list(CATEGORIES).index(row[X["column"]]), float(row[Y["column"]])
            values[number][at] = scale.vmax if value == math.inf else value
            if value == math.inf:
                axes.add_patch(plt.Rectangle((at - 0.5, number - 0.5), 1, 1, facecolor="#963C00"))
            colour = "white" if scale(values[number][at]) > 0.55 else "#323232"
            axes.text(at, number, style["texts"][at], ha="center", va="center", color=colour)
    axes.set(xlabel=X["label"], ylabel=LEGEND_TITLE)
    axes.set_xticks(range(len(CATEGORIES)), CATEGORIES.values(), rotation=X["rotation"])
    axes.set_yticks(range(len(lines)), [style["label"] for _, style in lines])
    shades = colors.LinearSegmentedColormap.from_list("shades", SHADES)
    return axes.imshow(values, shades, scale, aspect="auto", origin="lower")


def draw(axes: Any, rows: list[dict[str, str]], style: dict[str, Any]) -> Any:
    for place in style.pop("lacks", {}):  # not all runs have a value here
        cross = (place + style.get("shift", 0), 0)
        axes.annotate("×", cross, xycoords=("data", "axes fraction"), ha="center", va="center", size=12)
        axes.update_datalim([cross], updatey=False)
    for gap in reversed(style.pop("gaps", [])):  # an empty row interrupts the line
        rows.insert(gap, {})
    if "intervals" in style:  # each value holds until the end of its interval
        width, end = style.pop("intervals")
        ends = [row and row | {X["column"]: str(min(float(row[X["column"]]) + width, end))} for row in rows]
        rows = [row for pair in zip(rows, ends) for row in pair]
    y = column(rows, Y["column"])
    if CATEGORIES:
        shift = style.pop("shift", 0)
        x = [shift + float(list(CATEGORIES).index(row[X["column"]]) if row else "nan") for row in rows]
    else:
        x = column(rows, X["column"])
    for at, highest in zip(x, column(rows, PERCENTILES[-1]) if PERCENTILES else y):
        if highest == math.inf:
            axes.annotate("∞", (at, 1), xycoords=("data", "axes fraction"), ha="center", color=style["color"], size=10)
            axes.update_datalim([(at, 0)], updatey=False)
    if PERCENTILES and "width" in style:
        return draw_boxes(axes, rows, x, style)
    x, y = ([value if math.isfinite(value) else math.nan for value in axis] for axis in (x, y))
    if "width" in style:
        return axes.bar(x, y, yerr=error_bars(rows, y), error_kw={"elinewidth": 0.6}, **style)
    if "edgecolor" in style:
        return axes.bar(x, y, BAR_WIDTH, fill=False, **style)
    if "drawstyle" in style:
        return axes.plot(x[:1] + x, [FIRST_STEP][: len(x)] + y, **style)[0]
    if "marker" not in style:
        if any(row.get(LOWEST) for row in rows):
            axes.fill_between(x, column(rows, LOWEST), column(rows, HIGHEST), color=style["color"], alpha=0.15)
        has_row = [False, *map(bool, rows), False]
        is_single = [not before and not after for before, after in zip(has_row, has_row[2:])]
        return axes.plot(x, y, marker="." if any(is_single) else "", markevery=is_single or None, **style)[0]
    # The labels of neighbouring lines are on opposite sides.
    offset, side = ((-3, 3), "right") if len(axes.lines) % 2 else ((3, -8), "left")
    text = {"textcoords": "offset points", "ha": side, "color": style["color"], "size": 6.3, "parse_math": False}
    for row, point in zip(rows, zip(x, y)):
        if row.get(LABEL) and not math.isnan(sum(point)):
            axes.annotate(LABELS.get(row[LABEL], row[LABEL]), point, offset, **text)
    margins = {"yerr": error_bars(rows, y), "xerr": column(rows, X_MARGIN)}
    return axes.errorbar(x, y, elinewidth=0.6, **margins, **style)[0]


def mark(axes: Any, faults: dict[str, Any]) -> None:
    for start, end in faults["spans"]:
        axes.axvline(start, faults["bottom"], color="#5A5A5A", linewidth=0.6, linestyle="dashed", gid="fault")
        if end > start:
            axes.axvspan(start, end, color="#F0F0F0", linewidth=0, zorder=0, gid="fault")
    for name, position, row in faults["names"]:
        place = {"xycoords": "axes fraction", "textcoords": "offset points", "ha": "center"}
        axes.annotate(name, (position, 1), (0, 2 + 8 * row), size=6.6, **place)
    rows = max((row + 1 for _, _, row in faults["names"]), default=0)
    axes.set_title(axes.get_title(), pad=6 + 8 * rows)


plt.rcParams.update({"font.size": 7.5, "pdf.fonttype": 42, "axes.formatter.useoffset": False})
figure = plt.figure(figsize=INCHES, layout="constrained")
handles, image = {}, None
for number, (heading, lines) in enumerate(PANELS, start=1):
    if SHADES:
        image = draw_heat_map(figure.add_subplot(*GRID, number, title=heading), lines)
        continue
    first = figure.axes[0] if figure.axes else None
    axes = figure.add_subplot(*GRID, number, title=heading, sharex=first, sharey=first)
    for cells, style in lines:
        rows = [row for row in table if cells.items() <= row.items()]
        handles[style["label"]] = draw(axes, rows, style)
    mark(axes, FAULTS[number - 1])
    axes.set(xscale=X["scale"], yscale=Y["scale"], xlabel=X["label"])
    axes.set_ylabel(Y["label"], wrap=True)
    if CATEGORIES:
        axes.set_xticks(range(len(CATEGORIES)), CATEGORIES.values(), rotation=X["rotation"])
    elif X["ticks"]:
        axes.set_xticks(list(X["ticks"]), X["ticks"].values())
        axes.set_xticks([], minor=True)
    if Y["ticks"]:
        axes.set_yticks(list(Y["ticks"]), Y["ticks"].values())
        axes.set_yticks([], minor=True)
    axes.grid(color="#E4E4E4")
    axes.set_axisbelow(True)
figure.suptitle(TITLE, wrap=True)
if image:
    figure.colorbar(image, ax=figure.axes, label=textwrap.fill("; ".join(filter(None, [Y["label"], NOTE])), 60))
else:
    figure.axes[0].set(xlim=X["range"], ylim=Y["range"])  # of all panels
    handles.pop("", None)
    figure.legend(
        handles.values(),
        handles.keys(),
        title=textwrap.fill("; ".join(filter(None, [LEGEND_TITLE, NOTE])), int(INCHES[0] * 18)),
        loc="outside lower center",
        ncols=int(INCHES[0] / 1.5),
        frameon=False,
    )
figure.savefig(sys.argv[1] if sys.argv[1:] else script.with_suffix(".matplotlib.pdf"), bbox_inches="tight")
