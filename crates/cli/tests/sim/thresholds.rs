//! Both sides of SPLAY's own bounds: a run either gives the same result, or says that a bound affected it.

use crate::support::testbed::inside;
use crate::support::{Workspace, splay_with};

const HEAD: &str = r#"require "splay.base"
local check, messages = require "splay.check", require "splay.messages"
"#;

fn program(body: &str) -> Workspace {
    Workspace::with(&format!("{HEAD}{body}"))
}

fn has_reported_threshold(workspace: &Workspace) -> bool {
    let summary = workspace.summary();
    summary["departures"].as_array().unwrap().iter().any(|departure| departure["kind"] == "threshold")
}

const POWER_FAILURE: &str = "--faults=at 1s restart all silently";

/// Makes these changes when it first starts.
fn changing_files(changes: &str) -> Workspace {
    program(&format!(
        "local function append(count)
           local file = io.open('log', 'a')
           for _ = 1, count do file:write('x') file:flush() end
           return file
         end
         local function create(count) for i = 1, count do io.open('f' .. i, 'w'):close() end end
         local function put(name, bytes)
           local file = io.open(name, 'w') file:write(('x'):rep(bytes)) file:sync() file:close()
         end
         local function replace(bytes) put('a', bytes) put('b', 1) os.rename('b', 'a') end
         check.always('it runs', function() return true end)
         events.run(function()
           if not io.open('begun') then put('begun', 0) {changes} end
           events.sleep(100)
         end)"
    ))
}

#[test]
#[ignore = "full tier: slow"]
fn a_power_failure_says_when_it_spares_unsynced_changes() {
    for (changes, is_affected) in [
        ("append(1024)", false),
        ("append(1025)", true),
        ("append(1025):sync() append(3)", false),
        ("append(1025) os.remove('log') io.sync('.')", false),
        ("create(64)", false),
        ("create(65)", true),
        ("create(65) io.sync('.')", false),
        // The sync of a file covers the changes up to its own.
        ("local log = append(1) create(64) log:sync()", false),
        ("local log = append(1) create(65) log:sync()", true),
        ("replace(4 * 2^20)", false),
        ("replace(4 * 2^20 + 1)", true),
        ("replace(4 * 2^20 + 1) io.sync('a')", false),
    ] {
        let workspace = changing_files(changes);
        // Half of the failures keep all names, so it takes a few nodes.
        splay_with(&workspace, "sim app.lua -n4 --for=2s", &[POWER_FAILURE]).ended(0);
        assert_eq!(has_reported_threshold(&workspace), is_affected, "{changes}");
    }
    let workspace = changing_files("append(1025) create(65)");
    splay_with(&workspace, "sim app.lua --for=2s", &["--faults=at 1s restart all"]).ended(0);
    assert!(!has_reported_threshold(&workspace), "the power stays on");
}

#[test]
#[ignore = "full tier: slow"]
fn a_hunt_warns_once_of_a_bound_that_only_its_faults_reach() {
    let line = "hunt app.lua -n2 --for=5s --count=20 --kinds=restart";
    let outcome = splay_with(&changing_files("append(1025)"), line, &[]).ended(0);
    assert_eq!(outcome.err.matches("spared unsynced data").count(), 1, "{outcome:?}");
}

#[test]
fn many_sockets_only_get_a_warning_if_dropped_ones_are_closed() {
    for (count, keeps, is_affected) in [(4096, false, false), (4097, false, true), (4097, true, false)] {
        let workspace = program(&format!(
            "local kept = {{}}
             for i = 1, {count} do kept[{keeps} and i or 1] = socket.udp() end"
        ));
        splay_with(&workspace, "sim app.lua", &[]).ended(0);
        assert_eq!(has_reported_threshold(&workspace), is_affected, "{count} {keeps}");
    }
}

#[test]
fn yields_take_the_same_time_at_any_size() {
    let workspace = program(
        "events.run(function()
           local times = {}
           for i, count in ipairs { 31, 32, 63, 64, 320 } do
             events.sleep(1)
             local start = misc.time()
             for _ = 1, count do events.yield() end
             times[i] = math.floor((misc.time() - start) * 1e6 + 0.5)
           end
           print(table.concat(times, ' '))
         end)",
    );
    for instances in [1, 33, 100] {
        let outcome = splay_with(&workspace, &format!("sim app.lua -n{instances}"), &[]).ended(0);
        assert_eq!(outcome.lines(), vec!["0 31 31 62 310"; instances]);
        assert!(!has_reported_threshold(&workspace));
    }
}

#[test]
fn a_violation_amid_yields_gets_a_warning() {
    let workspace = program(
        "local round = 0
         check.expose(function() return round end)
         check.global('one round', function(nodes) return nodes[1].state == nodes[2].state end)
         events.run(function()
           events.sleep(1)
           for _ = 1, job.position == 1 and arg[1] or 0 do events.yield() end
           round = arg[2] and job.position or 1
           events.sleep(1)
         end)",
    );
    for (arguments, status, is_affected) in [("31", 0, false), ("32", 1, true), ("31 wrong", 1, false)] {
        splay_with(&workspace, &format!("sim app.lua -n2 -- {arguments}"), &[]).ended(status);
        assert_eq!(has_reported_threshold(&workspace), is_affected, "{arguments}");
    }
}

#[test]
fn every_answer_to_a_burst_has_its_cause() {
    // With a bandwidth, the sends wait too.
    for (count, value, options) in [
        (200, "i", &[][..]),
        (600, "i", &[]),
        (600, "1", &[]),
        (600, "i", &["--bandwidth=1Mbps", "--queue=1000"]),
    ] {
        let workspace = program(&format!(
            "function messages.on.ask(from, value) messages.send(from, 'answer', value) end
             function messages.on.answer() end
             events.run(function()
               for i = 1, job.position == 1 and {count} or 0 do
                 messages.send(job.nodes[2], 'ask', {value})
                 events.sleep(1e-5)
               end
             end)"
        ));
        splay_with(&workspace, "sim app.lua -n2 --for=5s --record=a.rec", options).ended(0);
        let listing = splay_with(&workspace, "replay a.rec --list --notes", &[]).ended(0).out;
        let causes = listing.split("because of packet ").skip(1);
        let causes: Vec<u32> = causes
            .map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap())
            .collect();
        assert_eq!(causes.len(), count, "{value} {options:?}");
        assert!(causes.is_sorted_by(|one, next| one < next), "{causes:?}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_hunt_loses_whole_sites_however_many_there_are() {
    let workspace = program(
        "local groups = require 'splay.groups'
         check.expose(function() return 1 end)
         check.global('the site is there', function(nodes)
           for _, node in ipairs(nodes) do
             if groups.is('site1', node.position) then return true end
           end
           return #nodes < job.total - 4
         end)
         events.run(function() events.sleep(100) end)",
    );
    for sites in [16, 17] {
        let names: Vec<String> = (1..=sites).map(|site| format!("site{site}")).collect();
        let mut table = format!("one-way ms,{}\n", names.join(","));
        for name in &names {
            table += &format!("{name}{}\n", ",5".repeat(sites));
        }
        workspace.write("net.csv", &table);
        let line = format!("hunt app.lua -n{} --topology=net.csv --for=2s --count=8", 4 * sites);
        splay_with(&workspace, &line, &["--kinds=crash"]).ended(1);
        let outage = format!("crash {{1, {}, {}, {}}}", 1 + sites, 1 + 2 * sites, 1 + 3 * sites);
        let faults = workspace.result("original.faults");
        assert!(faults.contains(&outage), "{faults}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_hunt_says_when_it_ignores_injection_points() {
    let workspace = program(
        "check.always('it runs', function() return true end)
         events.run(function()
           local udp = socket.udp()
           for i = 1, arg[1] do
             local word = tostring(i + (arg[2] and math.random(1e9) or 0))
             word = word:gsub('%d', function(digit) return string.char(97 + digit) end)
             udp:sendto(word, job.me.ip, 9)
           end
           events.sleep(100)
         end)",
    );
    // The last one has few kinds in each run, but different ones.
    for (arguments, is_affected) in [("400", false), ("600", true), ("400 random", true)] {
        let line = format!("hunt app.lua -n1 --for=2s --count=8 --kinds=pause -- {arguments}");
        let outcome = splay_with(&workspace, &line, &[]).ended(0);
        assert_eq!(outcome.err.contains("so many kinds of messages"), is_affected, "{outcome:?}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn cyclon_says_when_a_hunt_is_too_large_for_its_recovery_check() {
    let workspace = Workspace::new();
    for (options, is_affected) in
        [("-n1000 --judge-after=9s", false), ("-n1001 --judge-after=9s", true), ("-n1001", false)]
    {
        let outcome = splay_with(&workspace, &format!("sim cyclon --for=10ms {options}"), &[]);
        assert_eq!(outcome.err.contains("doesn't check recovery"), is_affected, "{outcome:?}");
    }
}

/// The list is there to merge the overlay, for which one returning node is enough.
#[test]
fn suspects_recover_as_soon_however_many_were_lost() {
    let workspace = program(
        "events.run(function()
           local layer, healed, start = require('splay.layer').new 'probing', false, misc.time()
           local suspects = layer:suspects {
             period = 1,
             probe = function() return healed end,
             recovered = function() print(misc.time() - start) os.exit() end,
           }
           for port = 1, arg[1] do suspects.add { ip = job.me.ip, port = port } end
           events.sleep(4.5)
           healed = true
         end)",
    );
    for count in ["32", "33", "500"] {
        assert_eq!(
            splay_with(&workspace, "sim app.lua --for=60s --", &[count]).ended(0).lines(),
            ["5"],
            "{count}"
        );
    }
}

#[test]
fn a_run_says_when_dead_suspects_displace_the_last_live_one() {
    let workspace = program(
        "local function silent() return false end
         events.run(function()
           if job.position > 1 then return events.sleep(10) end
           local add = require('splay.layer').new('probing'):suspects { period = 9, probe = silent, recovered = print }.add
           if arg[2] then add = require('splay.suspects').watch({ ping = silent }, 9, print) end
           events.sleep(2)
           for position = 2, arg[1] + 1 do add(job.nodes[position]) end
         end)",
    );
    for list in ["", " watch"] {
        for (suspects, dead, is_affected) in [(32, "3..40", false), (33, "3..40", true), (33, "4..40", false)]
        {
            let arguments = format!("-- {suspects}{list}");
            let faults = format!("at 1s crash {{{dead}}}");
            let more: Vec<&str> = [faults.as_str()].into_iter().chain(arguments.split(' ')).collect();
            splay_with(&workspace, "sim app.lua -n40 --for=3s --faults", &more).ended(0);
            assert_eq!(has_reported_threshold(&workspace), is_affected, "{suspects} {dead}{list}");
        }
    }
}

#[test]
fn a_small_experiment_with_a_shared_state_accepts_garbage() {
    let workspace = program("");
    workspace.write("e.toml", "app = 'app.lua'\ninstances = 5\nlua_states = 'shared'\ngarbage = '50%'");
    splay_with(&workspace, "experiment run e.toml", &[]).ended(0);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_testbed_says_when_it_replaces_the_names_of_sites() {
    let workspace = Workspace::with("print('length', #require('splay.groups').site())");
    for (length, seen) in [(24_000, 24_001), (25_000, 1)] {
        let name = "x".repeat(length);
        workspace.write("net.csv", &format!("one-way ms,{name}a,{name}b\n{name}a,1,5\n{name}b,5,1\n"));
        let outcome = inside(&workspace, 1, "splay submit app.lua -n 2 --topology net.csv --wait").ended(0);
        assert!(outcome.out.contains(&format!("length\t{seen}\n")), "{}", outcome.out);
        assert_eq!(outcome.err.contains("only sees their numbers"), seen == 1);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn an_explanation_says_when_it_stops_following_variables() {
        let workspace = program(
            "events.run(function()
               events.sleep(1)
               for _ = 1, arg[1] do end
               events.sleep(1)
               check.always('it', function() return false end)
             end)",
        );
        for (instructions, is_affected) in [("1e3", false), ("2e8", true)] {
            let outcome = splay_with(&workspace, "hunt app.lua -n1 --for=5s --", &[instructions]).ended(1);
            assert_eq!(
                outcome.err.contains("ignores its variables after 1.000 s"),
                is_affected,
                "{outcome:?}"
            );
        }
    }

    /// Only a restart between two steps leaves a node with one file, and the check tolerates three such nodes.
    #[test]
    #[ignore = "long tier"]
    fn a_wave_of_restarts_comes_as_soon_at_any_size() {
        let workspace = program(
            "local torn = io.open('one') and not io.open('two') and 1 or 0
             check.expose(function() return torn end)
             check.global('most nodes are whole', function(nodes)
               local count = 0
               for _, node in ipairs(nodes) do count = count + node.state end
               return count <= 3
             end)
             events.run(function()
               events.sleep(0.5)
               if not io.open('one') then io.open('one', 'w'):close() io.open('two', 'w'):close() end
               events.sleep(100)
             end)",
        );
        for instances in [12, 13, 40] {
            let line = format!("hunt app.lua -n{instances} --for=2s --count=60 --kinds=restart");
            let outcome = splay_with(&workspace, &line, &[]).ended(1);
            assert!(outcome.err.contains("violated: most nodes are whole"), "{outcome:?}");
            assert_eq!(outcome.err.contains("restarts at most 12 nodes"), instances > 12, "{outcome:?}");
        }
    }
}
