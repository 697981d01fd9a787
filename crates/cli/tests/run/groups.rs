//! Tests `--groups` on the three engines, in hunts and in experiments.

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};

const MEMBERS: &str = r#"
local groups = require "splay.groups"
if job.position ~= 1 then return end
for _, name in ipairs { "seeds", "attackers", "clients" } do
  print(("%s %d: %s"):format(name, groups.size(name), table.concat(groups.positions(name), " ")))
end
print("first", groups.of(), groups.is("seeds"), groups.of(9))
print("same", require("splay.nodes").same(groups.nodes("clients")[2], job.nodes[4]))
print(pcall(groups.is, "atackers"))
"#;

#[test]
fn all_engines_have_the_same_members() {
    let workspace = Workspace::with(MEMBERS);
    let options = "app.lua -n 12 --groups seeds=2,attackers=25% --groups clients=3";
    let on =
        |engine| Outcome::of(workspace.splay(&format!("{engine} {options}").split(' ').collect::<Vec<_>>()));
    for outcome in [on("sim"), on("run"), inside(&workspace, 1, &format!("splay submit {options} --wait"))] {
        let out = outcome.ended(0).out;
        for line in [
            "seeds 2: 1 2\n",
            "attackers 3: 6 9 12\n",
            "clients 3: 3 4 5\n",
            "same\ttrue\n",
            "first\tseeds\ttrue\tattackers\t2\n",
            "the job has no group `atackers`; there are: seeds, attackers, clients\n",
        ] {
            assert!(out.contains(line), "{line}: {out}");
        }
    }
}

/// Counts each ordered pair of members. Pearson's statistic has the mean `freedom`, and twice that variance.
const RANDOM_MEMBERS: &str = r#"
local groups, me = require "splay.groups", require("splay.messages").me()
if job.position ~= 1 then return end
for _, name in ipairs { "seeds", "attackers", "clients", "us-east", "clients@us-west+eu-west" } do
  local others, counts, cells = {}, {}, 0
  for _, node in ipairs(groups.members(name)) do others[#others + 1] = node ~= me and node or nil end
  local all = groups.random(name, 1000)
  table.sort(all)
  assert(require("splay.misc").equals(all, others) and #groups.random(name, 0) == 0, name)
  local freedom, statistic = #others * (#others - 1) - 1, 0
  for _ = 1, 20 * (freedom + 1) do
    local pair = groups.random(name, 2)
    assert(#pair == 2 and pair[1] ~= pair[2], name)
    local key = pair[1] .. " " .. pair[2]
    counts[key], cells = (counts[key] or 0) + 1, cells + (counts[key] and 0 or 1)
  end
  for _, count in pairs(counts) do statistic = statistic + (count - 20) ^ 2 / 20 end
  assert(cells == freedom + 1 and statistic < freedom + 5 * math.sqrt(2 * freedom), name)
end
print(select(2, pcall(groups.random, "seed", 1)), select(2, pcall(groups.random, "seeds", 1.5)))
"#;

#[test]
fn random_members_are_distinct_and_uniform() {
    let workspace = Workspace::with(RANDOM_MEMBERS);
    let command = "sim app.lua -n 30 --topology regions --groups seeds=4,attackers=25%,clients=12";
    let out = Outcome::of(workspace.splay(&command.split(' ').collect::<Vec<_>>())).ended(0).out;
    assert!(
        out.contains("did you mean `seeds`?") && out.contains("a number of nodes expected, not 1.5"),
        "{out}"
    );
}

/// Each client measures its round trip to replica 1.
const ROUND_TRIP: &str = r#"
require "splay.base"
local groups, measure, rpc = require "splay.groups", require "splay.measure", require "splay.urpc"
events.run(function()
  rpc.server(job.me)
  if not groups.is("clients") then return end
  local before = misc.time()
  assert(rpc.ping(job.nodes[1]))
  measure("trip", misc.time() - before)
end)"#;

/// The table of round trips has 118 and 142 ms from us-west to Europe, and the links to the instances add 1 ms.
#[test]
fn pinned_clients_stay_when_the_replicas_change() {
    let workspace = Workspace::with(ROUND_TRIP);
    let file = |clients: &str| {
        let plot = "[[plot]]\nx = 'replicas'\ny = 'trip'\nreference = '0.131'\ntolerance = 0.0001\n";
        let groups = format!("[groups]\nreplicas = ['4@us-west', '7@us-west']\nclients = ['{clients}']\n");
        workspace
            .write("e.toml", &format!("app = 'app.lua'\nfor = '2s'\ntopology = 'regions'\n{groups}{plot}"));
        Outcome::of(workspace.splay(&["experiment", "run", "e.toml"]))
    };
    assert!(file("6@eu-west+eu-central").ended(0).err.contains("2 of 2 values within"));
    assert!(workspace.read("runs/experiments/e/plot-1.tidy.csv").contains(",7,0.131"));
    assert!(file("6@mars").ended(4).err.contains("e.toml:6: `clients`"));
    assert!(file("1', '100%").ended(4).err.contains("all numbers or all percentages"));
}

#[test]
fn wrong_groups_are_refused() {
    let workspace = Workspace::with("");
    for (words, expected) in [
        ("sim app.lua --groups a=2@eu-west", "`a=2@eu-west` needs --topology regions"),
        ("sim app.lua --groups a=2@eu-west --topology regions:regions=2", "is not one of us-east, us-west\n"),
        (
            "run app.lua --groups a=2@eu-west --topology regions --topology-places shuffled",
            "can't be shuffled",
        ),
        ("run app.lua --groups a=70000", "at most 65535 instances"),
        ("sim app.lua -n 3 --groups a=4", "`a=4` needs 4 nodes, but only 3 of the job's 3 are left"),
        ("hunt app.lua --groups a=4 --spare b", "--spare: the job has no group `b`"),
    ] {
        let outcome = Outcome::of(workspace.splay(&words.split(' ').collect::<Vec<_>>())).ended(2);
        assert!(outcome.err.contains(expected), "{words}: {outcome:#?}");
    }
}

#[test]
fn a_hunt_keeps_the_size_of_groups_and_tells_of_a_misspelt_one() {
    let workspace = Workspace::with(
        r#"
        require "splay.base"
        local check, groups = require "splay.check", require "splay.groups"
        assert(groups.size("clients") == 4)
        check.always("all nodes", function() return job.total == 6 end)
        events.run(function() events.sleep(5) end)"#,
    );
    let hunt = |groups| Outcome::of(workspace.splay(&["hunt", "app.lua", "--count=60", "--groups", groups]));
    hunt("servers=2,clients=4").ended(0);
    let misspelt = hunt("servers=2,client=4").ended(1).err;
    assert!(misspelt.contains("no instance fails: app.lua:4: the job has no group `clients`"), "{misspelt}");
}

/// A client that starts twice has a twin.
#[test]
fn a_spared_group_gets_no_twin() {
    let workspace = Workspace::with(
        r#"
        require "splay.base"
        local check, groups = require "splay.check", require "splay.groups"
        local messages, token, tokens = require "splay.messages", math.random(1e9), {}
        function messages.on.token(from, its_token)
          tokens[from] = tokens[from] or its_token
          is_twinned = is_twinned or tokens[from] ~= its_token
        end
        check.always("one token", function() return not is_twinned end)
        events.run(function()
          while groups.is("clients") do
            messages.broadcast(messages.nodes(), "token", token)
            events.sleep(0.5)
          end
        end)"#,
    );
    let hunt = |spare| {
        let words = "hunt app.lua --groups servers=2,clients=2 --for 5s --twins 1 --kinds partition --count 20 --spare";
        Outcome::of(workspace.splay(&words.split(' ').chain([spare]).collect::<Vec<_>>()))
    };
    hunt("clients").ended(0);
    assert!(hunt("servers").ended(1).err.contains("--groups servers=2,clients=2"));
}

#[test]
fn faults_name_the_groups_of_the_job() {
    let workspace = Workspace::with(
        "require 'splay.base' print('up ' .. job.position) events.run(function() events.sleep(99) end)",
    );
    let splay = |words: &str| {
        let words = format!("{words} app.lua -n 6 --groups a=2,none=0,b=33% --faults f --for 2s");
        Outcome::of(workspace.splay(&words.split(' ').collect::<Vec<_>>()))
    };
    workspace.write("f", "group a = {3}\nat 0.2s restart a\nat 0.2s restart b\nat 0.2s restart none\n");
    for engine in ["sim", "run"] {
        let out = splay(engine).ended(0).out;
        assert_eq!(
            [1, 2, 3, 4, 5, 6].map(|node| out.matches(&format!("up {node}")).count()),
            [1, 1, 2, 2, 1, 2]
        );
    }
    assert!(splay("hunt --count 4").ended(5).err.contains("no violation"));
    workspace.write("f", "at 1s crash c\n");
    assert!(splay("sim").err.contains("has no group `c`"));
}

/// Node 1 returns while node 2 is down and node 4 has not joined.
#[test]
fn members_are_the_same_under_churn() {
    let workspace = Workspace::with(
        r#"
        require "splay.base"
        local groups, messages = require "splay.groups", require "splay.messages"
        local a, b = groups.members("a"), groups.members("b")
        local name, index = groups.of()
        print(a[1].position, a[2].position, b[1].position, b[2].position, groups.members(name)[index] == messages.me())"#,
    );
    workspace.write("t", "0 1 2\n0 1\n0\n3\n");
    let options = "app.lua --groups a=2,b=2 --churn t";
    let on =
        |engine| Outcome::of(workspace.splay(&format!("{engine} {options}").split(' ').collect::<Vec<_>>()));
    for outcome in [on("sim"), on("run"), inside(&workspace, 1, &format!("splay submit {options} --wait"))] {
        let out = outcome.ended(0).out;
        assert_eq!(out.matches("1\t2\t3\t4\ttrue").count(), 5, "{out}");
    }
}
