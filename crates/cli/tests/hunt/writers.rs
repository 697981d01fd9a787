//! Tests that explanations name the right writer, mostly with generated programs in which each write has a message of its own.

use splay_model::seed::SplitMix64;

use super::explanations::{assert_has, explain};

/// Ways to keep a value: the declaration in the file, the declaration in the running function, and the name.
const PLACES: [(&str, &str, &str); 6] = [
    ("", "local x = 0", "x"),
    ("local x = 0", "", "x"),
    ("x = 0", "", "x"),
    ("local t = { x = 0 }", "", "t.x"),
    ("", "local t = { inner = { x = 0 } }", "t.inner.x"),
    ("t = { 0 }", "", "t[1]"),
];

/// Ways to fail on the value `NAME`: in the running function, in an old closure, in a new one, and in one that outlives the function.
const READERS: [&str; 4] = [
    "check.unreachable('read', NAME)",
    "fail()",
    "events.thread(function() events.sleep(0.1) check.unreachable('read', NAME) end) events.sleep(1)",
    "events.thread(function() events.sleep(0.1) fail() end)",
];

const STEPS: u64 = 8;

/// Returns a program, and the value after each step. Step 3 is either node 1's call to `w3`, or its answer to node 2's call.
/// There are few values, so some steps change nothing and others bring an earlier value back.
fn generate(
    random: &mut SplitMix64,
    (file, local, name): (&str, &str, &str),
    reader: &str,
) -> (String, Vec<u32>) {
    let (mut handlers, mut sender, mut owner, mut values) =
        (String::new(), String::new(), String::new(), vec![0]);
    for step in 1..=STEPS {
        let value = if step == 1 { 1 } else { 1 + random.below(3) };
        values.push(value);
        if random.below(2) == 0 {
            handlers += &format!("function w{step}(new) {name} = new end\n");
            sender += &format!("at({step}) rpc.call(job.nodes[2], {{ 'w{step}', {value} }})\n");
        } else {
            handlers += &format!("function w{step}() return {value} end\n");
            owner += &format!("at({step}) {name} = rpc.call(job.nodes[1], 'w{step}')\n");
        }
    }
    let program = format!(
        "require 'splay.base'
        local rpc, check = require 'splay.urpc', require 'splay.check'
        local function at(step) events.sleep(job.started + step / 4 - misc.time()) end
        {file}
        events.run(function()
          if job.total < 2 then return end
          {local}
          {handlers}
          local function fail() check.unreachable('read', {name}) end
          rpc.server(job.me)
          if job.position == 1 then {sender} end
          if job.position ~= 2 then return end
          {owner}
          at({STEPS} + 1)
          {}
        end)",
        reader.replace("NAME", name)
    );
    (program, values)
}

fn check_writers(seed: u64, places: &[(&str, &str, &str)]) {
    let mut random = SplitMix64::new(seed);
    for (place, reader) in places.iter().flat_map(|&place| READERS.map(|reader| (place, reader))) {
        let (program, values) = generate(&mut random, place, reader);
        let lines = explain(&program, "", &[]);
        let changes: Vec<usize> =
            (1..values.len()).filter(|&step| values[step] != values[step - 1]).collect();
        let mut credited = Vec::new();
        for line in &lines {
            let Some((event, value)) = line.split_once(&format!("{} = ", place.2)) else { continue };
            let is_true = |step: &&usize| {
                event.contains(&format!("> 2  w{step}")) && value.starts_with(&values[**step].to_string())
            };
            let step = changes.iter().find(is_true);
            credited.push(step.unwrap_or_else(|| panic!("seed {seed}: `{line}` is false in\n{program}")));
        }
        assert_eq!(credited.last().copied(), changes.last(), "seed {seed}: {lines:#?}\n{program}");
    }
}

#[test]
fn a_local_of_a_running_function_is_credited_to_its_last_change() {
    check_writers(0, &PLACES[..1]);
}

#[test]
#[ignore = "full tier: slow"]
fn every_kind_of_variable_is_credited_to_its_last_change() {
    for seed in 1..=3 {
        check_writers(seed, &PLACES);
    }
}

/// Node 1 sends each of the messages in `arg`, half a second apart.
fn sending(handlers: &str) -> String {
    format!(
        "require 'splay.base'
        local messages, check = require 'splay.messages', require 'splay.check'
        {handlers}
        events.run(function()
          for _, kind in ipairs(job.position == 1 and job.total > 1 and arg or {{}}) do
            events.sleep(0.5)
            messages.send(job.nodes[2], kind)
          end
        end)"
    )
}

#[test]
fn a_loop_does_not_assign_the_arguments_of_its_function() {
    let program = sending(
        "local function watch(limit)
          while events.wait('tick', 9) do
            if ticks == limit then check.unreachable('late', limit) end
          end
        end
        function messages.on.watch() watch(2) end
        function messages.on.tick() ticks = (ticks or 0) + 1 events.fire('tick') end",
    );
    let lines = explain(&program, "", &["watch", "tick", "tick"]);
    assert_has(&lines, "1 > 2  watch()", "limit = 2");
}

#[test]
fn a_new_table_is_not_credited_with_later_entries() {
    let program = sending(
        "local t
        function messages.on.fill() kept.b = 2 end
        function messages.on.look() seen = t.b end
        function messages.on.share() kept = { a = 1 } t = kept end
        check.always('unseen', function() return not (seen and t) end)",
    );
    let lines = explain(&program, "", &["share", "fill", "look"]);
    assert!(
        lines.iter().any(|line| line.starts_with("1 > 2  fill()") && line.ends_with("b = 2")),
        "{lines:#?}"
    );
    assert!(!lines.iter().any(|line| line.contains("share()") && line.contains("b = 2")), "{lines:#?}");
}

#[test]
fn an_exposed_change_is_not_credited_to_another_message_of_its_instant() {
    let program = sending(
        "local a, b
        function messages.on.go(from) messages.send(from, 'one') messages.send(from, 'other') end
        function messages.on.one() a = true end
        function messages.on.other() b = true end
        check.expose(function() return { first = a, second = b } end)
        check.global('no first', function(nodes) return not (nodes[1].state or {}).first end)",
    );
    let lines = explain(&program, "", &["go"]);
    assert_has(&lines, "2 > 1  one()", "a = true");
    assert_has(&lines, "1 now exposes first = true", "");
    assert!(!lines.iter().any(|line| line.contains("other()") && line.contains("first")), "{lines:#?}");
}

#[test]
fn values_are_lua_literals() {
    let program = r#"
        require "splay.base"
        local messages, check, rpc = require "splay.messages", require "splay.check", require "splay.urpc"
        local kept
        function put(value) kept = value end
        function messages.on.put(_, value) put(value) end
        check.always("empty", function() return not kept end)
        events.run(function()
          rpc.server(job.me)
          events.sleep(1)
          if job.position > 1 or job.total < 2 then return end
          local value = { ["end"] = { "Zürich's\n", math.huge } }
          if arg[1] then rpc.call(job.nodes[2], { "put", value }) else messages.send(job.nodes[2], "put", value) end
        end)"#;
    let literal = r#"{["end"] = {"Zürich's\n", math.huge}}"#;
    for arguments in [&[][..], &["call"]] {
        assert_has(
            &explain(program, "", arguments),
            &format!("1 > 2  put({literal})"),
            &format!("kept = {literal}"),
        );
    }
}

#[test]
fn a_message_that_waits_at_a_paused_node_has_a_line() {
    let program = sending(
        "local answers = 0
        function messages.on.ask(from) messages.send(from, 'answer') end
        function messages.on.answer() answers = answers + 1 end
        events.thread(function()
          events.sleep(0.8)
          if job.position == 1 and job.total > 1 and answers == 0 then check.unreachable('no answer') end
        end)",
    );
    let lines = explain(&program, "from 0.4s to 2s pause {2}", &["ask"]);
    assert_has(&lines, "1 > 2  ask()", "waits at the paused node");
}

#[test]
fn a_message_that_was_handled_too_late_after_a_pause_has_a_line() {
    let program = sending(
        "local renewed
        function messages.on.renew() if misc.time() - job.started < 0.6 then renewed = true end end
        events.thread(function()
          events.sleep(1)
          if job.position == 2 and not renewed then check.unreachable('expired') end
        end)",
    );
    assert_has(
        &explain(&program, "from 0.4s to 0.7s pause {2}", &["renew"]),
        "1 > 2  renew()",
        "sent at 0.500 s",
    );
}

/// Three clients write, and the first copy of one put is so late that it undoes the later ones. Then everybody reads.
#[test]
#[ignore = "full tier: slow"]
fn a_stale_read_has_its_write_among_many_of_the_same_kind() {
    for value in [
        "100 + n",
        "n",
        "'v' .. n",
        "('long'):rep(9) .. n",
        "{ version = n }",
        "{ n, 0, 0, 0, 0, 0, 0, 0, 0 }",
    ] {
        let program = include_str!("explanations/resent_put.lua").replace(r#""v" .. n"#, value);
        let lines = explain(&program, "from 0.2s to 0.201s delay 2s from {2} to {1}", &[]);
        let is_late_copy = |line: &String| {
            line.starts_with(r#"2 > 1  request(1, "put""#) && line.contains("sent at 0.200 s: stored")
        };
        assert!(lines.iter().any(is_late_copy), "{value}: {lines:#?}");
    }
}

/// Reads 3 and 4 return the same value at the same instant. Read 3 overlaps the newer write, so only read 4 is stale.
#[test]
fn a_pause_shows_the_messages_of_the_stale_read() {
    let lines =
        explain(include_str!("explanations/paused_cache.lua"), "from 1.445s to 3.056s pause {2}", &[]);
    assert_has(&lines, "2 > 3  got(4, 101)", "read() -> 101");
    assert_has(&lines, "1 > 2  update(2)", "sent at 1.500 s");
}

#[test]
fn a_small_number_is_not_rounded_to_zero() {
    let program = sending(
        "local x = 0
        function messages.on.set() x = 0.00001 end
        check.always('zero', function() return x == 0 end)",
    );
    assert_has(&explain(&program, "", &["set"]), "1 > 2  set()", "x = 0.00001");
}
