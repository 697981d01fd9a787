//! Tests `graph.record` on simulated overlays whose properties are known.

use crate::support::{Outcome, Workspace};

/// Simulates four instances whose `view.links` return an expression, in which `hub` is node 2. Returns the output of the first,
/// and its samples.
fn record(links: &str, words: &[&str]) -> (String, Vec<String>) {
    let workspace = Workspace::with(&format!(
        r#"require "splay.base"
        local hub = {{ ip = "10.0.0.2", port = job.me.port }}
        view = {{ links = function() return {links} end }}
        events.run(function()
          events.sleep(5)
          if job.position == 1 then print(require("splay.graph").record()) end
          events.sleep(5)
        end)"#
    ));
    workspace.write("late.trace", "1\n0\n0\n0\n");
    workspace.write("crash.faults", "at 1s crash {3}\n");
    let outcome = Outcome::of(workspace.splay(&[&["sim", "app.lua"], words].concat())).ended(0);
    let samples =
        std::fs::read_to_string(workspace.folder_of_results().join("samples.csv")).unwrap_or_default();
    let sample = |row: &str| row.split(',').skip(2).take(2).collect::<Vec<_>>().join(" ");
    let wanted =
        |sample: &String| ["indegree", "path", "outside"].iter().any(|name| sample.starts_with(name));
    (outcome.lines()[0].to_owned(), samples.lines().map(sample).filter(wanted).collect())
}

#[test]
fn every_form_of_links_gives_the_same_star() {
    let star = ["indegree 0.0", "indegree 3.0", "indegree 0.0", "indegree 0.0", "path 1.5", "outside 0.0"];
    for links in [
        "{ hub }",
        "{ { to = hub, kind = 'hub' }, { to = nil, kind = 'predecessor' } }",
        "{ { to = { [3] = hub, [9] = hub, [10] = job.me }, kind = 'finger' } }",
        "{ false, nil, hub.ip .. ':' .. hub.port, { ip = '10.9.9.9', port = 1 } }",
        "{ leader = { ip = hub.ip, port = hub.port, ping = print } }",
        "job.position ~= 2 and { require('splay.messages').node(hub) } or nil",
        "{ 2 }",
    ] {
        for words in [["-n", "4"], ["--churn", "late.trace"]] {
            assert_eq!(
                record(links, &words),
                ("true".to_owned(), star.map(str::to_owned).to_vec()),
                "{links}"
            );
        }
    }
}

#[test]
fn positions_are_those_of_the_job_after_a_crash() {
    let (_, samples) = record("{ 3, 4 }", &["-n", "4", "--faults", "crash.faults"]);
    assert_eq!(samples[..3], ["indegree 0.0", "indegree 0.0", "indegree 2.0"]);
}

#[test]
fn a_wrong_link_names_its_instance() {
    let (printed, samples) = record("{ job.position == 3 and { node = hub } }", &["-n", "4"]);
    assert_eq!(printed, "nil\tinstance 3: a link is a node, or a table with nodes in `to`");
    assert!(samples.is_empty());
}
