//! Tests reliable links that share a connection with their peer's, and that carry large messages.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use super::{numbers, simulate};
use crate::support::{Outcome, Workspace};

/// Its sender, its receiver and its identifier.
type Message<'a> = (&'a str, &'a str, &'a str);

/// Checks the output of `links.lua`: every message arrives, unless a later report says that its link broke. Returns the
/// number of links that broke before the end.
fn account(outcome: &Outcome, may_vanish: &str) -> usize {
    assert!(!outcome.err.contains("died"), "{}", outcome.err);
    let (mut in_flight, mut excused) = (BTreeSet::new(), BTreeSet::<Message<'_>>::new());
    let (mut received, mut breaks, mut is_done) = (BTreeSet::new(), 0, false);
    for line in outcome.lines() {
        let [event, from, to, id] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
        match event {
            "sent" => assert!(in_flight.insert((from, to, id))),
            "got" => assert!(received.insert((from, to, id))),
            "broken" if !is_done => {
                breaks += 1;
                excused.extend(in_flight.iter().filter(|sent| (sent.0, sent.1) == (from, to)));
            }
            _ => is_done = true,
        }
    }
    assert!(received.len() > 50 && received.is_subset(&in_flight), "a withdrawn message has arrived");
    // A crashed node can't be told of its own losses, and a peer that never spoke confirms a close by ending the connection.
    let is_lost = |sent: &&Message<'_>| !excused.contains(*sent) && ![sent.0, sent.1].contains(&may_vanish);
    assert_eq!(
        in_flight.difference(&received).filter(is_lost).collect::<Vec<_>>(),
        Vec::<&Message<'_>>::new()
    );
    breaks
}

#[test]
#[ignore = "full tier: slow"]
fn messages_arrive_once_and_in_order_while_both_ends_open_and_close_links() {
    let workspace = Workspace::with(include_str!("links.lua"));
    let networks = ["--latency 10ms", "--jitter 8ms --loss 2%", "--bandwidth 20Mbps"];
    for seed in 0..24 {
        let line = format!("-n 3 --seed {seed} {} -- 3 300", networks[seed % 3]);
        assert_eq!(account(&simulate(&workspace, &line, &[]).ended(0), ""), 0, "{line}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_link_that_loses_a_message_breaks() {
    let workspace = Workspace::with(include_str!("links.lua"));
    let settings = [
        ("--groups=home=1:nat", ""),
        ("--faults=at 1s restart {3}\nat 2s restart {3} silently", "3"),
        ("--faults=from 1s to 100s partition {1}", ""),
    ];
    for seed in 0..9 {
        let (setting, may_vanish) = settings[seed % 3];
        let outcome =
            simulate(&workspace, &format!("-n 4 --seed {seed}"), &[setting, "--", "3", "400"]).ended(0);
        assert!(account(&outcome, may_vanish) > 0, "{setting}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn messages_arrive_once_and_in_order_on_real_sockets() {
    let workspace = Workspace::with(include_str!("links.lua"));
    for network in [&["--workers", "1"][..], &["--workers", "1", "--latency", "2ms"]] {
        assert_eq!(account(&workspace.run(3, &[network, &["--", "3", "4"]].concat()).ended(0), ""), 0);
    }
}

#[test]
fn a_reply_does_not_cut_off_the_last_messages_of_a_program_that_has_ended() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local links = require("splay.messages").reliable()
        function links.broken() end
        function links.on.part(from, bytes)
          print(#bytes)
          links.send(from, "thanks")
        end
        events.run(function()
          events.sleep(1)
          if job.position == 1 then return end
          for _, size in ipairs { 1, 100000 } do links.send(job.first, "part", ("x"):rep(size)) end
          events.exit()
        end)"#,
    );
    assert_eq!(simulate(&workspace, "-n 2 --bandwidth 1Mbps", &[]).ended(0).lines(), ["1", "100000"]);
}

/// Node 1 greets node 2, which much later sends a last message and closes its link. Node 1 may be `{busy}` meanwhile.
fn last_word(busy: &str, line: &str, faults: &str) -> Vec<String> {
    let workspace = Workspace::with(&format!(
        r#"require "splay.base"
        local messages = require "splay.messages"
        local links, all = messages.reliable(), messages.nodes()
        function links.on.hello() end
        function links.on.last() print "delivered" end
        function links.broken() if job.position == 2 then print "broken" end end
        events.run(function()
          events.sleep(1)
          if misc.time() < job.started + 2 then {busy} end
          if job.position == 1 then return end
          events.sleep(tonumber(arg[1]))
          links.send(all[1], "last")
          links.close(all[1])
        end)"#
    ));
    let outcome =
        simulate(&workspace, "-n 2", &[&["--faults", faults][..], &Vec::from_iter(line.split(' '))].concat());
    outcome.ended(0).lines().into_iter().map(str::to_owned).collect()
}

#[test]
fn a_close_is_only_confirmed_by_a_peer_that_has_delivered_the_messages() {
    let greets = r#"if job.position == 1 then links.send(all[2], "hello") end"#;
    assert_eq!(last_word(greets, "-- 100", "at 5s restart {1} silently"), ["broken"]);
    let only_listens =
        r#"if job.position == 2 then links.send(all[1], "hello") else events.sleep(1.01) os.exit() end"#;
    assert_eq!(last_word(only_listens, "--latency 50ms -- 1", "at 900s delay 1ms"), ["broken"]);
    let leaves = r#"if job.position == 1 then links.send(all[2], "hello", ("x"):rep(1e6)) events.sleep(1) events.exit() end"#;
    assert_eq!(last_word(leaves, "--bandwidth 1Mbps -- 2", "at 900s delay 1ms"), ["broken"]);
}

#[test]
fn a_link_that_has_timed_out_after_a_simultaneous_dial_is_replaced() {
    let both = r#"links.send(all[3 - job.position], "hello") events.sleep(9)
        if job.position == 2 then links.send(all[1], "hello") end"#;
    assert_eq!(last_word(both, "-- 1500", "from 5s to 1200s partition {1}"), ["broken", "delivered"]);
}

#[test]
fn an_idle_link_to_a_dead_peer_does_not_hold_up_the_end() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local links = require("splay.messages").reliable()
        function links.on.hello() end
        events.run(function()
          events.sleep(0.1)
          links.send(job.first, "hello")
          events.sleep(2)
          events.exit()
        end)"#,
    );
    simulate(&workspace, "-n 2 --faults", &["at 1s crash {1} silently"]).ended(0);
    // The two sleeps, and the 0.1 s of `events.exit`.
    assert_eq!(workspace.summary()["duration_seconds"], 2.2);
}

#[test]
fn a_long_receive_shows_its_progress_and_keeps_it_after_a_timeout() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local socket = require "splay.socket"
        events.run(function()
          if job.position == 1 then
            local server = assert(socket.bind("*", job.me.port))
            return server:accept():send(("x"):rep(300000))
          end
          events.sleep(0.1)
          local stream = assert(socket.connect(job.first.ip, job.first.port))
          events.thread(function() events.sleep(1) print((stream:getstats())) end)
          stream:settimeout(2)
          local _, _, part = stream:receive(300000)
          stream:settimeout(20)
          print(#part)
          print(#stream:receive(300000, part))
        end)"#,
    );
    let found = numbers(&simulate(&workspace, "-n 2 --bandwidth 200kbps", &[]).ended(0));
    // 25,000 bytes a second, less the headers and the segment on each of the two links.
    assert!(
        (19.55e3..22.75e3).contains(&found[0]) && (43.55e3..46.85e3).contains(&found[1]) && found[2] == 3e5,
        "{found:?}"
    );
}

#[test]
fn a_withdrawn_message_is_neither_sent_nor_dropped() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local messages = require "splay.messages"
        local links, all = messages.reliable(), messages.nodes()
        function links.on.block(_, name) print(job.position .. name) end
        events.run(function()
          events.sleep(1)
          if job.position > 1 then return end
          local first = links.offer({ all[2], all[3] }, "block", "a", ("x"):rep(500000))
          local second = links.offer({ all[2], all[3] }, "block", "b", ("x"):rep(500000))
          events.sleep(0.05)
          assert(not links.withdraw(all[2], first) and links.withdraw(all[2], second))
          assert(not links.withdraw(all[2], second) and not links.withdraw(all[1], second))
        end)"#,
    );
    let outcome = simulate(&workspace, "-n 3 --bandwidth 10Mbps", &[]).ended(0);
    assert_eq!(BTreeSet::from_iter(outcome.lines()), ["2a", "3a", "3b"].into());
    let counts = &workspace.summary()["messages"]["block"];
    assert_eq!([&counts["sent"], &counts["received"], &counts["dropped"]], [3, 3, 0]);
}

/// Node 3's downlink is slow, so node 2's IDONTWANT reaches it before the publisher's block does.
#[test]
fn gossipsub_does_not_forward_a_block_to_a_peer_that_has_declined_it() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local channel = require("gossipsub").start { deliver = function() print "got" end }
        events.run(function()
          events.sleep(5)
          if job.position == 1 then channel:broadcast(("x"):rep(200000)) end
        end)"#,
    );
    for (setting, copies) in [("gossipsub.idontwant=false", 4), ("gossipsub.idontwant=true", 3)] {
        let line = "-n 3 --seed 1 --for 15s --groups fast=2,slow=1:down=2Mbps --";
        assert_eq!(simulate(&workspace, line, &[setting]).ended(0).lines().len(), 3);
        assert_eq!(workspace.summary()["messages"]["gossipsub.publish"]["sent"], copies, "{setting}");
    }
}

#[expect(clippy::zombie_processes, reason = "wait4 reaps it")]
fn peak_memory_bytes(workspace: &Workspace, words: &[&str]) -> f64 {
    let mut command = Command::new(assert_cmd::cargo::cargo_bin("splay"));
    let child = command.current_dir(workspace.path()).args(words).stderr(Stdio::null()).spawn().unwrap();
    // SAFETY: all zeros are a valid `rusage`, and both pointers are to local variables.
    let (status, usage) = unsafe {
        let (mut status, mut usage) = (0, std::mem::zeroed::<libc::rusage>());
        libc::wait4(child.id() as i32, &raw mut status, 0, &raw mut usage);
        (status, usage)
    };
    assert_eq!(status, 0);
    usage.ru_maxrss as f64 * 1024.0
}

/// Each receiver gets a different message with the same block in it. Copies would take 400 MB at each end.
#[test]
#[ignore = "full tier: slow"]
fn receivers_of_one_large_string_share_its_bytes() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local messages = require "splay.messages"
        local links = messages.reliable()
        local function block() return ("0123456789"):rep(tonumber(arg[1]) / 10) end
        function links.on.block(_, number, body) assert(number == job.position and body.bytes == block()) end
        events.run(function()
          events.sleep(1)
          if job.position > 1 then return end
          for number, node in ipairs(messages.nodes()) do links.send(node, "block", number, { bytes = block() }) end
        end)"#,
    );
    let megabytes = |size| {
        let peak = peak_memory_bytes(&workspace, &["sim", "app.lua", "-n", "400", "--", size]);
        assert_eq!(workspace.summary()["messages"]["block"]["received"], 400);
        peak / 1e6
    };
    let growth = megabytes("1000000") - megabytes("10");
    assert!(growth < 100.0, "{growth} MB");
}
