//! Tests plots and tables by site, tails, marked faults and labels, against hand computations.

use crate::support::experiment::{experiment, says};
use crate::support::{Outcome, Workspace};

/// Nodes 1 and 3 are in Oslo, 2 and 4 in Rome, and 5 is in Bern. Each node but the last records its position and sends as many
/// datagrams of 100 bytes, twice per second.
const PROGRAM: &str = r#"require "splay.base"
local measure, socket = require "splay.measure", require "splay.socket"
events.run(function()
  local udp = socket.udp()
  events.sleep(0.25)
  while job.position < 5 do
    measure("delay", job.position)
    measure("goodput", 1e8 * job.position)
    for _ = 1, job.position do udp:sendto(("x"):rep(100), job.nodes[5].ip, 9) end
    events.sleep(0.5)
  end
  events.sleep(10)
end)"#;

const HEAD: &str =
    "app = 'app.lua'\nfor = '4s'\ntopology = 'net.csv'\ngroups = { a = '4@Oslo+Rome', b = '1@Bern' }";

fn run(workspace: &Workspace, keys: &str) -> Outcome {
    workspace.write("net.csv", "rtt (ms),Oslo,Rome,Bern\nOslo,1,40,30\nRome,40,1,20\nBern,30,20,1\n");
    workspace.write("e.toml", &format!("{HEAD}\n{keys}\n"));
    experiment(workspace, &["run", "e.toml", "-j", "1"])
}

fn result(workspace: &Workspace, name: &str) -> String {
    workspace.read(&format!("runs/experiments/e/{name}"))
}

#[test]
fn measures_and_counters_are_broken_down_by_site() {
    let workspace = Workspace::with(PROGRAM);
    let outcome = run(
        &workspace,
        "faults = 'at 2s crash {4}'
         [[plot]]\nx = 'site'\ny = 'delay.p100'
         [[plot]]\nccdf = 'delay'\nby = 'site'
         [[plot]]\nx = 'time'\ny = 'delay'\nevery = '2s'\nonly = { site = 'Rome' }
         [[table]]\nrows = 'site'\ncolumns = ['delay.count', 'live', 'a/bytes']",
    );
    says(&outcome.ended(0), "no run has `delay.p100` at Bern, so the plot omits that site");
    assert_eq!(result(&workspace, "plot-1.csv"), "line,site,delay.p100,margin\n,Oslo,3,\n,Rome,4,\n");
    let tail =
        format!("line,delay,share,margin\nOslo,1,0.5,\nOslo,3,0,\nRome,2,{},\nRome,4,0,\n", 4.0 / 12.0);
    assert_eq!(result(&workspace, "plot-2.csv"), tail);
    assert_eq!(result(&workspace, "plot-3.csv"), "line,seconds,delay,margin\n,0,3,\n,2,2,\n");
    let rome = format!("Rome,12,,1,,1.5,,1,,{},,1,", (8.0 * 200.0 + 4.0 * 400.0) / 1.5);
    let table = result(&workspace, "table-1.csv");
    assert_eq!(
        Vec::from_iter(table.lines().skip(1)),
        ["Bern,0,,1,,1,,1,,,,0,1 of 1 has no value", "Oslo,16,,1,,2,,1,,1600,,1,", &rome]
    );
    experiment(&workspace, &["pack", "e.toml"]).ended(0);
    experiment(&workspace, &["verify", "e.tar.gz"]).ended(0);
}

#[test]
fn each_site_has_its_own_messages_and_bytes_on_the_wire() {
    let workspace = Workspace::with(PROGRAM);
    run(&workspace, "[[plot]]\nx = 'site'\ny = ['messages', 'wire_bytes']\n[[plot]]\nx = 'time'\ny = 'a/wire_bytes'\nevery = '2s'").ended(0);
    let rows = "messages,Bern,0,\nmessages,Oslo,16,\nmessages,Rome,24,\nwire_bytes,Bern,0,\nwire_bytes,Oslo,2048,\nwire_bytes,Rome,3072,\n";
    assert_eq!(result(&workspace, "plot-1.csv"), format!("line,site,value,margin\n{rows}"));
    assert_eq!(result(&workspace, "plot-2.csv"), "line,seconds,a/wire_bytes,margin\n,0,2560,\n,2,2560,\n");
}

#[test]
fn a_factor_called_site_keeps_its_name() {
    let workspace = Workspace::with(PROGRAM);
    run(&workspace, "arguments = { site = ['x', 'y'] }\n[[plot]]\nx = 'site'\ny = 'delay'\nby = 'node.site'")
        .ended(0);
    let rows = "line,site,delay,margin\nOslo,x,2,\nOslo,y,2,\nRome,x,3,\nRome,y,3,\n";
    assert_eq!(result(&workspace, "plot-1.csv"), rows);
}

#[test]
fn what_has_no_value_by_site_is_refused() {
    let workspace = Workspace::with(PROGRAM);
    for (keys, expected) in [
        ("x = 'site'\ny = 'drops'", "`drops` isn't counted by site"),
        ("x = 'time'\ny = 'bytes'\nby = 'site'", "`bytes` over time isn't counted by site"),
        (
            "cdf = 'delay'\nonly = { site = 'Roma' }",
            "no run has the site `Roma` (their sites: Bern, Oslo, Rome)",
        ),
        ("cdf = 'delay'\nby = 'site'\nover = 'receivers'\nmessages = 1", "which site a publisher is in"),
    ] {
        says(&run(&workspace, &format!("[[plot]]\n{keys}")).ended(4), expected);
    }
    workspace
        .write("e.toml", "app = 'app.lua'\nfor = '1s'\ninstances = 5\n[[plot]]\nx = 'site'\ny = 'delay'");
    says(&experiment(&workspace, &["run", "e.toml"]).ended(4), "no run has sites: set `topology`");
}

#[test]
fn pictures_mark_faults_and_show_labels() {
    let workspace = Workspace::with(PROGRAM);
    let outcome = run(
        &workspace,
        "seeds = '1-2'
         faults = { calm = 'at 0s loss 1%', storm = \"at 1s crash 1 of a for 1s\\nat 3s restart {5}\" }
         [[plot]]\nx = 'time'\ny = ['delay', 'delay.p99']\nby = 'faults'
         labels = { storm = 'Storm', 'delay.p99' = 'tail', 'calm, delay' = 'baseline', restart = '', strom = 'x' }
         [[table]]\ncolumns = 'goodput.p100'",
    )
    .ended(0);
    says(&outcome, "`labels`: the plot has no `strom`; did you mean `storm`?");
    let picture = result(&workspace, "plot-1.svg");
    for (text, count) in
        [("crash (Storm)", 1), ("restart", 0), ("loss", 0), ("baseline", 1), ("Storm, tail", 1)]
    {
        assert_eq!(picture.matches(&format!(">{text}")).count(), count, "{text}");
    }
    assert!(result(&workspace, "plot-1.csv").contains("\"storm, delay.p99\""), "the data keep their names");
    assert!(outcome.out.contains("goodput.p100 (10⁶)") && outcome.out.contains(" 400 ± 0"), "{outcome:#?}");
    assert!(result(&workspace, "table-1.csv").contains(",400000000,"));
    assert!(result(&workspace, "report.html").contains("<a href=\"plot-1.pdf\">"));
}
