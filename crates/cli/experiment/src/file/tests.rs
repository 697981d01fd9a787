//! Tests of reading an experiment's file.

use super::plot::PlotKind;
use super::*;

fn parse(text: &str) -> Result<Experiment, String> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("a.lua"), "").unwrap();
    let path = folder.path().join("e.toml");
    Experiment::parse(&path, text, Variant::default())
        .map_err(|failure| failure.to_string().rsplit_once("e.toml:").unwrap().1.to_owned())
}

const WHOLE: &str = r#"app = "a.lua"
seeds = "1-3"
instances = [10, 20]
churn = { none = "", storm = "at 1s leave 10%" }
for = "40s"
quiet = true

[arguments]
protocol = ["push", "pull"]

[[plot]]
x = "instances"
y = "delivery"
by = "protocol"
only = { churn = "storm" }

[[plot]]
cdf = "latency"
by = "protocol"
only = { instances = 20, churn = "none" }
"#;

#[test]
fn lists_and_tables_are_factors() {
    let experiment = parse(WHOLE).unwrap();
    assert_eq!(experiment.seeds, [1, 2, 3]);
    let names: Vec<_> =
        experiment.factors.iter().map(|f| (f.name.as_str(), f.levels.len(), f.line)).collect();
    assert_eq!(
        names,
        [
            ("app", 1, 1),
            ("instances", 2, 3),
            ("churn", 2, 4),
            ("for", 1, 5),
            ("quiet", 1, 6),
            ("protocol", 2, 9)
        ]
    );
    assert_eq!(experiment.names(), ["instances", "churn", "for", "quiet", "protocol"]);
    let none = &experiment.factors[2].levels[0];
    assert_eq!((&none.name[..], &none.value[..], none.is_boolean), ("none", "", false));
    assert!(experiment.factors[4].levels[0].is_boolean);
    assert_eq!(experiment.plots[1].kind, PlotKind::Distribution { measure: "latency".into() });
}

#[test]
fn keys_can_change_together() {
    let text = "seeds = 7\nfor = \"40s\"\n[together.scenario]\ncalm = { app = \"a.lua\", arguments = { r = 8 } }\n\
                    storm = { app = \"a.lua\", for = \"80s\" }\n";
    let experiment = parse(text).unwrap();
    assert_eq!(experiment.names(), ["for", "scenario", "app", "r"]);
    assert_eq!((experiment.apps().len(), &experiment.seeds[..]), (1, &[7][..]));
    let incomplete = parse(&text.replace("app = \"a.lua\", for", "for")).unwrap_err();
    assert!(incomplete.starts_with("1: `app` is missing"), "{incomplete}");
}

#[test]
fn a_plot_can_name_a_key_that_changes_with_others() {
    let plot = |keys: &str| {
        let levels =
            "a = { instances = 2 }\nb = { instances = 8, for = \"1m\" }\nc = { instances = 8.0, loss = 0 }";
        parse(&format!(
            "app = \"a.lua\"\nfor = \"60s\"\n[together.size]\n{levels}\n[[plot]]\ny = \"hops\"\n{keys}"
        ))
    };
    let experiment = plot("x = \"size\"\nonly = { instances = 8.0, for = \"1m\" }").unwrap();
    assert_eq!(experiment.levels("instances").to_string(), "2, 8");
    assert_eq!(experiment.plots[0].only.values().collect::<Vec<_>>(), ["60s", "8"]);
    assert!(plot("x = \"instances\"\nonly = { loss = \"0%\" }").is_ok());
    for (keys, error) in [
        ("x = \"instances\"", "7: the levels of `size` (b, c) are mixed"),
        ("x = \"loss\"", "7: `loss` has no value in the level `a` of `size`"),
        ("x = \"size\"\nonly = { instances = 2, loss = 0 }", "7: `only` selects nothing"),
    ] {
        let failure = plot(keys).unwrap_err();
        assert!(failure.starts_with(error), "{failure}");
    }
}

#[test]
fn a_level_or_seed_counts_once() {
    let text = WHOLE.replace("\"1-3\"", "[3, \"1-2\", 3]").replace("[10, 20]", "[10, 20, 10, 20.0]");
    let experiment = parse(&text).unwrap();
    assert_eq!((&experiment.seeds[..], experiment.factors[1].levels.len()), (&[3, 1, 2][..], 2));
}

#[test]
fn mistakes_are_named_with_their_line() {
    for (from, to, error) in [
        (
            "only = { churn = \"storm\" }",
            "only = { churn = \"wind\" }",
            "11: `only` selects nothing: churn has no level wind (its levels: none, storm)",
        ),
        (
            "by = \"protocol\"",
            "by = \"protocoll\"",
            "11: `protocoll` is not a factor in this file; did you mean `protocol`?",
        ),
        (
            "only = { instances = 20, churn = \"none\" }",
            "only = { churn = \"none\" }",
            "17: the levels of `instances` (10, 20) are mixed: write `instances` in `by`, `panels` or `only`",
        ),
        (
            "protocol = [\"push\", \"pull\"]",
            "protocol = [true, \"true\"]",
            "9: `protocol`: two levels have the name `true`",
        ),
        ("seeds = \"1-3\"", "seeds = \"three\"", "2: `seeds`: not a list of seeds such as 3,7 or 1-20"),
        ("app = \"a.lua\"", "app = \"b.lua\"", "1: no such file: "),
        ("cdf = ", "curve = ", "18: unknown key `curve` in a plot; "),
        ("for = \"40s\"", "for = ", "5: "),
        (
            "for = \"40s\"",
            "together = { size = { small = { instances = 5 } } }",
            "5: `instances` changes with `size`, and line 3 gives it levels too",
        ),
        ("for = \"40s\"", "together = { size = { small = 5 } }", "5: `size`: each level is a table of keys"),
        (
            "for = ",
            "for\u{a0}= ",
            "5: invalid unquoted key, expected letters, numbers, `-`, `_`; the line has U+00A0",
        ),
        ("cdf = ", "over = \"nodes\"\ncdf = ", "18: over = \"nodes\" needs `messages`"),
        ("cdf = ", "over = \"peers\"\ncdf = ", "18: `over` must be one of \"samples\", \"nodes\""),
        ("cdf = ", "messages = 2\ncdf = ", "18: `messages` needs over = \"nodes\""),
        ("cdf = ", "over = \"nodes\"\nhistogram = ", "18: `over` and `messages` need `cdf`"),
        ("cdf = ", "over = 'nodes'\nmessages = 0\ncdf = ", "17: `messages` must be a whole number above 0"),
        ("cdf = ", "over = 'nodes'\nmessages = 'count'\ncdf = ", "17: `messages`: `count` is not a factor"),
        ("cdf = ", "over = 'nodes'\nmessages = 'protocol'\ncdf = ", "17: `messages` must be a whole number"),
        ("cdf = \"", "over = 'receivers'\nmessages = 1\ncdf = \"a/", "17: over = \"receivers\" can't tell"),
        ("for = \"40s\"", "repetitions = 5", "5: `repetitions`: it names a factor"),
        ("for = \"40s\"", "repetitions = 'chrun'", "5: `repetitions`: `chrun` is not a factor"),
        ("for = \"40s\"", "repetitions = ['churn']", "5: `repetitions` must be the name of one factor"),
        ("for = \"40s\"", "reach_within = '0s'", "5: `reach_within` must be a time above 0"),
        ("cdf = ", "style = 'box'\ncdf = ", "18: style = \"box\" needs a factor in `x`"),
        ("by = \"protocol\"", "style = 'heatmap'", "14: style = \"heatmap\" needs a factor in `by`"),
        ("by = ", "style = 'box'\nlog = 'x'\nby = ", "14: style = \"box\" spaces the levels of `x` evenly"),
        ("cdf = ", "bin = 2\ncdf = ", "18: `bin` needs `histogram`"),
        ("cdf = ", "log = \"z\"\ncdf = ", "18: `log` must be one of \"x\", \"y\", \"xy\", not \"z\""),
        ("cdf = ", "x_range = [3, 1]\ncdf = ", "18: `x_range` must be two numbers, the smaller one first"),
        ("cdf = ", "x_range = [1, \"a\", 3]\ncdf = ", "18: `x_range` must be two numbers"),
        ("cdf = ", "along = \"instances\"\ncdf = ", "17: `along` needs a metric in `x` and in `y`"),
        ("cdf = ", "warm_up = \"soon\"\ncdf = ", "18: `warm_up`: `soon` is not a duration"),
        ("for = \"40s\"", "warm_up = -1", "5: `warm_up`: `-1` is not a duration"),
        (
            "x = \"instances\"",
            "x = \"hops\"",
            "11: `hops` is not a factor in this file (a metric as `x` needs `along`)",
        ),
        ("cdf = ", "tolerance = 1\ncdf = ", "17: `tolerance` needs a `reference`"),
        (
            "cdf = ",
            "reference = \"a.csv\"\ntolerance = \"x\"\ncdf = ",
            "19: `tolerance` must be a percentage",
        ),
        ("cdf = ", "y_times = 0\ncdf = ", "18: `y_times` must be a number above 0, not `0`"),
    ] {
        let failure = parse(&WHOLE.replace(from, to)).unwrap_err();
        assert!(failure.starts_with(error), "{failure}");
    }
}
