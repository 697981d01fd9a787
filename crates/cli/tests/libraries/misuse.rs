//! Easy mistakes with the libraries give the right result or an error, but never a plausible wrong one.

use std::collections::BTreeSet;

use splay_model::seed::SplitMix64;

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace, splay};

#[track_caller]
fn says(outcome: Outcome, text: &str) {
    assert!(outcome.out.contains(text) || outcome.err.contains(text), "no `{text}` in {outcome:#?}");
}

/// Only the last node starts the second protocol, and late.
const TWO_PROTOCOLS: &str = "
    require 'splay.base'
    local layer = require 'splay.layer'
    require('splay.cli').parameters { ['own.size'] = 1 }
    layer.new('first', {}, { size = 1 })
    events.run(function()
      events.sleep(0.1)
      if job.position == job.total then layer.new('second', {}, { size = 1 }) end
    end)";

#[test]
fn a_setting_that_no_node_reads_fails_the_run() {
    let workspace = Workspace::with(TWO_PROTOCOLS);
    splay(&workspace, "sim app.lua -n 3 -- first.size=2 second.size=2 own.size=2").ended(0);
    says(splay(&workspace, "sim app.lua -n 3 -- chord.period=2").ended(16), "`chord.period=2` had no effect");
    says(splay(&workspace, "hunt app.lua -n 3 -- chord.period=2").ended(2), "`chord.period=2` had no effect");
    says(splay(&workspace, "explore app.lua -n 3 -- chord.period=2").ended(2), "NAME.SETTING had no effect");
    says(splay(&workspace, "explore app.lua -n 3 -- second.size=2").ended(5), "nothing was checked");
    workspace.write("e.toml", "app = 'app.lua'\narguments = { 'chord.period' = 2 }");
    says(splay(&workspace, "experiment run e.toml").ended(2), "`chord.period` had no effect");

    workspace.write("app.lua", "require('splay.layer').new('first')");
    says(splay(&workspace, "sim app.lua -- frist.size=2").ended(1), "there is no protocol `frist`");
    splay(&workspace, "sim app.lua -- data.csv ./a=b 0.5").ended(0);
    workspace.write("app.lua", "require 'splay.base' print 'no layer'");
    splay(&workspace, "sim app.lua -- frist.size=2 chord.m=5").ended(0);
}

#[test]
fn datagrams_for_the_port_of_another_seed_fail_the_run() {
    let workspace = Workspace::with(
        "require 'splay.base'
         events.run(function()
           local udp = socket.udp()
           udp:setsockname('*', tonumber(arg[1]) or job.me.port)
           events.sleep(1)
           udp:sendto('hello', job.nodes[1].ip, 20000)
           events.sleep(job.position == 1 and 0.5 or 2)
           udp:sendto('too late', job.nodes[1].ip, 20000)
           events.sleep(0.1)
         end)",
    );
    says(splay(&workspace, "sim app.lua -n 2 --seed 2").ended(16), "--first-port 20000");
    for options in ["--seed 1", "--seed 2 --first-port 20000", "--seed 2 -- 20000"] {
        splay(&workspace, &format!("sim app.lua -n 2 {options}")).ended(0);
    }
    assert!(splay(&workspace, "hunt app.lua -n 2 --count 5").err.contains("--first-port 20000"));
}

#[test]
fn a_hunt_refuses_the_name_of_a_site_that_its_seeds_draw() {
    let workspace = Workspace::with("require 'splay.base' events.run(function() events.sleep(1) end)");
    workspace.write("t.csv", "from,to,ms\na,b,10\na,c,10\nb,c,10\n");
    let hunt = "hunt app.lua --count 2 --topology t.csv --spare a";
    says(splay(&workspace, &format!("{hunt} -n 2")).ended(2), "`a` has other nodes in each run");
    for nodes in ["-n 3", "-n 2 --groups first=1@a"] {
        says(splay(&workspace, &format!("{hunt} {nodes}")).ended(5), "nothing was checked");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_reports_unread_settings_and_unanswered_calls() {
    let workspace = Workspace::with(TWO_PROTOCOLS);
    let submit = "splay submit app.lua -n 2 --wait";
    inside(&workspace, 2, &format!("{submit} -- second.size=2")).ended(0);
    says(inside(&workspace, 2, &format!("{submit} -- chord.period=2")).ended(16), "had no effect");
    workspace.write("app.lua", &calling("rpc.call(job.me, 'absent')"));
    says(inside(&workspace, 2, submit).ended(0), "no call to `absent` was ever answered");
}

fn calling(call: &str) -> String {
    format!(
        "require 'splay.base'
         local rpc = require 'splay.rpc'
         local hidden = function() end
         function notify() end
         events.run(function() rpc.server(job.me) events.sleep(0.1) {call} events.sleep(0.1) os.exit() end)"
    )
}

#[test]
fn a_function_that_never_answers_is_named_without_any_check() {
    let unanswered = "no call to `notify` was ever answered";
    for (call, warning) in [
        ("rpc.call({ ip = job.me.ip, port = 9 }, 'notify')", Some(unanswered)),
        ("rpc.call(job.nodes[0], { 'notify', 1 })", Some(unanswered)),
        ("for _, x in pairs(job.me) do rpc.call(x, 'notify') end", Some(unanswered)),
        ("require('splay.urpc').call(job.me, 'notify', 0.5)", Some(unanswered)),
        ("rpc.call(job.me, { undefined, 1 })", Some("no function name")),
        ("rpc.call(job.me, 'hidden')", Some("no receiver had a global")),
        ("rpc.call(job.me, { 'table.absent', 1 })", Some("no receiver had a global")),
        ("rpc.call(job.nodes[0], 'notify') rpc.call(job.me, 'notify')", None),
        ("rpc.call(job.me, 'table.absent')", None),
        ("if job.position == 1 then rpc.call(job.nodes[2], 'os.exit') end", None),
    ] {
        let said = splay(&Workspace::with(&calling(call)), "sim app.lua -n 2").ended(0).err;
        let is_about_calls = |line: &&str| line.contains("ever answered") || line.contains("call had no");
        let warnings = Vec::from_iter(said.lines().filter(is_about_calls));
        assert_eq!(warnings.len(), usize::from(warning.is_some()), "{call}: {said}");
        assert!(warning.is_none_or(|text| warnings[0].contains(text)), "{call}: {said}");
    }
}

#[test]
fn rounds_begin_at_the_same_nanosecond_whenever_a_node_asks_for_them() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local period = tonumber(arg[1])
         events.run(function()
           events.sleep(period * math.random())
           events.rounds(period, function(round) print(('%d %.9f'):format(round, os.clock())) end)
         end)",
    );
    for period in [1.0, 0.1, 0.0137] {
        let outcome =
            splay(&workspace, &format!("sim app.lua -n 30 --for {}s -- {period}", 9.5 * period)).ended(0);
        let expected =
            BTreeSet::from_iter((1..=9).map(|round| format!("{round} {:.9}", f64::from(round) * period)));
        assert_eq!(BTreeSet::from_iter(outcome.lines().into_iter().map(str::to_owned)), expected);
        assert_eq!(outcome.lines().len(), 30 * 9);
    }
}

/// The rows are printed too, so the terminal has their true order.
#[test]
fn a_table_that_all_nodes_write_has_their_rows_in_order() {
    let mut random = SplitMix64::new(1);
    for (opening, before, header) in [
        ("file = io.open('t.csv', 'a')", Some("old\n"), "old\n"),
        ("file = io.open('t.csv', 'w')", Some("old\n"), ""),
        (
            "local had = io.open 't.csv' file = io.open('t.csv', 'a') if not had then file:write 'h\\n' end",
            None,
            "h\n",
        ),
        ("file = io.open('t.csv', 'a') if file:seek 'end' == 0 then file:write 'h\\n' end", None, "h\n"),
        ("file = io.open('t.csv', job.position == 1 and 'w' or 'a')", Some("old\n"), ""),
    ] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base' {opening}
             events.run(function()
               for _ = 1, 60 do
                 events.sleep(math.random())
                 local text = ('x'):rep(math.random(200))
                 file:write(job.position, ',', text, '\\n')
                 print(job.position .. ',' .. text)
               end
             end)"
        ));
        if let Some(before) = before {
            workspace.write("t.csv", before);
        }
        let seed = random.below(1000);
        let outcome = splay(&workspace, &format!("sim app.lua -n 4 --seed {seed}")).ended(0);
        assert_eq!(workspace.read("t.csv"), format!("{header}{}\n", outcome.lines().join("\n")), "{opening}");
    }
}

#[test]
fn a_wait_in_a_hook_or_a_finaliser_is_an_error() {
    let waiter = "coroutine.create(function() while true do events.sleep(0.01) coroutine.yield() end end)";
    let hook = "debug.sethook(function() coroutine.resume(waiter) end, 'l')\nlocal x = 1\ndebug.sethook()";
    for (body, status) in [
        (hook.to_owned(), 1),
        (format!("coroutine.wrap(function() {hook} end)()"), 1),
        ("debug.sethook(function()\ncoroutine.resume(coroutine.create(error))\nend, 'l')\ndebug.sethook()".to_owned(), 0),
        ("getmetatable(newproxy(true)).__gc = function() pcall(coroutine.resume, waiter) end collectgarbage()".to_owned(), 0),
    ] {
        let workspace =
            Workspace::with(&format!("require 'splay.base' local waiter = {waiter} events.run(function() {body} end)"));
        for engine in ["sim", "lua"] {
            let outcome = splay(&workspace, &format!("{engine} app.lua")).ended(status);
            assert_eq!((outcome.out + &outcome.err).contains("attempt to yield"), status == 1, "{engine}: {body}");
        }
    }
}

#[test]
fn one_process_for_each_node_prints_its_samples_and_has_its_own_numbers() {
    let workspace = Workspace::with(
        "job = require('splay.utils').generate_job(tonumber(arg[1]), 2)
         math.randomseed(math.floor(os.time() / 3600) * 3600)
         print(math.random())
         require('splay.measure')('hops', 4711, 'key')
         print 'end'",
    );
    let [one, other] = [1, 2].map(|node| splay(&workspace, &format!("lua app.lua {node}")).ended(0).out);
    assert!(one.ends_with("\nmeasured hops 4711 key\nend\n"), "{one}");
    assert_ne!(one, other);
}

#[test]
fn a_request_that_returns_just_nil_is_rejected() {
    for (result, status) in [("nil", 1), ("", 0), ("nil, 'timeout'", 0), ("nil, nil", 0)] {
        let request = format!("function() events.sleep(0.1) return {result} end");
        for load in ["closed { request", "ycsb { workload = { update = 1 }, update"] {
            let workspace = Workspace::with(&format!(
                "require 'splay.base' require('splay.load').{load} = {request}, clients = 1 }} events.run()"
            ));
            let outcome = splay(&workspace, "sim app.lua --for 1s").ended(status);
            assert_eq!(outcome.err.contains("returned just nil"), status == 1, "{outcome:#?}");
        }
    }
}

#[test]
fn a_workload_warms_up_once() {
    let workspace = Workspace::with(
        "require 'splay.base'
         require('splay.load').closed { clients = 1, warm_up = 2, request = function() events.sleep(0.125) end }
         events.run()",
    );
    workspace.write("f", "at 1s restart {1}\nat 5s restart {2}");
    splay(&workspace, "sim app.lua -n 2 --for 8s --faults f").ended(0);
    for row in workspace.result("samples.csv").lines().skip(1) {
        let is_early = row.split(',').next().unwrap().parse::<f64>().unwrap() < 2.0;
        assert_eq!(row.contains("warming_up"), is_early, "{row}");
    }
}

/// More calls are in flight than the server keeps old answers for, and their answers are lost with the connection.
#[test]
fn many_calls_on_one_connection_neither_wait_nor_run_twice() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local rpcq = require 'splay.rpcq'
         local runs, answers = 0, 0
         function count() runs = runs + 1 return true end
         rpcq.server(job.me)
         events.run(function()
           events.sleep(1)
           if job.position == 1 then rpcq.ping(job.nodes[2]) events.sleep(2 - os.clock()) end
           for _ = 1, job.position == 1 and 300 or 0 do
             events.thread(function() if rpcq.call(job.nodes[2], 'count') then answers = answers + 1 end end)
           end
           events.sleep(tonumber(arg[1]) - os.clock())
           print(runs + answers)
         end)",
    );
    assert_eq!(
        splay(&workspace, "sim app.lua -n 2 --latency 100ms --for 9s -- 2.3").ended(0).lines(),
        ["300"; 2]
    );
    workspace.write("f", "at 2.15s reset connections of {2}");
    let outcome = splay(&workspace, "sim app.lua -n 2 --latency 100ms --for 9s --faults f -- 8").ended(0);
    assert_eq!(outcome.lines(), ["300"; 2]);
    assert!(workspace.summary()["messages"]["rpcq.retransmission"]["received"].as_u64() >= Some(300));
}

#[test]
fn messages_that_the_end_of_the_run_cuts_off_are_not_worth_a_note() {
    let outcome = splay(&Workspace::new(), "sim hyparview -n 20 --seed 1 --for 60s").ended(0);
    assert!(!outcome.err.contains("handler") && !outcome.err.contains("could not be"), "{outcome:#?}");
}

#[test]
fn an_experiment_fails_if_none_of_its_runs_reads_a_setting() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local p = require('splay.cli').parameters { over = 'cyclon' }
         local protocols = { cyclon = require 'cyclon', hyparview = require 'hyparview' }
         events.run(function() protocols[p.over].start() end)",
    );
    for (levels, status) in [("['cyclon', 'hyparview']", 0), ("'hyparview'", 2)] {
        let file = format!(
            "app = 'app.lua'\ninstances = 3\nfor = '1s'\n[arguments]\n'cyclon.c' = 9\nover = {levels}"
        );
        workspace.write("e.toml", &file);
        let outcome = splay(&workspace, "experiment run e.toml").ended(status);
        assert_eq!(outcome.err.contains("cyclon.c"), status != 0, "{outcome:#?}");
    }
}
