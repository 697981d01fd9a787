//! Tests the lines of explanations, with programs and faults whose course is known.

use serde_json::Value;

use crate::support::{Outcome, Workspace};

/// The violation of four nodes that are 20 ms apart.
fn hunt(program: &str, faults: &str, arguments: &[&str]) -> Value {
    let workspace = Workspace::with(program);
    workspace.write("given.faults", faults);
    let mut words = vec!["hunt", "app.lua", "--json", "-n4", "--for=5s", "--latency=20ms"];
    words.extend((!faults.is_empty()).then_some("--faults=given.faults"));
    let outcome = Outcome::of(workspace.splay(&[&words[..], &["--"], arguments].concat())).ended(1);
    let report: Value = serde_json::from_str(&outcome.out).unwrap();
    report["violation"].clone()
}

/// The lines without their times.
pub fn explain(program: &str, faults: &str, arguments: &[&str]) -> Vec<String> {
    let violation = hunt(program, faults, arguments);
    let lines = violation["messages"].as_array().unwrap().iter();
    lines.map(|line| line.as_str().unwrap().split_once(" s  ").unwrap().1.to_owned()).collect()
}

#[track_caller]
pub fn assert_has(lines: &[String], start: &str, end: &str) {
    assert!(
        lines.iter().any(|line| line.starts_with(start) && line.ends_with(end)),
        "{start} {end}: {lines:#?}"
    );
}

/// Node 1 asks node 2 and then node 3, and must get both answers.
const CALLS: &str = r#"
require "splay.base"
local rpc, check = require("splay." .. arg[1]), require "splay.check"
local missing
function ask(number) if arg[2] == "raise" and job.position == 3 then error("full", 0) end return number end
if arg[2] == "lack" and job.position == 3 then ask = nil end
check.expose(function() return { missing = missing } end)
check.global("all answer", function(nodes) return not (nodes[1].state or {}).missing end)
events.run(function()
  rpc.server(job.me)
  if job.position > 1 or job.total < 3 then return end
  events.sleep(1)
  for node = 2, 3 do
    if not rpc.acall(job.nodes[node], { "ask", 7 }, 1) then missing = node end
  end
end)"#;

#[test]
#[ignore = "full tier: slow"]
fn a_call_that_fails_has_a_line_of_its_own() {
    for transport in ["rpc", "urpc", "rpcq"] {
        let lines = explain(CALLS, "at 0.5s pause {3}", &[transport]);
        assert_has(&lines, r#"1 > 3  ask(7) fails with "timeout""#, ": missing = 3");
        let lines = explain(CALLS, "", &[transport, "lack"]);
        assert_has(&lines, r#"3 > 1  ask -> error ""#, r#": ask" (app.lua:14): missing = 3"#);
        // An error in the function ends its thread, which is the earlier violation.
        assert_eq!(hunt(CALLS, "", &[transport, "raise"])["message"], "full");
    }
    // No message or timer comes between the answer of node 2 and the refusal.
    let lines = explain(CALLS, "at 0.5s refuse connections from {1} to {3}", &["rpc"]);
    assert_has(&lines, r#"1 > 3  ask(7) fails with "connection refused""#, ": missing = 3");
}

/// Node 1 greets node 2, and a second later repeats a payment until it has an answer.
const RETRY: &str = r#"
require "splay.base"
local rpc, check = require "splay.urpc", require "splay.check"
local paid = 0
function greet() end
function pay(sum) paid = paid + sum return true end
check.always("paid once", function() return paid <= 10 end)
events.run(function()
  rpc.server(job.me)
  if job.position > 1 or job.total < 2 then return end
  events.sleep(0.5)
  rpc.call(job.nodes[2], "greet")
  events.sleep(1)
  repeat until rpc.call(job.nodes[2], { "pay", 10 }, 1)
end)"#;

#[test]
fn a_retry_has_its_timeout_and_no_counterpart_in_the_passing_run() {
    let faults = "from 1.5s to 2.7s pause {2}";
    assert_has(&explain(RETRY, faults, &[]), r#"1 > 2  pay(10) fails with "timeout""#, "");
    let violation = hunt(RETRY, faults, &[]);
    assert_eq!(
        violation["explanation"]["difference"][1],
        "in that run, 1 > 2  pay(10) is not sent again at 2.540 s"
    );
}

#[test]
fn shrinking_removes_a_fault_that_only_delays_the_run() {
    let violation = hunt(RETRY, "from 0.4s to 0.9s pause {1}\nfrom 1.8s to 3.3s pause {2}", &[]);
    assert_eq!(violation["faults"].as_str().unwrap().lines().count(), 1, "{violation:#}");
}

/// Node 1 announces the third report, and changes nothing with it. The report of node 2 differs.
const REPORTS: &str = r#"
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local reports, announced = {}, false
function messages.on.report(from, log)
  reports[from.position] = log
  if misc.size(reports) == 3 then messages.send(job.nodes[2], "announce") end
end
function messages.on.announce() announced = true end
check.always("quiet", function() return not announced end)
events.run(function()
  events.sleep(job.position / 10)
  if job.position > 1 then messages.send(job.nodes[1], "report", job.position == 2 and { "a" } or {}) end
end)"#;

#[test]
fn a_round_without_changes_names_its_other_votes() {
    assert_has(&explain(REPORTS, "", &[]), "3, 4 > 1  report({})", "other values from 2");
}

/// Node 1 has two open calls to node 2. The answer to the earlier one breaks the check.
const OPEN_CALLS: &str = r#"
require "splay.base"
local rpc, check = require("splay." .. arg[1]), require "splay.check"
local granted
function lock() events.sleep(1) return true end
function probe() events.sleep(2) return true end
check.expose(function() return { granted = granted } end)
check.global("no lock", function(nodes) return not (nodes[1].state or {}).granted end)
events.run(function()
  rpc.server(job.me)
  if job.position > 1 or job.total < 2 then return end
  events.sleep(1)
  events.thread(function() granted = rpc.call(job.nodes[2], { "lock", 7 }) end)
  events.sleep(0.5)
  rpc.call(job.nodes[2], "probe")
end)"#;

#[test]
fn an_answer_belongs_to_its_call_while_others_are_open() {
    for transport in ["rpc", "urpc", "rpcq"] {
        let lines = explain(OPEN_CALLS, "", &[transport]);
        assert_has(&lines, "2 > 1  lock", " -> true (app.lua:13): granted = true");
        assert!(!lines.concat().contains("probe"), "{lines:#?}");
    }
}

/// Node 1 counts any three votes of a slot, and applies the slots in order. Node 4 votes in slot 1 last, and has another opinion of slot 2.
const VOTES: &str = r#"
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local slots, applied = { { votes = {} }, { votes = {} } }, {}
function messages.on.vote(_, slot, value)
  table.insert(slots[slot].votes, value)
  if misc.size(slots[slot].votes) == 3 then slots[slot].value = value end
  while (slots[#applied + 1] or {}).value do applied[#applied + 1] = slots[#applied + 1].value end
end
check.expose(function() return { applied = applied } end)
check.global("not applied", function(nodes) return not (nodes[1].state and nodes[1].state.applied[tonumber(arg[1])]) end)
events.run(function()
  if job.position == 1 then return end
  local function vote(at, slot, value)
    events.thread(function() events.sleep(at) messages.send(job.nodes[1], "vote", slot, value) end)
  end
  vote(({ 0, 1, 1.7, 3 })[job.position], 1, "first")
  vote(2 + job.position / 10, 2, job.position == 2 and "other" or "second")
end)"#;

#[test]
fn a_round_has_all_its_votes_and_no_other_slot() {
    let lines = explain(VOTES, "", &["2"]);
    assert_has(&lines, r#"3, 4 > 1  vote(2, "second")"#, r#"other values from 2: slots[2].value = "second""#);
    // The vote that releases slot 2 is the only one of slot 1 with a line.
    let of_first: Vec<String> = lines.iter().filter(|line| line.contains("vote(1")).cloned().collect();
    assert_has(&of_first, r#"2, 3, 4 > 1  vote(1, "first")"#, r#"applied[2] = "second""#);
    assert_eq!(of_first.len(), 1, "{lines:#?}");
}

#[test]
fn a_vote_that_counts_twice_is_marked() {
    let lines = explain(VOTES, "from 0.9s to 1.1s duplicate 100% from {2} to {1}", &["1"]);
    assert_has(&lines, r#"2 (2 copies), 3 > 1  vote(1, "first")"#, r#"applied[1] = "first""#);
}

/// Node 1 asks all others, and later only two of them, which it wrongly takes for enough. `arg[1]` says how it counts.
const BALLOTS: &str = r#"
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local voters, count, needed, decided = {}, 0, 3, 0
function messages.on.ask(from) messages.send(from, "yes") end
function messages.on.yes(from)
  if arg[1] == "table" then voters[from] = true else count = count + 1 end
  if count + misc.size(voters) == needed then decided = decided + 1 end
end
check.always("one decision", function() return decided < 2 end)
events.run(function()
  if job.position > 1 or job.total < 4 then return end
  messages.broadcast({ job.nodes[2], job.nodes[3], job.nodes[4] }, "ask")
  events.sleep(2)
  voters, count, needed = {}, 0, 2
  messages.broadcast({ job.nodes[2], job.nodes[3] }, "ask")
end)"#;

#[test]
fn a_round_leaves_out_the_votes_of_an_earlier_ballot() {
    for way in ["table", "counter"] {
        assert_has(&explain(BALLOTS, "", &[way]), "2, 3 > 1  yes()", "decided = 2");
    }
}

/// Node 1 sends a token on nine hops. If it has not done so twice, node 2 asks node 3 to, whose token breaks the check.
const TAKEOVER: &str = r#"
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local tokens, foreign = 0, nil
local function pass(hops, origin) messages.send(job.nodes[hops % 2 + 2], "pass", hops, origin) end
function messages.on.pass(_, hops, origin)
  if hops > 1 then return pass(hops - 1, origin) end
  if origin ~= 1 then foreign = true end
end
function messages.on.alive() tokens = tokens + 1 end
function messages.on.suspect() pass(9, 3) end
check.expose(function() return { foreign = foreign } end)
check.global("one origin", function(nodes) return not (nodes[3] and nodes[3].state and nodes[3].state.foreign) end)
events.run(function()
  if job.total < 3 then return end
  for _ = 1, 2 do
    events.sleep(1)
    if job.position == 1 then pass(9, 1) messages.send(job.nodes[2], "alive") end
  end
  events.sleep(1)
  if job.position == 2 and tokens < 2 then messages.send(job.nodes[3], "suspect") end
end)"#;

#[test]
fn a_reaction_to_a_fault_has_a_line_however_far_it_is() {
    assert_has(&explain(TAKEOVER, "at 1.5s pause {1}", &[]), "2 > 3  suspect()", "");
}

/// Node 1 sends three counts at one instant over one connection, and the second is negative.
const STOCK: &str = r#"
require "splay.base"
local messages, check, rpcq = require "splay.messages", require "splay.check", require "splay.rpcq"
local stock, peer, send = {}, job.nodes[2] or job.me, nil
function set(item, count) stock[item] = count end
check.always("not negative", function() return (stock.b or 0) >= 0 end)
events.run(function()
  if arg[1] == "links" then
    function messages.on.set(_, ...) set(...) end
    local links = messages.reliable()
    function send(...) links.send(peer, "set", ...) end
  elseif arg[1] == "rpcq" then
    rpcq.server(job.me)
    function send(item, count) events.thread(function() rpcq.call(peer, { "set", item, count }) end) end
  else
    local server, connection = socket.bind("*", job.me.port), nil
    events.thread(function()
      local client = server:accept()
      while true do
        local item, count = client:receive():match "(%a) (.*)"
        set(item, tonumber(count))
      end
    end)
    function send(item, count)
      connection = connection or socket.connect(peer.ip, peer.port)
      connection:send(item .. " " .. count .. "\n")
    end
  end
  events.sleep(1)
  if job.position == 1 then send("a", 3) send("b", -7) send("c", 5) end
  events.sleep(9)
end)"#;

#[test]
fn each_message_of_a_connection_has_its_own_writes() {
    for transport in ["links", "lines", "rpcq"] {
        let lines = explain(STOCK, "", &[transport]);
        let message =
            lines.iter().find(|line| line.contains("stock.b = -7")).and_then(|line| line.split_once(": "));
        assert!(message.is_some_and(|(message, _)| message.contains("-7")), "{transport}: {lines:#?}");
    }
}

/// Node 1 sends two headers, whose digests the others vote for. Much later, and after a change of the view, they compare them.
const LATE_CONFLICT: &str = r#"
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local on, kept, anchor = messages.on, "", nil
function on.header(from, number) messages.send(from, "vote", ("%x"):format(number * 7919)) end
function on.vote(from, digest) messages.send(from, "certificate", digest) end
function on.certificate(_, digest) kept = digest end
function on.new_view() end
function on.round(_, round)
  kept = kept .. " "
  if round == 30 then anchor = "8:" .. kept:match "%x*" end
end
check.expose(function() return anchor end)
check.global("one anchor", function(nodes)
  local a, b = (nodes[2] or {}).state, (nodes[3] or {}).state
  return not (a and b) or a == b, a and b and "the anchor is " .. a .. " and " .. b
end)
events.run(function()
  events.sleep(0.1)
  for to = 2, job.position == 1 and #job.nodes or 0 do messages.send(job.nodes[to], "header", 100 + to) end
  for round = 1, job.position == 1 and 30 or 0 do
    events.sleep(0.1)
    messages.broadcast(job.nodes, round == 9 and "new_view" or "round", round)
  end
end)"#;

#[test]
fn the_named_values_and_rare_kinds_have_lines() {
    let lines = explain(LATE_CONFLICT, "", &[]).join("\n");
    for number in [102, 103] {
        let digest = format!("(\"{:x}\")", number * 7919);
        for message in [format!("header({number})"), format!("vote{digest}"), format!("certificate{digest}")]
        {
            assert!(lines.contains(&message), "no {message} in\n{lines}");
        }
    }
    assert!(lines.contains("new_view(9)"), "{lines}");
}

/// Each node tells the others its item once, at the second of its position.
const ITEMS: &str = r#"
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local net, seen = arg[1] and messages.reliable() or messages, {}
function net.on.item(_, name) seen[name] = true end
check.expose(function() return { seen = seen } end)
check.converges("all agree", 4.5, "seen")
events.run(function()
  if job.total < 4 then return end
  net.broadcast(job.nodes, "item", "m0")
  events.sleep(job.position)
  net.broadcast(job.nodes, "item", "m" .. job.position)
end)"#;

#[test]
fn a_disagreement_is_followed_to_the_loss_of_its_own_entry() {
    let lines = explain(ITEMS, "from 1.9s to 2.1s drop from {2} to {3}", &[]);
    assert_has(&lines, r#"2 > 3  item("m2")"#, "is lost");
    assert_has(&lines, "2 > 1", "seen.m2 = true");
    assert!(!lines.concat().contains("m4"), "{lines:#?}");
}

#[test]
fn a_message_to_a_crashed_node_is_lost() {
    let program = ITEMS
        .replace("messages, {}", "messages, { m0 = true }")
        .replace("4.5", "1.5")
        .replace("job.total < 4", "job.position > 1");
    for arguments in [&[][..], &["links"]] {
        let lines = explain(&program, "from 1.01s to 1.1s crash {2}", arguments);
        assert_has(&lines, r#"1 > 2  item("m1")"#, "is lost");
        assert!(!lines.concat().contains("_link"), "{lines:#?}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_deadline_within_the_backoff_of_tcp_has_a_hint() {
    let violation = hunt(ITEMS, "from 0.9s to 4.4s drop from {1} to {3}", &["links"]);
    assert!(violation["explanation"].to_string().contains("too short for TCP"), "{violation:#}");
}

#[test]
fn a_hunt_that_ends_before_its_only_check_has_checked_nothing() {
    let words = ["hunt", "app.lua", "-n4", "--for=3s", "--count=3"];
    let outcome = Outcome::of(Workspace::with(ITEMS).splay(&words)).ended(5);
    assert!(outcome.err.contains("the run reached its time limit first"), "{outcome:?}");
    let with_invariant =
        ITEMS.replace("events.run", "check.always('true', function() return true end) events.run");
    let outcome = Outcome::of(Workspace::with(&with_invariant).splay(&words)).ended(5);
    assert!(outcome.err.contains("checks held: `true`"), "{outcome:?}");
}

#[test]
fn a_stale_read_has_the_message_that_wrote_its_value() {
    let lines = explain(
        include_str!("explanations/stale_chain.lua"),
        "from 0.5s to 0.6s delay 2.5s from {2} to {3}",
        &[],
    );
    assert_has(&lines, r#"2 > 3  update(1, "first"), sent at"#, r#"value = "first""#);
}

#[test]
fn a_missed_deadline_has_the_last_loss() {
    let program = r#"
        require "splay.base"
        local messages, check = require "splay.messages", require "splay.check"
        local answered = {}
        function messages.on.ask(from, id) messages.send(from, "answer", id) end
        function messages.on.answer(_, id) answered[id] = true end
        events.run(function()
          for id = 1, job.position == 4 and 3 or 0 do
            events.sleep(1)
            messages.send(job.nodes[1], "ask", id)
          end
          if job.position == 4 then check.eventually("any", function() return next(answered) end, 1) end
        end)"#;
    assert_has(&explain(program, "from 0s to 9s drop from {4} to {1}", &[]), "4 > 1  ask(3)", "is lost");
}

#[test]
fn the_answers_to_a_duplicate_are_copies() {
    let program = r#"
        require "splay.base"
        local messages, check, votes = require "splay.messages", require "splay.check", 0
        function messages.on.ask(from) messages.send(from, "vote") end
        function messages.on.vote() votes = votes + 1 end
        check.always("one vote", function() return votes < 2 end)
        events.run(function()
          events.sleep(1)
          if job.position == 1 then messages.send(job.nodes[2], "ask") end
        end)"#;
    let lines = explain(program, "from 0.9s to 1.01s duplicate 100% from {1} to {2}", &[]);
    assert_has(&lines, "2 (2 copies) > 1  vote()", "votes = 2");
}

#[test]
#[ignore = "full tier: slow"]
fn the_last_of_many_faults_has_a_line() {
    let program = r#"
        require "splay.base"
        local journal, starts = require("splay.journal").open "starts"
        journal:append(true)
        if #starts == 7 then require("splay.check").unreachable("too often") end
        events.run(function() events.sleep(9) end)"#;
    let faults: String =
        (1..=7).map(|tenths| format!("from 0.{tenths}s to 0.{tenths}5s crash {{1}}\n")).collect();
    let lines = explain(program, &faults, &[]);
    assert_has(&lines, "3 more faults", "");
    assert_has(&lines, "crash {1} until 0.7", "");
}

/// A single node fails too, but in `send`. The harmless message arrives at the instant of the error.
#[test]
fn an_error_keeps_its_line_and_follows_from_its_own_message() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local messages, is_open, count = require "splay.messages", true, 0
        function messages.on.close() is_open = false end
        function messages.on.use() assert(is_open, "closed") end
        function messages.on.harmless() count = count + 1 end
        events.run(function()
          events.sleep(1)
          for _, kind in ipairs(job.position == 1 and { "close", "use", "harmless" } or {}) do
            messages.send(job.nodes[2], kind)
          end
        end)"#,
    );
    let err = Outcome::of(workspace.splay(&["hunt", "app.lua", "-n2"])).ended(1).err;
    assert!(err.contains("no instance fails: app.lua:4: closed"), "{err}");
    assert!(
        err.contains("close(): is_open = false") && err.contains("1 > 2  use()") && !err.contains("harmless"),
        "{err}"
    );
}

#[test]
fn a_failed_convergence_has_the_restart_and_the_ignored_message() {
    let lines = explain(include_str!("explanations/forgotten_sequence.lua"), "at 1.5s restart {1}", &[]);
    assert_has(&lines, r#"1 starts again: value = "since 1""#, "");
    assert_has(
        &lines,
        r#"1 > 2  publish(3, "since 1") leaves value = "since 0""#,
        "(it reads newest = 3 and returns at app.lua:8)",
    );
    assert_has(&lines, r#"1 > 2  publish(1, "since 0") (app.lua:11): value = "since 0""#, "");
    assert!(!lines.concat().contains("heartbeat"), "{lines:#?}");
}

#[test]
fn a_long_message_keeps_the_field_that_differs() {
    let lines = explain(include_str!("explanations/long_state.lua"), "", &[]);
    assert_has(&lines, "timer of 1 (app.lua:26): pears = 4", "");
    assert_has(&lines, "1 > 2  gossip({…}, {pears = 4}) leaves pears = 9", "");
}

#[test]
fn a_failed_condition_has_the_last_message_of_the_node_that_changed() {
    let lines = explain(include_str!("explanations/long_state.lua"), "", &["condition"]);
    assert_has(&lines, "1 > 3  gossip({…}, {pears = 4}) repairs nothing", "");
}

#[test]
fn nodes_that_differ_and_never_talk_have_a_line() {
    let lines = explain(include_str!("explanations/long_state.lua"), "", &["silent"]);
    assert_has(&lines, "no message between 1 and 2 since 1.000 s", "");
}

#[test]
fn a_timer_that_only_counts_has_no_line() {
    let lines = explain(include_str!("explanations/counting_timer.lua"), "", &[]);
    assert_has(&lines, "1 > 2  beat(): silence = 0", "");
    let timers: Vec<&String> = lines.iter().filter(|line| line.starts_with("timer")).collect();
    assert_eq!(timers, ["timer of 2 (app.lua:15): has_given_up = true"], "{lines:#?}");
}

#[test]
#[ignore = "full tier: slow"]
fn a_set_or_counter_follows_the_update_that_went_wrong() {
    let mut random = splay_model::seed::SplitMix64::new(1);
    for (form, mistakes) in [("set", "skip undo"), ("list", "skip undo"), ("sum", "skip undo add")] {
        for mistake in mistakes.split(' ') {
            let victim = (102 + random.below(5)).to_string();
            let lines = explain(include_str!("explanations/lost_update.lua"), "", &[form, mistake, &victim]);
            assert_has(&lines, &format!("1 > 2  {}({victim})", mistake.replace("skip", "add")), "");
            assert!(!lines.concat().contains("add(109)"), "{form} {mistake} {victim}: {lines:#?}");
        }
    }
}

#[test]
fn a_crash_names_the_bytes_that_the_program_then_misses() {
    for (fault, argument, end) in [
        ("at 1s restart {1} silently", "flush", "last written at 0.500 s (app.lua:14), but not synced"),
        ("at 1s restart {1}", "buffer", "never flushed"),
    ] {
        let violation = hunt(include_str!("explanations/unsynced_log.lua"), fault, &[argument]);
        let left: usize = violation["message"].as_str().unwrap().parse().unwrap();
        let lost: String = ('a'..='z').skip(left).collect();
        let expected = format!("1 loses bytes {} to 26 of file `log`, {lost:?}: {end}", left + 1);
        let lines = violation["explanation"]["lines"].as_array().unwrap();
        assert!(lines.iter().any(|line| line["text"] == expected), "{expected}: {lines:#?}");
    }
}

#[test]
fn a_failed_condition_shows_the_node_that_it_names() {
    let program = include_str!("explanations/late_farewell.lua");
    let lines = explain(program, "", &["hello", "farewell"]);
    assert_has(&lines, "3 > 2  hello()", "known[3] = true");
    assert_has(&lines, "3 > 2  farewell()", "known[3] = nil");
    assert!(!lines.concat().contains("> 1"), "{lines:#?}");
    assert_has(
        &explain(program, "", &["hello", "rejoin+farewell"]),
        "3 > 2  rejoin()",
        r#"known[3] = "again""#,
    );
    assert_has(&explain(program, "", &[]), "from here on, 2 exposes {known = {}}", "");
}

#[test]
fn a_restart_shows_what_was_saved_and_restored() {
    let lines = explain(include_str!("explanations/torn_checkpoint.lua"), "at 1s restart {1}", &[]);
    assert_has(&lines, "timer of 1 (app.lua:16): account.balance = 20 (line 19)", "account.done = 3");
    assert_has(&lines, "1 writes data ending in {balance = 20, done = 3} to file `account`", "");
    assert_has(&lines, "1 starts again", "account = {balance = 20, done = 3}");
}

#[test]
fn a_wrong_change_shows_when_its_guard_was_cleared() {
    let lines = explain(include_str!("explanations/lifted_ban.lua"), "", &[]);
    assert_has(&lines, "1 > 2  ban({}, 2) (app.lua:10): banned = {}", "");
    assert!(!lines.concat().contains("reads shares[7]"), "{lines:#?}");
}

#[test]
fn messages_keep_their_nodes_when_the_first_node_starts_last() {
    let program =
        "require 'splay.base' local messages, check = require 'splay.messages', require 'splay.check'
        function messages.on.hello() check.unreachable('greeted') end
        events.run(function()
          events.sleep(2)
          if job.position == 2 then messages.send(require('splay.nodes').in_job(1), 'hello') end
        end)";
    assert_has(&explain(program, "at 1s join {1}", &[]), "2 > 1  hello()", "");
}

#[test]
fn a_power_failure_names_the_changes_that_a_folder_has_lost() {
    let program = "require 'splay.base'
        local function put(name) local file = io.open(name, 'w') file:write('x') file:sync() file:close() end
        events.run(function()
          if io.open('mark') then
            return io.open('a') and require('splay.check').unreachable('the old name is back')
          end
          put('a') put('b') put('mark')
          os.rename('a', 'c') os.remove('b') io.open('d', 'w'):close()
          events.sleep(9)
        end)";
    let lines = explain(program, "at 1s restart {1} silently", &[]);
    for change in ["the renaming of `a` to `c`", "the removal or truncation of `b`", "the new file `d`"] {
        assert_has(&lines, &format!("1 loses {change}"), "not synced");
    }
}
