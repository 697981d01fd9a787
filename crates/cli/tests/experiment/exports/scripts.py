"""Runs the scripts for matplotlib in a folder, and compares what they draw with their CSV: python3 scripts.py FOLDER"""

import runpy
import sys
from pathlib import Path

import numpy as np
import pandas as pd

scripts = sorted(Path(sys.argv.pop()).glob("plot-*.py"))
for script in scripts:
    names = runpy.run_path(str(script))
    figure = names["figure"]
    assert script.with_suffix(".matplotlib.pdf").stat().st_size > 0
    table = pd.read_csv(script.with_suffix(".tidy.csv"))
    table = table if "panel" in table else table.assign(panel="")[["panel", *table.columns]]
    panels = [axes for axes in figure.axes if axes.get_label() != "<colorbar>"]
    for axes, (_, rows) in zip(panels, table.groupby("panel", sort=False), strict=True):
        if names["SHADES"]:
            np.testing.assert_allclose(axes.images[0].get_array().ravel(), rows.iloc[:, 3], err_msg=str(script))
            continue
        if names["PERCENTILES"]:
            # Each box has two whiskers, two caps and a median, in this order.
            drawn = np.reshape([line.get_ydata() for line in axes.lines], (-1, 10))[:, [1, 0, 8, 2, 3]]
            expected = rows[["p5", "p25", rows.columns[3], "p75", "p95"]]
            np.testing.assert_allclose(drawn, expected, err_msg=str(script))
            continue
        # Steps begin with a point of their own, at 0.
        drawn = [line.get_xydata()[int(line.get_drawstyle() != "default") :] for line in axes.lines]
        drawn += [[(bar.get_center()[0], bar.get_height())] for bar in axes.patches]
        drawn = [point for point in np.concatenate(drawn) if not np.isnan(point[0])]  # gaps
        x, y = rows.iloc[:, 2], rows.iloc[:, 3]
        x = x if pd.api.types.is_numeric_dtype(x) else pd.factorize(x)[0]
        np.testing.assert_allclose(sorted(map(tuple, drawn)), sorted(zip(x, y)), err_msg=str(script))
        segments = [segment for bars in axes.collections for segment in bars.get_segments() if len(segment) == 2]
        if names["STOPS_AT_ZERO"]:
            rows = rows.assign(margin=(y + rows.margin - (y - rows.margin).clip(lower=0)) / 2)
        margins = rows.filter(["margin", "x_margin"]).to_numpy().ravel()
        halves = [np.abs(end - begin).sum() / 2 for begin, end in segments]
        np.testing.assert_allclose(sorted(halves), sorted(margins[~np.isnan(margins)]), atol=1e-9, err_msg=str(script))
    print(script.name, *(text.get_text() for legend in figure.legends for text in legend.texts), sep="; ")
