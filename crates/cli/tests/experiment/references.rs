//! Tests that `splay experiment` compares each row of a reference or reports it, and never passes without a comparison.

use crate::experiment::numbers::{LOAD, Study};

/// Runs a plot with the reference `paper.csv`, and a tolerance of 10 %.
fn compare(body: &str, factors: &str, plot: &str, table: &str) -> Study {
    let keys = format!("{factors}\nplot = [{{ {plot}, reference = 'paper.csv', tolerance = '10%' }}]");
    Study::with_files(body, &keys, &[("paper.csv", table)], &[])
}

fn formula(factors: &str, plot: &str, formula: &str) -> Study {
    let keys = format!("{factors}\nplot = [{{ {plot}, reference = '{formula}', tolerance = '10%' }}]");
    Study::run("measure('hops', job.total)", &keys, &[])
}

#[test]
fn each_row_is_compared_or_named() {
    let sizes = |table| {
        let body = "if job.total < 8 then measure('hops', 2) end";
        compare(body, "instances = [2, 4, 8]", "x = 'instances', y = 'hops'", table)
    };
    sizes("instances,hops\n2,2\n3.98,9\n4,NA\n")
        .ended(0)
        .said("paper.csv:3: not compared: the experiment has no runs for instances `3.98`")
        .said("1 of 1 values within 10 % of the reference; 1 row not planned");
    sizes("instances,hops\n2,2\n8,2\n")
        .ended(1)
        .said("1 of 2 values within 10 % of the reference; 1 not measured");
    sizes("instances,hops\n3,2\n").ended(1).said("no value was compared");
}

#[test]
fn a_row_belongs_to_the_lines_of_its_levels() {
    let modes = |table| {
        let factors = "instances = 2\nloss = '5%'\narguments.mode = ['push', 'pull']";
        compare("measure('hops', #p.mode)", factors, "x = 'instances', y = 'hops', by = 'mode'", table)
    };
    modes("instances,Mode,hops\n2,push,4\n2,Pull,9\n").ended(1).said("1 of 2 values within");
    modes("instances,modus,hops\n2,push,9\n2,pull,9\n")
        .ended(1)
        .said("not used: `modus`")
        .said("0 of 4 values");
    modes("instances,loss,hops\n2,0.05,4\n2,1%,9\n")
        .ended(0)
        .said("the experiment has no runs for loss `1%`")
        .said("2 of 2 values");
}

#[test]
fn a_reference_has_the_colour_of_its_line() {
    let marks = |table, colour| {
        let (factors, plot) =
            ("instances = 2\narguments.mode = ['a', 'b']", "x = 'instances', y = 'hops', by = 'mode'");
        compare("measure('hops', 1)", factors, plot, table)
            .ended(0)
            .file("plot-1.svg")
            .matches(colour)
            .count()
    };
    let [first, second] = ["instances,mode,hops\n2,a,1\n", "instances,mode,hops\n2,b,1\n"];
    assert!(marks(first, "#0072B2") > marks(second, "#0072B2"));
    assert!(marks(first, "#D55E00") < marks(second, "#D55E00"));
}

#[test]
fn rows_have_the_units_of_the_axis_or_their_own() {
    let (factors, plot) = ("latency = ['500ms', '1s', '2s']", "x = 'latency', y = 'hops'");
    compare("measure('hops', 2)", factors, plot, "latency;hops\n0,5 s;2\n1000;2\n2s;2\n")
        .ended(0)
        .said("3 of 3");
    let keys = "arguments.n = [0.07, 1.1]\nplot = [{ x = 'n', y = 'hops', x_times = 100, y_times = 100, reference = 'x' }]";
    let study = Study::run("measure('hops', p.n)", keys, &[]).ended(0);
    assert!(study.column(1, "n").starts_with("7 110 7 ") && study.column(1, "hops").starts_with("7 110 7 "));
    assert!(!study.outcome.out.contains("0000"), "{:#?}", study.outcome);
}

#[test]
fn a_file_can_have_any_ending() {
    let keys =
        "instances = 2\nplot = [{ x = 'instances', y = 'hops', reference = 'paper.tsv', tolerance = 0 }]";
    Study::with_files("measure('hops', 2)", keys, &[("paper.tsv", "instances\thops\n2\t2\n")], &[]).ended(0);
    Study::run("", keys, &[]).ended(4).said("paper.tsv: No such file");
}

#[test]
fn a_distribution_is_compared_with_all_samples() {
    let body = "for i = 1, 10000 do measure('delay', i <= 9980 and i / 10000 or i - 9880) end";
    let keys = "plot = [{ cdf = 'delay', reference = 'exact.csv', tolerance = 0 }]";
    let exact = "delay,share\n0,0\n0.5,0.5\n110,0.999\n";
    Study::with_files(body, keys, &[("exact.csv", exact)], &[]).ended(0).said("3 of 3 values");
    let uniform = "plot = [{ cdf = 'delay', reference = 'min(x, 1)', tolerance = 0.00105 }]";
    let study = Study::run(body, uniform, &[]).ended(1).said("9991 of 10000 values");
    assert!(study.outcome.out.lines().count() < 20);
}

#[test]
fn a_row_is_compared_with_the_interval_that_contains_it() {
    let body = "for n = 0, 3 do measure('n', n + 1, n) events.sleep(1) end";
    compare(body, "", "x = 'time', y = 'n'", "seconds,n\n1,2\n2.5,3\n60,1\n")
        .ended(0)
        .said("2 of 2")
        .said("`60`");
    compare(body, "", "histogram = 'n'", "n,share\n0.5,0.25\n4.5,0\n").ended(0).said("2 of 2");
    compare(body, "", "x = 'key', y = 'n'", "key,n\n0,1\n7,8\n").ended(1).said("1 not measured");
}

#[test]
fn one_metric_against_another_is_compared_by_level_or_by_interpolation() {
    let load = |table| {
        let factors = "for = '10s'\nwarm_up = '2s'\narguments.n = [1, 4]";
        compare(LOAD, factors, "x = 'latency.rate', y = 'latency', along = 'n'", table)
    };
    load("latency.rate,latency\n5,2.5\n9,4\n").ended(0).said("1 of 1 values").said("1 row not planned");
    load("n,latency.rate,latency\n1,2,1\n4,80,4\n").ended(1).said("3 of 4 values");
}

#[test]
fn a_formula_is_compared_with_every_line() {
    let (factors, plot) =
        ("instances = [2, 4]\narguments.n = [1, 2]", "x = 'instances', y = 'hops', by = 'n'");
    formula(factors, plot, "0.5 * log2(x)").ended(1).said("0 of 4 values");
    formula(factors, plot, "math.exp(log(x)) + 0 * math.pi").ended(0).said("4 of 4 values");
    formula("latency = ['10ms', '80ms']", "x = 'latency', y = 'hops'", "x / 10")
        .ended(1)
        .said("1 of 2 values");
}

#[test]
fn a_doubtful_formula_is_an_error() {
    let (factors, plot) = ("arguments.mode = ['push', 'pull']", "x = 'mode', y = 'hops'");
    formula(factors, plot, "1").ended(0).said("2 of 2 values");
    for (text, message) in [
        ("2 * x", "the levels on its axis are names"),
        ("0,5 * 2", "write decimals with a point"),
        ("sqrt(0,5)", "write decimals with a point"),
        ("log2(N)", "`N` is neither `x` nor a function"),
    ] {
        formula(factors, plot, text).ended(4).said(message);
    }
}

#[test]
fn a_counter_is_compared_in_the_second_that_it_covers() {
    let body = "events.sleep(2.5) socket.udp():sendto('x', job.me.ip, 9) events.sleep(2)";
    let keys = "plot = [{ x = 'time', y = 'messages', reference = 'exact.csv', tolerance = 0 }]";
    let exact = "seconds,messages\n1.5,0\n2.5,1\n3.5,0\n";
    Study::with_files(body, keys, &[("exact.csv", exact)], &[]).ended(0).said("3 of 3 values");
}
