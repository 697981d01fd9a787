//! Sites in programs, fault scripts, churn and hunts.

use splay_model::seed::SplitMix64;

use super::*;

const NAMES: [&str; 4] = ["Oslo", "New York", "eu-west", "Zürich"];

/// Writes net.csv, with other one-way latencies in each direction.
fn write_matrix(workspace: &Workspace, random: &mut SplitMix64) {
    let mut table = format!("one-way ms,{}\n", NAMES.join(","));
    for name in NAMES {
        let cells =
            NAMES.map(|other| if other == name { 1 + random.below(3) } else { 10 + random.below(90) });
        table += &format!("{name},{}\n", cells.map(|cell| cell.to_string()).join(","));
    }
    workspace.write("net.csv", &table);
}

/// Each node sends its time to the others, which compare the mean delay with `nodes.latency`.
const DELAYS: &str = r#"
require "splay.base"
local messages, nodes = require "splay.messages", require "splay.nodes"
local count, tolerance, sums = tonumber(arg[1]), tonumber(arg[2]), {}
function messages.on.time(from, sent)
  sums[from.position] = (sums[from.position] or 0) + misc.time() - sent
end
events.run(function()
  for _ = 1, count do
    events.sleep(0.01)
    for position, node in ipairs(job.nodes) do
      if position ~= job.position then messages.send(node, "time", misc.time()) end
    end
  end
  events.sleep(2)
  for position = 1, job.total do
    local measured, latency = (sums[position] or 0) / count, nodes.latency(position, job.me)
    assert(math.abs(measured - latency) <= 2e-6 + tolerance * latency, measured .. " ~= " .. latency)
  end
  print "agrees"
  events.exit()
end)"#;

#[test]
#[ignore = "full tier: slow"]
fn the_latency_is_the_delay_that_messages_have() {
    let workspace = Workspace::with(DELAYS);
    for seed in 1..=3 {
        write_matrix(&workspace, &mut SplitMix64::new(seed));
        for (network, arguments) in [
            (&["--topology", "net.csv"][..], "1 0"),
            (&["--topology", "net.csv", "--groups", "a=3@New York+Oslo"], "1 0"),
            (&["--topology", "regions", "--groups", "a=3@sa-east"], "1 0"),
            (&["--topology", "transit-stub"], "1 0"),
            (&["--topology", "star:n=2"], "1 0"),
            (&["--latency", "7ms"], "1 0"),
            (&["--latency", "uniform(5ms,80ms) per pair"], "1 0"),
            // The standard error of the mean is 1.4%.
            (&["--latency", "uniform(20ms,40ms)"], "200 0.06"),
        ] {
            let words: Vec<&str> =
                network.iter().copied().chain(["--"]).chain(arguments.split(' ')).collect();
            let outcome = splay_with(&workspace, &format!("sim app.lua -n 6 --seed {seed}"), &words);
            assert_eq!(outcome.out.matches("agrees").count(), 6, "seed {seed}, {network:?}: {outcome:#?}");
        }
    }
}

const ASKS: &str = r#"
local groups, nodes = require "splay.groups", require "splay.nodes"
require("splay.measure")(groups.site(), 1)
if job.position ~= 1 then return end
for position = 1, job.total do
  local site = groups.site(job.nodes[position])
  assert(groups.is(site, position) and groups.size(site) == #groups.members(site))
  local all, in_group = groups.positions(site), groups.positions("a@" .. site)
  print("=", site, table.concat(all, " "), table.concat(in_group, " "), nodes.latency(1, position))
end"#;

/// Returns what the program has printed, after checking that it has the sites of the result tables.
#[track_caller]
fn answers(workspace: &Workspace, outcome: Outcome) -> Vec<String> {
    let samples = rows(&workspace.result("samples.csv"));
    assert!(samples.len() == 7 && samples.iter().all(|row| row["measure"] == row["site"]), "{samples:?}");
    outcome.ended(0).out.lines().filter_map(|line| Some(line.split_once("=\t")?.1.to_owned())).collect()
}

#[test]
fn a_program_knows_the_sites() {
    let workspace = Workspace::with(ASKS);
    workspace.write("net.csv", "one-way ms,Oslo,New York\nOslo,1,40\nNew York,50,2\n");
    let outcome = splay_with(&workspace, "sim app.lua -n 7 --topology net.csv --groups", &["a=3@New York"]);
    let (near, oslo) = ("New York\t1 2 3 4 6\t1 2 3\t0.002", "Oslo\t5 7\t\t0.05");
    assert_eq!(answers(&workspace, outcome)[1..], [near, near, near, oslo, near, oslo]);
    workspace.write("app.lua", "assert(require('splay.groups').site() == nil)");
    splay_with(&workspace, "sim app.lua", &[]).ended(0);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn all_engines_have_the_same_sites_and_latencies() {
    let workspace = Workspace::with(ASKS);
    write_matrix(&workspace, &mut SplitMix64::new(1));
    for network in ["--topology net.csv --groups a=3@2+Oslo", "--topology regions --groups a=3@sa-east"] {
        let options = format!("app.lua -n 7 {network}");
        let simulated = answers(&workspace, splay_with(&workspace, &format!("sim {options}"), &[]));
        assert_eq!(answers(&workspace, splay_with(&workspace, &format!("run {options}"), &[])), simulated);
        let job = inside(&workspace, 2, &format!("splay submit {options} --wait --results runs"));
        assert_eq!(answers(&workspace, job), simulated);
    }
}

const CHATTER: &str = r#"
require "splay.base"
local messages = require "splay.messages"
print("up", job.position, require("splay.groups").site())
function messages.on.hello() end
events.run(function()
  while true do
    events.sleep(math.random() / 4)
    messages.send(job.nodes[math.random(#job.nodes)], "hello")
  end
end)"#;

#[test]
#[ignore = "full tier: slow"]
fn a_rule_with_a_site_equals_the_rule_with_its_nodes() {
    let workspace = Workspace::with(CHATTER);
    for seed in 1..=12 {
        let random = &mut SplitMix64::new(seed);
        write_matrix(&workspace, random);
        let (nodes, replicas) = (9 + random.below(8), 4 + random.below(5));
        let (mut named, mut listed) = (String::new(), String::new());
        for index in 0..3 {
            let (site, other) = (random.below(4), random.below(4));
            let [first, second] =
                [site, other].map(|site| NAMES[site as usize].replace("New York", "\"New York\""));
            let (name, last, other) = match random.below(4) {
                0 => (first, nodes, site),
                1 => (format!("@{}", site + 1), nodes, site),
                2 => (format!("replicas@{first}"), replicas, site),
                _ => (format!("replicas@{first}+{second}"), replicas, other),
            };
            let members = (1..=last).filter(|node| [site, other].contains(&((node - 1) % 4)));
            let members: Vec<String> = members.map(|node| node.to_string()).collect();
            let faults = [
                "crash X",
                "crash 1 of X",
                "partition X from rest",
                "pause 50% of X",
                "delay 30ms from X to all",
            ];
            let rule = format!("at {}s {} for 1s\n", index + 1, faults[random.below(5) as usize]);
            named += &rule.replace('X', &name);
            listed += &format!(
                "group g{index} = {{{}}}\n{}",
                members.join(", "),
                rule.replace('X', &format!("g{index}"))
            );
        }
        let line = format!(
            "sim app.lua -n {nodes} --groups replicas={replicas} --topology net.csv --for 5s --faults"
        );
        let [named_run, listed_run] =
            [&named, &listed].map(|script| splay_with(&workspace, &line, &[script]).ended(0));
        assert_eq!(fingerprint(&named_run), fingerprint(&listed_run), "seed {seed}:\n{named}\n{listed}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn real_engines_crash_a_site() {
    let workspace = Workspace::with(CHATTER);
    write_matrix(&workspace, &mut SplitMix64::new(1));
    workspace.write("a.faults", "at 0.5s restart \"New York\"\n");
    let options = "app.lua -n 6 --topology net.csv --topology-places shuffled --seed 5 --faults a.faults";
    let job = inside(&workspace, 2, &format!("splay submit {options} --for 2s --wait"));
    for outcome in [job, splay_with(&workspace, &format!("run {options} --for 1s"), &[])] {
        for node in 1..=6 {
            let starts: Vec<&str> =
                outcome.out.lines().filter(|line| line.contains(&format!("up\t{node}\t"))).collect();
            assert_eq!(starts.len(), 1 + usize::from(starts[0].ends_with("New York")), "{outcome:#?}");
        }
    }
}

#[test]
fn unclear_names_are_reported() {
    let workspace = Workspace::with(CHATTER);
    let run = |options: &str, rule: &str| {
        splay_with(&workspace, &format!("sim app.lua -n 4 --for 3s {options}"), &[rule])
    };
    for (options, rule, error) in [
        (
            "--topology regions --faults",
            "at 1s crash eu-wset",
            "no group or site `eu-wset`; did you mean `eu-west`?",
        ),
        ("--topology regions --faults", "at 1s crash sa-east", "the job has no nodes in `sa-east`"),
        (
            "--topology regions --groups a=1 --faults",
            "at 1s crash a@us-west",
            "the job has no nodes in `a@us-west`",
        ),
        ("--groups a=1 --faults", "at 1s crash a@Oslo", "the site `Oslo` needs --topology"),
        (
            "--topology regions --groups a=2 --churn",
            "at 1s leave 1 of a\nat 2s leave 1 of us-east",
            "node 1 is in both",
        ),
    ] {
        let said = run(options, rule).ended(4).err;
        assert!(said.contains(error), "{rule}: {said}");
    }
    write_matrix(&workspace, &mut SplitMix64::new(1));
    let said = run("--topology net.csv --groups Oslo=2 --faults", "at 1s pause Oslo\nat 2s pause @Oslo")
        .ended(0)
        .err;
    assert!(said.contains("`Oslo` is both a group and a site"), "{said}");
    assert_eq!(recorded_faults(&workspace), ["pause {1..2}", "pause {1}"]);
    let said = run("--topology net.csv --faults", "at 1s crash Oslo\nat 2s restart Oslo").ended(0).err;
    assert!(
        said.contains("restart Oslo`, but none of its nodes was running; to bring crashed nodes back"),
        "{said}"
    );
}

#[test]
fn churn_stays_within_its_site() {
    let workspace = Workspace::with(CHATTER);
    let line = "sim app.lua -n 24 --topology regions --for 3s --churn";
    splay_with(&workspace, line, &["at 1s leave 100% of eu-west\nat 2s leave 1 of us-east"]).ended(0);
    let trace = workspace.result("churn.trace");
    let sessions: Vec<&str> = trace.lines().filter(|line| !line.starts_with('#')).collect();
    let nodes_with =
        |times: &str| (1..=24).filter(|node| sessions[node - 1] == times).collect::<Vec<usize>>();
    assert_eq!(nodes_with("0 1"), [3, 11, 19], "{trace}");
    assert!(matches!(nodes_with("0 2")[..], [1 | 9 | 17]) && nodes_with("0").len() == 20, "{trace}");
}

/// Node 1 complains if exactly the four nodes of one other site have stopped answering.
const ONE_SITE: &str = r#"
require "splay.base"
local check, groups, messages = require "splay.check", require "splay.groups", require "splay.messages"
local silent = {}
function messages.on.ping(from) messages.send(from, "pong") end
function messages.on.pong(from) silent[from.position] = 0 end
check.always("the site is there", function()
  for position = 2, job.total do
    if (silent[position] or 0) >= 4 ~= groups.is("us-west", position) then return true end
  end
end)
events.run(function()
  while job.position == 1 do
    for position = 2, job.total do
      messages.send(job.nodes[position], "ping")
      silent[position] = (silent[position] or 0) + 1
    end
    events.sleep(0.25)
  end
  events.sleep(100)
end)"#;

#[test]
#[ignore = "full tier: slow"]
fn a_hunt_loses_whole_sites() {
    let workspace = Workspace::with(ONE_SITE);
    let line = "hunt app.lua -n 12 --topology regions:regions=3 --for 10s --count 40 --kinds";
    for kind in ["crash", "partition"] {
        splay_with(&workspace, line, &[kind]).ended(1);
        let faults = workspace.result("original.faults");
        assert!(faults.contains(&format!("{kind} {{2, 5, 8, 11}}")), "{faults}");
    }
    splay_with(&workspace, line, &["crash", "--spare", "us-west"]).ended(0);
}
