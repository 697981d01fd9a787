//! Tests plots with several metrics or factors, against hand computations.

use crate::experiment::numbers::Study;
use crate::support::experiment::experiment;
use crate::support::{Outcome, Workspace};

/// The samples after 1 s are 1 to 100, times `a`, plus `b`.
const RAMP: &str = r#"
require "splay.base"
local measure, p = require "splay.measure", {}
for _, word in ipairs(arg) do p[word:sub(1, 1)] = tonumber(word:sub(3)) end
events.run(function()
  for _ = 1, 50 do measure("delay", 9999) end
  events.sleep(2)
  for rank = 1, 100 do measure("delay", rank * p.a + p.b) end
end)"#;

fn run(workspace: &Workspace, plot: &str) -> Outcome {
    let keys =
        "app = 'app.lua'\nseeds = '1'\nwarm_up = '1s'\ninstances = [1]\n[arguments]\na = [2, 10]\nb = [0, 1]";
    workspace.write("e.toml", &format!("{keys}\n[[plot]]\n{plot}"));
    Outcome::of(workspace.splay(&["experiment", "run", "e.toml", "-j", "1"]))
}

#[test]
fn each_metric_and_combination_has_a_line() {
    let workspace = Workspace::with(RAMP);
    run(&workspace, "x = 'instances'\ny = ['delay.median', 'delay.p95']\nby = ['a', 'b']").ended(0);
    let mut expected = "line,instances,value,margin\n".to_owned();
    for (a, b) in [(2.0, 0.0), (2.0, 1.0), (10.0, 0.0), (10.0, 1.0)] {
        for (name, rank) in [("median", 50.5), ("p95", 95.0)] {
            expected += &format!("\"{a}, {b}, delay.{name}\",1,{},\n", rank * a + b);
        }
    }
    assert_eq!(workspace.read("runs/experiments/e/plot-1.csv"), expected);
    Outcome::of(workspace.splay(&["experiment", "pack", "e.toml", "-o", "e.tar.gz"])).ended(0);
    Outcome::of(workspace.splay(&["experiment", "verify", "e.tar.gz"])).ended(0);
}

#[test]
fn a_logarithmic_range_from_0_keeps_its_end() {
    let workspace = Workspace::with(RAMP);
    run(&workspace, "x = 'b'\ny = 'delay.p1'\nby = 'a'\nlog = 'y'\ny_range = [0, 200]").ended(0);
    assert!(workspace.read("runs/experiments/e/plot-1.svg").contains(">100<"));
}

#[test]
fn mistakes_are_named() {
    let workspace = Workspace::with(RAMP);
    for (keys, expected) in [
        ("y = []", "`y` must be a name, or a list"),
        ("y = ['delay', 'delay.p999']", "no run measures `delay.p999`"),
        ("y = ['delay', 'delay.p5']\nreference = 'x'", "can have only one name in `y`"),
        ("y = 'delay'\n[latency]\nv1.2 = '1ms'", "needs quotes"),
        ("y = 'delay'\n[groups]\na = 1", "a group"),
    ] {
        let err = run(&workspace, &format!("x = 'a'\nby = 'b'\n{keys}")).ended(4).err;
        assert!(err.contains(expected), "{keys}: {err}");
    }
}

#[test]
fn names_get_bars_as_high_as_their_values() {
    let workspace = Workspace::with("require 'splay.measure'('letters', #arg[1])");
    workspace.write(
        "e.toml",
        "app = 'app.lua'\narguments = { w = ['a', 'abcd'] }\n[[plot]]\nx = 'w'\ny = 'letters'",
    );
    Outcome::of(workspace.splay(&["experiment", "run", "e.toml"])).ended(0);
    let picture = workspace.read("runs/experiments/e/plot-1.svg");
    let height = |polygon: &str| {
        let numbers: Vec<f64> = polygon.split(['"', ' ', ',']).filter_map(|word| word.parse().ok()).collect();
        numbers[1] - numbers[3]
    };
    let heights: Vec<f64> = picture.split("<polygon").skip(1).map(height).collect();
    assert!(heights.len() == 2 && (heights[1] / heights[0] - 2.0).abs() < 0.01, "{heights:?}");
}

/// Node 1 sends 30 datagrams of 1,000 bytes in its first second, which makes 15 kB for each of the two nodes.
const SENDER: &str = "if job.position == 1 then
      local udp = require('splay.socket').udp()
      for _ = 1, 30 do udp:sendto(('x'):rep(1000), job.nodes[2].ip, job.nodes[2].port) end
    end
    measure('stored', 600 * p.n)
    events.sleep(2)";

#[test]
fn bytes_have_prefixes_in_plots_and_documents() {
    let keys = "instances = 2\narguments.n = [500000, 1000000]\n\
                plot = [{ x = 'n', y = 'stored', x_unit = 'bytes', y_unit = 'B' }, { x = 'n', y = 'bytes' }, \
                { x = 'time', y = 'bytes', by = 'n' }, { x = 'n', y = ['bytes', 'messages'] }, \
                { x = 'n', y = 'bytes', y_times = 8 }]\n\
                table = [{ columns = ['stored', 'bytes', 'messages'], labels.stored.unit = 'B' }]";
    let study = Study::run(SENDER, keys, &["--format=markdown"]).ended(0);
    for (plot, label) in [
        (1, "500 kB"),
        (1, "600 MB"),
        (1, "stored"),
        (2, "15 kB"),
        (3, "30 kB/s"),
        (4, "15000"),
        (5, "120000"),
    ] {
        assert!(study.file(&format!("plot-{plot}.svg")).contains(&format!(">{label}<")), "{plot}: {label}");
    }
    assert_eq!([study.column(1, "n"), study.column(1, "stored")], ["500000 1000000", "300000000 600000000"]);
    let table = &study.outcome.out;
    assert!(
        table.contains("| stored (MB) | bytes (kB) | messages |") && table.contains("| 600 | 15 | 15 |"),
        "{table}"
    );
    assert!(study.file("table-1.csv").contains(",600000000,,1,15000,,1,"), "{}", study.file("table-1.csv"));
    experiment(&study.workspace, &["pack", "e.toml"]).ended(0);
    experiment(&study.workspace, &["verify", "e.tar.gz"]).ended(0);
}

#[test]
fn a_unit_that_contradicts_the_engine_is_reported() {
    let keys = "instances = 2\narguments.n = [1, 2]\nplot = [{ x = 'n', y = 'bytes', y_unit = 'MB' }]";
    Study::run(SENDER, keys, &[]).ended(0).said("labels the axis as MB, but its values are in B;");
}
