"""Computes the plots and the table of the experiment in register/ from its raw tables, in their folder."""

from pathlib import Path

import numpy as np
import pandas as pd
from numpy.testing import assert_allclose

runs = pd.read_csv("runs.csv", dtype={"id": str}).rename(columns={"id": "run"})[["run", "protocol"]]
samples, traffic = (pd.read_csv(f"{name}.csv.gz", dtype={"run": str}).merge(runs) for name in ("samples", "traffic"))
bars, rates, answers = (pd.read_csv(f"plot-{number}.tidy.csv") for number in (1, 2, 3))
table = pd.read_csv("table-1.csv").set_index("protocol")
assert set(samples.group) == {"clients"} and len(bars) == 12 and len(rates) == 6 * 25 and len(answers) == 3 * 25
samples = samples[samples.seconds >= 5]


def of_runs(protocol, measure):
    return samples[(samples.protocol == protocol) & (samples.measure == measure)].groupby("run")


def latencies(protocol, measure):
    """A request that failed is infinitely slow."""
    failed = samples[samples.measure == measure.replace("latency", "failed")].assign(value=np.inf)
    requests = pd.concat([samples[samples.measure == measure], failed])
    return requests[requests.protocol == protocol].groupby("run").value


def throughputs(protocol, measure):
    """A row for each second, and a column for each run."""
    times = of_runs(protocol, measure.replace("throughput", "latency")).seconds
    counts = {run: {at: (own // 1 == at).sum() for at in range(5, 30)} for run, own in times}
    return pd.DataFrame(counts)


def live_clients(run):
    lines = Path(f"runs/{run}/churn.trace").read_text().splitlines()[100:]
    times = [[*map(float, line.split()), 30] for line in lines]
    return sum(max(0, end - max(start, 5)) for own in times for start, end in zip(own[::2], own[1::2])) / 25


for bar in bars.itertuples():
    measure, statistic = bar.line.rsplit(".", 1)
    compute = np.median if statistic == "median" else lambda values: np.percentile(values, 95, method="inverted_cdf")
    values = 1000 * latencies(bar.protocol, measure).apply(compute)
    if np.isinf(values).any():
        assert bar.value == np.inf
        continue
    # Student's quantile for three runs.
    assert_allclose([bar.value, bar.margin], [values.mean(), 4.30265273 * values.sem()], atol=1e-6)

for line, points in rates.groupby("line"):
    assert_allclose(points.value, throughputs(*line.split(", ")).mean(axis=1))

sent = traffic[(traffic.group == "replicas") & (traffic.kind == "answer")].groupby(["protocol", "seconds"]).messages
assert_allclose(answers["replicas/messages:answer"], sent.mean()[list(zip(answers.line, answers.seconds + 1))])

for protocol, row in table.iterrows():
    assert_allclose(row["writes.throughput"], throughputs(protocol, "writes.throughput").mean().mean())
    assert_allclose(row["writes.failed.count"], of_runs(protocol, "writes.failed").size().sum() / 3)
    counted = traffic[(traffic.protocol == protocol) & (traffic.kind == "(all)") & (traffic.seconds > 5)]
    sums = counted.groupby(["group", "run"]).bytes.sum()
    assert_allclose(row["replicas/bytes"], sums["replicas"].mean() / (100 - 20 * 5 / 25))
    assert_allclose(row["clients/bytes"], np.mean([sent / live_clients(run) for run, sent in sums["clients"].items()]))
