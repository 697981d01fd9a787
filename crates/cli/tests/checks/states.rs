//! Tests the four states in which a check can end, in every command that runs a program.

use serde_json::Value;

use crate::support::{Workspace, splay};

const HEAD: &str = "require 'splay.base' local check, proof = require 'splay.check', require 'splay.proof'\n";

/// One check for each state that a run without a violation can have.
const MIXED: &str = "local round = 0
    check.expose(function() return round end)
    check.always('always', function() return true end)
    check.eventually('late', function() return false end, 100)
    check.global('global', function() return true end)
    check.history('idle', 'register')
    events.run(function() events.sleep(0.05) round = 1 events.sleep(100) end)";

fn workspace(body: &str) -> Workspace {
    Workspace::with(&format!("{HEAD}{body}"))
}

/// The checks in a JSON text, as `name: state (gap)`.
fn states(json: &str) -> Vec<String> {
    let json: Value = serde_json::from_str(json).expect(json);
    let text = |check: &Value| {
        let gap = check["gap"].as_str().map_or(String::new(), |gap| format!(" ({gap})"));
        format!("{}: {}{gap}", check["name"].as_str().unwrap(), check["state"].as_str().unwrap())
    };
    json.get("checks").unwrap_or(&json).as_array().expect("a list of checks").iter().map(text).collect()
}

#[track_caller]
fn simulated(body: &str, options: &str, status: i32) -> (Vec<String>, String) {
    let workspace = workspace(body);
    let outcome = splay(&workspace, &format!("sim app.lua {options}")).ended(status);
    (states(&workspace.read("runs/app/latest/summary.json")), outcome.err)
}

#[track_caller]
fn hunted(body: &str, options: &str, status: i32) -> (Vec<String>, String) {
    let outcome = splay(&workspace(body), &format!("hunt app.lua --json -j1 {options}")).ended(status);
    (states(&outcome.out), outcome.err)
}

#[test]
fn each_engine_lists_the_states() {
    let (idle, late) = ("idle: never_exercised (no_success)", "late: never_exercised (time_limit)");
    let (all, err) = simulated(MIXED, "-n2 --for=1s", 0);
    assert_eq!(all, ["always: held", "global: held", idle, late]);
    assert!(
        err.contains(
            "checks held: `always` (on 2 of 2 nodes, until 1 s), `global` (on 2 of 2 live nodes, until 1 s)"
        ) && err.contains("`late`; never exercised"),
        "{err}"
    );

    let workspace = workspace(MIXED);
    let real = splay(&workspace, "run app.lua -n2 --for=200ms").ended(0);
    let unsupported = "global: not_supported (needs_simulation)";
    assert_eq!(
        states(&workspace.read("runs/app/latest/summary.json")),
        ["always: held", unsupported, idle, late]
    );
    assert!(real.err.contains("`global`; not supported by this engine"), "{real:#?}");

    assert_eq!(hunted(MIXED, "-n2 --for=5s --count=3", 5).0, ["always: held", "global: held", idle, late]);
    let explored = splay(&workspace, "explore app.lua -n2 --for=1s --json").ended(5);
    assert_eq!(
        states(&explored.out),
        ["always: held", "global: held", idle, "late: not_supported (needs_time)"]
    );
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_of_a_testbed_lists_the_states() {
    let workspace = workspace(
        "check.always('always', function() return true end)
        check.global('global', function() return true end)
        check.history('history', 'register')
        events.run(function()
          local function fails() return false, 'no' end
          if job.position == 1 then proof.judge { what = 'it', property = fails, limit = 0, every = 0.1, stay = true } end
        end)",
    );
    let script = "splay submit app.lua -n 2 --wait --json -q > end || echo $?
        splay job $(grep -o 'j[0-9a-f]\\{8,\\}' end | head -1) --checks --json > checks";
    assert_eq!(crate::support::testbed::inside(&workspace, 1, script).ended(0).out, "1\n");
    let right = [
        "always: held",
        "global: not_supported (needs_simulation)",
        "history: never_exercised (no_success)",
        "the verdict: violated",
    ];
    assert_eq!(states(workspace.read("end").lines().last().unwrap()), right);
    assert_eq!(states(&workspace.read("checks")), right);
}

const JUDGED: &str = "local is_right = arg[1] ~= 'right=false'
    proof.announce()
    events.run(function()
      require('splay.measure').record('x', is_right and 1 or 100)
      events.sleep(5)
      proof.judge { what = 'it', property = function() return is_right, 'why' end, limit = 1, stay = true }
    end)";

#[test]
fn a_verdict_is_a_check() {
    assert_eq!(simulated(JUDGED, "--for=20s", 0).0, ["the verdict: held"]);
    assert_eq!(simulated(JUDGED, "--for=20s -- right=false", 1).0, ["the verdict: violated"]);
    let seeds = splay(&workspace(JUDGED), "sim app.lua --for=2s --seeds=1-2").ended(0);
    assert!(seeds.err.contains("not checked: the program's own verdict"), "{seeds:#?}");
    let (all, err) = simulated(JUDGED, "--for=2s", 0);
    assert_eq!(all, ["the verdict: never_exercised (time_limit)"]);
    assert!(err.contains("not checked: the program's own verdict"), "{err}");
}

#[test]
fn an_experiment_counts_the_states_and_averages_no_wrong_run() {
    let workspace = workspace(JUDGED);
    workspace.write(
        "e.toml",
        "app = 'app.lua'\nseeds = [1, 2]\nfor = ['2s', '20s']\n[arguments]\nright = [true, false]\n",
    );
    let outcome = splay(&workspace, "experiment run e.toml").ended(1);
    assert!(outcome.err.contains("2 runs failed") && outcome.out.contains("2 of 2 failed"), "{outcome:#?}");
    assert!(outcome.err.contains("all checks held in 2 of 8 runs"), "{outcome:#?}");
    let table = workspace.read("runs/experiments/e/checks.csv");
    let mut counts: Vec<&str> =
        table.lines().skip(1).map(|row| row.split_once("the verdict,").unwrap().1).collect();
    counts.sort_unstable();
    assert_eq!(counts, ["0,0,2,0", "0,0,2,0", "0,2,0,0", "2,0,0,0"], "{table}");
    assert!(workspace.read("runs/experiments/e/runs.csv").contains("the verdict: violated: it wrong: why"));
    let wrong = splay(&workspace, "experiment run e.toml --only right=false").ended(1);
    assert!(wrong.err.contains("no run passed all of its checks"), "{wrong:#?}");
}

#[test]
fn only_a_call_of_unreachable_makes_a_program_checked() {
    let idle = "events.run(function() events.sleep(1) end)";
    for (text, status) in [
        ("-- check.unreachable 'x'", 5),
        ("local reason = 'check.unreachable'", 5),
        ("local function never() check.unreachable 'x' end", 0),
    ] {
        let said =
            splay(&workspace(&format!("{text}\n{idle}")), "hunt app.lua -n2 --count=2").ended(status).err;
        assert_eq!(said.contains("also holds in dead code"), status == 0, "{said}");
    }
}

#[test]
fn the_last_request_of_a_client_may_be_open() {
    let client = "events.run(function()
      for request = 1, LAST do
        local is_done = false
        check.eventually('request ' .. NAME, function() return is_done end, 30)
        events.sleep(1)
        is_done = request < LAST
      end
    end)";
    let program = |last, name| client.replace("LAST", last).replace("NAME", name);
    hunted(&program("100", "request"), "-n2 --for=10s --count=3 --kinds=duplicate", 0);
    hunted(&program("3", "''"), "-n2 --count=3 --kinds=duplicate", 0);
    let (all, _) = hunted(&program("job.position", "''"), "-n2 --count=20", 5);
    assert_eq!(all, ["request : never_exercised (abandoned)"]);
}

#[test]
fn exposed_states_are_merged_and_nil_is_a_state() {
    let parts = "check.expose(function() return { leads = true } end)
        check.global('one leader', function(nodes) return not (nodes[1].state.leads and nodes[2].state.leads) end)
        check.expose(function() return { SECOND } end)
        events.run(function() events.sleep(2) end)";
    simulated(&parts.replace("SECOND", "items = {}"), "-n2", 1);
    let (_, err) = simulated(&parts.replace("SECOND", "leads = false"), "-n2", 0);
    assert!(err.contains("hides an earlier one") && err.contains("`leads`"), "{err}");

    let value = "local value
        if job.position < 3 then check.expose(function() if value then return value end end) end
        check.converges('same', 2)
        events.run(function() events.sleep(1) value = VALUE events.sleep(3) end)";
    assert_eq!(simulated(&value.replace("VALUE", "7"), "-n3", 0).0, ["same: held"]);
    assert_eq!(simulated(&value.replace("VALUE", "nil"), "-n3", 0).0, ["same: never_exercised (no_state)"]);
    let (_, err) = simulated(&value.replace("VALUE", "job.position == 1 and 7 or nil"), "-n3", 1);
    assert!(err.contains("state is 7 at node 1, and nil at node 2"), "{err}");
    let (_, err) = simulated(&value.replace("VALUE", "print"), "-n3", 1);
    assert!(err.contains("check.expose must return plain data"), "{err}");
}

#[test]
fn a_variable_with_a_standard_name_is_the_programs_own() {
    for name in ["bit", "next", "table", "log", "load"] {
        for states in ["shared", "separate"] {
            let body = format!(
                "{name} = {{ job.position == 3 and 1 or 0 }}
                check.expose(function() return 0 end)
                check.global('mine', function(nodes) return nodes[1].state == {name}[1] end)
                require('splay.events').run(function() require('splay.events').sleep(2) end)"
            );
            simulated(&body, &format!("-n4 --lua-states={states}"), 1);
        }
    }
}

#[test]
fn a_condition_about_its_own_node_ends_with_it() {
    for condition in [
        "for _, node in ipairs(nodes) do if node.position == job.position then return true end end",
        "return nodes[1].state <= round + 1",
    ] {
        let body = format!(
            "local round = 0
            check.expose(function() return round end)
            check.global('own', function(nodes) {condition} end)
            events.run(function() for _ = 1, 9 do events.sleep(1) round = round + 1 end events.sleep(9) end)"
        );
        for at in ["0.5s", "3.5s"] {
            let workspace = workspace(&body);
            workspace.write("f", &format!("at {at} crash {{1}}"));
            splay(&workspace, "sim app.lua -n3 --for=12s --faults=f").ended(0);
        }
    }
}

#[test]
fn a_condition_that_loses_its_memory_says_so() {
    let workspace = workspace(
        "local round, looks = 0, 0
        check.expose(function() return round end)
        check.global('mixed', function() looks = looks + 1 return round >= 0 end)
        events.run(function() events.sleep(1.5) round = 1 events.sleep(3) end)",
    );
    let outcome = splay(&workspace, "sim app.lua -n3").ended(0);
    assert!(outcome.err.contains("`mixed` has lost what it remembered"), "{outcome:#?}");
}

#[test]
fn an_instance_whose_condition_goes_on_still_closes_its_files() {
    let workspace = workspace(
        "check.expose(function() return 1 end)
        check.global('fine', function() return true end)
        proxy = newproxy(true)
        getmetatable(proxy).__gc = function() print('finalised') end
        events.run(function() events.sleep(job.position) print('ends') end)",
    );
    for states in ["shared", "separate"] {
        let outcome = splay(&workspace, &format!("sim app.lua -n2 --lua-states={states}")).ended(0);
        assert_eq!(outcome.lines(), ["ends", "finalised", "ends", "finalised"]);
    }
}

/// Node 1 makes the updates. Then all nodes expose the value.
fn replicated(sort: &str, updates: &str, value: &str, status: i32) -> (Vec<String>, String) {
    let body = format!(
        "local value
        check.expose(function() return {{ value = value }} end)
        local it = check.{sort}('it', 2, 'value')
        events.run(function()
          if job.position == 1 then {updates} end
          events.sleep(1) value = {value} events.sleep(3)
        end)"
    );
    simulated(&body, "-n2", status)
}

#[test]
fn a_set_keeps_what_was_acknowledged_and_invents_nothing() {
    let updates = "it:add 'ok':ok() it:add(7) it:add 'failed':fail()
        it:add 'gone':ok() it:remove 'gone':ok() it:remove 'back':ok() it:add 'back':ok()";
    for value in [
        "{ 'ok', 'back' }",
        "{ 'back', 7, 'gone', 'ok' }",
        "{ ok = true, back = 1, [7] = true, failed = false }",
    ] {
        assert_eq!(replicated("set", updates, value, 0).0, ["it: held"]);
    }
    for (value, reason) in [
        ("{ 'back' }", "node 1 lacks \"ok\""),
        ("{ 'ok', job.position == 1 and 'back' or nil }", "node 2 lacks \"back\""),
        ("{ 'ok', 'back', 8 }", "has 8, which nobody added"),
        ("{ 'ok', 'back', 'failed' }", "has \"failed\", although"),
        ("nil", "doesn't expose `value`"),
    ] {
        let (_, err) = replicated("set", updates, value, 1);
        assert!(err.contains(reason), "{err}");
    }
    assert_eq!(replicated("set", "it:add(1)", "{}", 0).0, ["it: never_exercised (no_success)"]);
}

#[test]
fn a_set_never_shows_an_addition_that_fails_later() {
    let updates = "it:add 'ok':ok() local update = it:add 'phantom'
        value = { 'phantom' } events.sleep(0.1) value = {} events.sleep(0.1) update:fail()";
    let (_, err) = replicated("set", updates, "{ 'ok' }", 1);
    assert!(err.contains("node 1 had \"phantom\", although"), "{err}");
}

#[test]
fn a_counter_ends_between_its_acknowledged_and_its_attempted_sum() {
    let updates = "it:add(10):ok() it:add(-3):ok() it:add(5) it:add(-1) it:add(100):fail()";
    for (value, status) in [("5", 1), ("6", 0), ("12", 0), ("13", 1), ("6.5", 1), ("'9'", 1)] {
        let (_, err) = replicated("counter", updates, value, status);
        assert!(status == 0 || err.contains("the updates add up to 6 to 12"), "{err}");
    }
}

#[test]
fn a_single_process_reports_violations_and_what_it_cannot_check() {
    let workspace =
        workspace("check.global('all', print) events.run(function() check.unreachable 'here' end)");
    let outcome = splay(&workspace, "lua app.lua").ended(1);
    assert!(
        outcome.err.contains("not checked: `all`") && outcome.err.contains("violated: here"),
        "{outcome:#?}"
    );
}

#[test]
fn the_end_of_a_judged_run_violates_nothing() {
    let body = "local rpc = require 'splay.urpc'
        check.expose(function() return math.floor(misc.time()) end)
        check.converges('all are there', 1, function(nodes) return #nodes == job.total end)
        events.run(function()
          rpc.server(job.me)
          events.sleep(2)
          proof.judge { what = 'it', rpc = rpc, property = function() return true end, every = 3 }
        end)";
    assert_eq!(simulated(body, "-n3", 0).0, ["all are there: held", "the verdict: held"]);
}

#[test]
fn the_state_with_which_a_program_ends_is_checked() {
    for (own, end) in [("1", ""), ("1", "os.exit(0)"), ("decided or 1", "")] {
        let body = format!(
            "local decided
            check.expose(function() return decided end)
            check.global('agreement', function(nodes)
              local last = nodes[#nodes].state
              return not last or last == ({own}) or not nodes[1].state
            end)
            events.run(function() events.sleep(1) decided = job.position {end} end)"
        );
        simulated(&body, "-n3", 1);
        splay(&workspace(&body), "explore app.lua -n3").ended(1);
    }
}

#[test]
fn a_node_that_is_paused_for_good_misses_its_deadline() {
    let workspace = workspace(
        "check.eventually('e', function() return job.position == 1 end, 5) events.run(function() events.sleep(99) end)",
    );
    workspace.write("f", "at 2s pause {2}");
    assert!(splay(&workspace, "sim app.lua -n2 --for=9s --faults=f").ended(1).err.contains("not within 5 s"));
    splay(&workspace, "sim app.lua -n2 --for=4s --faults=f").ended(0);
}

#[test]
fn restarts_do_not_hide_a_condition_that_is_never_met() {
    for (seconds, state) in [(4, "e: never_exercised (restarted)"), (2, "e: held (some_instances)")] {
        let workspace = workspace(&format!(
            "local is_done = job.position == 1
            check.eventually('e', function() return is_done end, 5)
            events.run(function() events.sleep({seconds}) is_done = true events.sleep(99) end)"
        ));
        workspace.write("f", "from 3s to 20s every 3s restart {2}");
        splay(&workspace, "sim app.lua -n2 --for=19s --faults=f").ended(0);
        assert_eq!(states(&workspace.read("runs/app/latest/summary.json")), [state]);
    }
}

#[test]
fn a_deadline_that_only_some_instances_have_met_says_so() {
    let body = "check.eventually('e', function() return job.position == 1 end, 9) events.run(function() events.sleep(99) end)";
    let (states, err) = simulated(body, "-n2 --for=5s", 0);
    assert_eq!(states, ["e: held (some_instances)"]);
    assert!(err.contains("warning: `e` held, but some instances"), "{err}");
}

#[test]
fn two_conditions_with_one_name_are_both_checked() {
    let body = "check.expose(function() return misc.time() end)
        check.converges('c', 1, function() return false, 'the first' end)
        check.converges('c', 1, function() return true end)
        events.run(function() events.sleep(3) end)";
    assert!(simulated(body, "-n2", 1).1.contains("the first"));
}

#[test]
fn a_state_behind_a_metatable_gets_a_warning() {
    let body = "local store = setmetatable({}, { __newindex = {} })
        check.expose(function() return { store = store } end)
        check.converges('c', 1, 'store') events.run(function() events.sleep(3) end)";
    assert!(simulated(body, "-n2", 0).1.contains("empty table with a metatable"));
}

#[test]
fn long_values_are_shown_around_their_first_difference() {
    let body = "local text = ('x'):rep(5000) .. job.position .. ('y'):rep(5000)
        check.expose(function() return text end) check.converges('c', 1) events.run(function() events.sleep(3) end)";
    let (_, err) = simulated(body, "-n2", 1);
    assert!(err.contains("xx2yy") && err.len() < 3000, "{err}");
}

#[test]
fn an_error_of_a_condition_counts_once_its_node_is_back() {
    let body = "local me, seen, time = job.position, {}, 0
        check.expose(function() return time end)
        check.global('g', function(nodes)
          for _, node in ipairs(nodes) do seen[node.position] = me assert(node.state < 5, 'too late') end
          return true
        end)
        events.run(function() while events.sleep(1) do time = time + 1 end end)";
    let workspace = workspace(body);
    workspace.write("back", "at 1s restart {1}\nat 2s restart {2}");
    assert!(splay(&workspace, "sim app.lua -n2 --for=9s --faults=back").ended(1).err.contains("too late"));
}

#[test]
fn the_state_at_the_verdict_is_checked() {
    let body = "local rpc, value = require 'splay.urpc', 0 rpc.server(job.me.port)
        check.expose(function() return value end)
        check.global('g', function(nodes) return not nodes[1] or nodes[1].state >= 0, 'negative' end)
        events.run(function() proof.judge { rpc = rpc, what = 'w', property = function() value = -1 return true end } end)";
    assert!(simulated(body, "-n2", 1).1.contains("negative"));
}

#[test]
fn a_verdict_does_not_make_up_for_a_set_without_updates() {
    let body = "local rpc = require 'splay.urpc' rpc.server(job.me.port)
        check.expose(function() return {} end) check.set('s', 1):add(1):fail()
        events.run(function() events.sleep(3) proof.judge { rpc = rpc, what = 'w', property = function() return true end } end)";
    hunted(body, "-n2 --for=30s --kinds=delay --count=3", 5);
}

#[test]
fn a_hunt_names_the_checks_that_its_faults_have_weakened() {
    let body = "local count, highest = 0, 0
        check.expose(function() return count end)
        check.global('g', function() highest = math.max(highest, count) return true end)
        events.run(function() while events.sleep(1) do count = count + 1 end end)";
    let said = splay(&workspace(body), "hunt app.lua -n2 --for=9s --kinds=restart --count=9").ended(0).err;
    assert!(said.contains("of the runs: its condition lost its memory"), "{said}");
}

#[test]
fn convergence_takes_two_nodes() {
    for check in
        ["converges('it', 3)", "converges('it', 3, function() return true end)", "set('it', 3):add(1):ok()"]
    {
        let states = |lifetime: &str| {
            let body = format!(
                "local seen = {{}}
                check.expose(function() return seen end)
                check.{check}
                events.run(function() events.sleep(0.5) seen[1] = true events.sleep({lifetime}) end)"
            );
            simulated(&body, "-n3", 0).0
        };
        assert_eq!(states("job.position == 1 and 9 or 1"), ["it: never_exercised (no_state)"]);
        assert_eq!(states("5 + job.position"), ["it: held"]);
    }
    let client = "if job.position > 1 then check.expose(function() return {} end) end
        check.converges('it', 3)
        events.run(function() events.sleep(9) end)";
    hunted(client, "-n2 --count=3", 5);
}

/// A grow-only counter, whose replicas acknowledge their own increments.
const COUNTER: &str = "local messages, counts = require 'splay.messages', {}
    check.assume_no('crash restart', 'the counts are in memory')
    local function total() local sum = 0 for _, count in pairs(counts) do sum = sum + count end return sum end
    check.expose(function() return { total = total() } end)
    local clicks = check.counter('clicks', 10, arg[1] or 'total')
    function messages.on.sync(_, others)
      for node, count in pairs(others) do counts[node] = math.max(counts[node] or 0, count) end
    end
    messages.every(1, function() messages.broadcast(messages.nodes(), 'sync', counts) end)
    events.run(function()
      for count = 1, 3 do
        events.sleep(3)
        local update = clicks:add(1)
        counts[job.position] = count
        update:ok()
      end
    end)";

#[test]
fn a_replica_that_is_cut_off_for_good_keeps_its_updates_to_itself() {
    assert_eq!(hunted(COUNTER, "-n4 --count=30 --permanent", 0).0, ["clicks: held"]);
    assert!(simulated(COUNTER, "-n2 --for=30s -- totl", 1).1.contains("node 1 doesn't expose `totl`"));
    let workspace = workspace(COUNTER);
    workspace.write("f", "from 0s to 25s partition {3}");
    assert!(
        splay(&workspace, "sim app.lua -n3 --for=40s --faults=f")
            .ended(1)
            .err
            .contains("unless you add --excuse")
    );
    splay(&workspace, "sim app.lua -n3 --for=40s --faults=f --excuse-deadlines").ended(0);
}

#[test]
#[ignore = "full tier: slow"]
fn a_hunt_warns_of_nodes_that_give_up_under_faults() {
    let body = COUNTER.replace(
        "events.run(",
        "local heard = misc.time()
        function messages.on.ping() heard = misc.time() end
        messages.every(1, function()
          messages.broadcast(messages.nodes(), 'ping')
          if job.position == 3 and misc.time() > heard + 4 then events.exit() end
        end)
        events.run(",
    );
    let hunt = |body: &str| {
        let body = body.replace("update:ok()", "if job.position < 3 then update:ok() end");
        splay(&workspace(&body), "hunt app.lua -n3 --count=30 --kinds=pause").ended(0).err
    };
    assert!(hunt(&body).contains("warning: an instance exited after a fault in"));
    assert!(!hunt(COUNTER).contains("warning"));
}

#[test]
fn a_crash_between_two_steps_neither_hides_a_violation_nor_invents_one() {
    let ended = |checks: &str, status| {
        let workspace = workspace(&format!(
            "local udp, seen = require('splay.socket').udp(), {{}}
            check.expose(function() return seen end)
            local set = check.set('nothing is lost', 3)
            {checks}
            events.run(function()
              events.sleep(1)
              if job.position == 1 and io.open('ran') == nil then
                io.open('ran', 'w'):close()
                events.sleep(1)
                local update = set:add('a')
                udp:sendto('a', job.nodes[2].ip, job.nodes[2].port)
                update:ok()
              end
              events.sleep(3)
              set:add('b')
              seen.b = true
              events.sleep(99)
            end)"
        ));
        workspace.write("f", "at 2s restart {1} before step 2");
        splay(&workspace, "sim app.lua -n2 --for=20s --faults=f --sandbox").ended(status);
    };
    ended("", 0);
    ended("check.global('no b', function(nodes) return not nodes[#nodes].state.b end)", 1);
}
