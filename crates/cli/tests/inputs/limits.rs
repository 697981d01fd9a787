//! The limits in docs/limits.md, from both sides, and inputs whose cost must not grow with parts that the run never uses.
//!
//! Each command runs under a cap on its memory and CPU time, so one that expands its input first fails instead of passing slowly.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;

use assert_cmd::Command;

use crate::support::{Outcome, Workspace};

const MIB: u64 = 1 << 20;

const IDLE: &str = "require 'splay.base' events.run(function() events.sleep(100) end)";

/// Runs `splay WORDS` in a shell, with this much memory for its data.
fn capped(workspace: &Workspace, megabytes: u32, words: &str) -> Outcome {
    capped_for(workspace, 20, megabytes, words)
}

fn capped_for(workspace: &Workspace, seconds: u32, megabytes: u32, words: &str) -> Outcome {
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("ulimit -d {megabytes}000 && ulimit -t {seconds} && exec \"$0\" {words}"));
    command.arg(assert_cmd::cargo::cargo_bin("splay")).current_dir(workspace.path());
    Outcome::of(command)
}

#[track_caller]
fn assert_refused(workspace: &Workspace, words: &str, status: i32, reason: &str) {
    let err = capped(workspace, 200, words).ended(status).err;
    assert!(err.contains(reason) && err.len() < 3000, "{words}: {err:.3000}");
}

/// Creates a file that takes no room on the disk, with zeros between its two ends.
fn sparse(workspace: &Workspace, name: &str, bytes: u64, start: &[u8], end: &[u8]) {
    let file = File::create(workspace.path().join(name)).unwrap();
    file.set_len(bytes).unwrap();
    file.write_all_at(start, 0).unwrap();
    file.write_all_at(end, bytes - end.len() as u64).unwrap();
}

/// Commands that read a text from `big`, and the limit in MiB.
const TEXTS: [(&str, u64); 7] = [
    ("sim app.lua --faults big", 128),
    ("sim app.lua --churn big", 128),
    ("sim app.lua --faults 'at 0s uplink trace big'", 128),
    ("sim app.lua --schedule big", 128),
    ("submit app.lua --config big", 16),
    ("sim app.lua --topology big", 2048),
    ("churn convert big", 2048),
];

#[test]
fn a_file_beyond_its_limit_is_refused_unread() {
    let workspace = Workspace::with(IDLE);
    for (words, limit) in TEXTS {
        sparse(&workspace, "big", limit * MIB + 1, b"", b"");
        assert_refused(&workspace, words, 3, &format!("may have at most {limit} MiB"));
    }
    sparse(&workspace, "big.lua", 128 * MIB + 1, b"", b"");
    workspace.write("user.lua", "require 'big'");
    workspace.write("loader.lua", "dofile 'big.lua'");
    for (words, status) in [
        ("sim big.lua", 3),
        ("run big.lua", 3),
        ("lua big.lua", 3),
        ("check big.lua", 3),
        ("nbd big.lua", 3),
        ("check user.lua", 3),
        ("lua user.lua", 1),
        ("lua loader.lua", 1),
    ] {
        assert_refused(&workspace, words, status, "a Lua file may have at most 128 MiB");
    }
    sparse(&workspace, "big.json", 256 * MIB + 1, b"[", b"]");
    assert_refused(&workspace, "check big.json", 4, "at most 256 MiB");
    sparse(&workspace, "view.json", 3000 * MIB, b"", b"");
    assert_refused(&workspace, "plot view.json ring", 3, "expected value at line 1");
}

#[test]
#[ignore = "full tier: slow"]
fn a_file_at_its_limit_is_read() {
    let workspace = Workspace::with(IDLE);
    for (words, limit) in TEXTS {
        // Only a command that has read the file knows what it is.
        sparse(&workspace, "big", limit * MIB, b"\x1f\x8b", b"");
        let err = capped(&workspace, if limit > 1000 { 4000 } else { 1000 }, words).err;
        assert!(err.contains("unpack it with `gunzip`"), "{words}: {err}");
    }
    sparse(&workspace, "big.json", 256 * MIB, b"[", b"]");
    assert!(capped(&workspace, 1000, "check big.json").ended(4).err.contains("it has bytes of value 0"));
    sparse(&workspace, "big.lua", 128 * MIB, b"return 7 --", b"\n");
    assert_eq!(capped(&workspace, 2000, "lua -e 'print((require \"big\"))'").ended(0).out, "7\n");
}

#[test]
#[ignore = "full tier: slow"]
fn large_scripts_and_traces_are_refused_before_they_expand() {
    let workspace = Workspace::with(IDLE);
    let events = "more than 5000000 starts and stops";
    for (option, script, reason) in [
        ("--churn", "at 0s join 2500000\nat 1s join 2500001".to_owned(), events),
        ("--churn", "at 0s join 1000\nfrom 0s to 30d const churn 10% per 1m".to_owned(), events),
        ("--churn", "at 0s join 1000\nfrom 0s to 30d sessions exponential(mean 1m)".to_owned(), events),
        ("--churn", "0\n".repeat(5_000_001), "more than 5000000 nodes"),
        ("-n 2 --faults", "from 0s to 100001s every 1s pause {1}".to_owned(), "more than 100000 times"),
        ("-n 2 --faults", "from 0s to 1d every 1s pause {1}\n".repeat(2315), "more than 200000000 faults"),
        ("-n 2 --faults", "from 0s to 1d every 1s uplink 1Mbps\n".repeat(12), "more than 1000000 changes"),
        ("-n 100 --faults", "from 0s to 1d every 1s leave {1..100}".to_owned(), events),
    ] {
        workspace.write("script", &script);
        assert_refused(&workspace, &format!("sim app.lua {option} script"), 4, reason);
    }
    for topology in
        ["star:n=5000001", "scale-free:n=100000,m=90000", "transit-stub:stubs=99999,stub-size=99999"]
    {
        assert_refused(
            &workspace,
            &format!("sim app.lua --topology {topology}"),
            2,
            "more than 5000000 links",
        );
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_short_run_pays_nothing_for_the_rest_of_a_long_script() {
    let workspace = Workspace::with(IDLE);
    let mut chain = "group g0 = {1}\n".to_owned();
    for group in 0..30_000 {
        chain += &format!("group g{} = g{group}\n", group + 1);
    }
    for (script, faults) in [
        ("from 0s to 1d every 1s for 0.5s pause {1}\n".repeat(2314), 2 * 2314),
        (chain + "at 0.2s pause g30000 for 0.1s", 2),
    ] {
        workspace.write("script", &script);
        capped(&workspace, 200, "sim app.lua -q -n 2 --for 0.9s --faults script").ended(0);
        assert_eq!(workspace.result("events.jsonl").matches(r#""event":"fault""#).count(), faults);
    }
}

#[test]
fn an_error_never_prints_a_huge_line() {
    let workspace = Workspace::with(IDLE);
    let word = "x".repeat(200_000);
    for (words, text, status) in [
        ("sim app.lua --faults long.lua", format!("at {}1s crash 1", "(".repeat(200_000)), 4),
        ("sim app.lua --faults long.lua", format!("at 1s crash {}", "all where `1` ".repeat(20_000)), 4),
        ("sim app.lua --faults long.lua", format!("at 1s crash {word}"), 4),
        ("sim app.lua --churn long.lua", format!("0 1{word}"), 4),
        ("sim app.lua --topology long.lua", format!("0,1\n1,{word}"), 4),
        ("submit app.lua --config long.lua", format!("{word} = 1"), 4),
        ("sim long.lua", format!("local 'a{word}'"), 4),
    ] {
        workspace.write("long.lua", &text);
        assert_refused(&workspace, words, status, "long.lua:");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_value_that_repeats_its_parts_is_refused_before_it_fills_the_memory() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local rpc, messages, benc = require 'splay.rpc', require 'splay.messages', require 'splay.benc'
        local function doubled(value, times)
          for _ = 1, times do value = { value, value } end
          return value
        end
        local function copies(value, count)
          local list = {}
          for i = 1, count do list[i] = value end
          return list
        end
        local text = ('x'):rep(2^20)
        local cycle = { copies(text, 10) }
        cycle[2] = cycle
        function endless() return doubled({}, 40) end
        rpc.server(job.me.port)
        events.run(function()
          for _, value in ipairs { doubled({}, 40), copies(text, 258), cycle } do
            print(select(-1, pcall(rpc.call, job.me, { 'type', value })))
            print(select(-1, pcall(benc.encode, value)))
            print(select(-1, pcall(require('cjson').encode, value)))
          end
          print(select(-1, pcall(benc.encode, copies(messages.sized(2^20), 258))))
          print(select(-1, rpc.call(job.me, 'endless')))
          print(select(-1, pcall(messages.send, job.me, 'kind', doubled({}, 40))))
          print(#benc.encode(copies(text, 20)))
          os.exit(0)
        end)",
    );
    let outcome = capped(&workspace, 300, "sim app.lua -n 1").ended(0);
    let [refusals @ .., message, accepted] = &outcome.lines()[..] else { panic!("{outcome:#?}") };
    assert_eq!(refusals.len(), 11, "{outcome:#?}");
    assert!(refusals.iter().all(|line| line.contains("they take more than 256 MiB")), "{outcome:#?}");
    assert!(message.contains("more than 65"), "{message}");
    assert_eq!(*accepted, (2 + 20 * (MIB + 8)).to_string());
    workspace.write(
        "app.lua",
        "local text, list = ('x'):rep(2^20), {} for i = 1, 257 do list[i] = text end
        print(#require('splay.benc').encode(list))",
    );
    assert_eq!(capped(&workspace, 2000, "lua app.lua").ended(0).out, format!("{}\n", 2 + 257 * (MIB + 8)));
}

#[test]
fn a_recording_is_refused_before_it_expands_too_far() {
    let workspace = Workspace::with("print 'hello'");
    capped(&workspace, 200, "sim app.lua --record good.rec").ended(0);
    let good = std::fs::read(workspace.path().join("good.rec")).unwrap();
    let number_at =
        |from_end: usize| u32::from_le_bytes(*good[good.len() - from_end..].first_chunk().unwrap());
    let entries = &good[..good.len() - 8 - 16 - number_at(16) as usize];

    // Another frame of entries, whose only one claims 128 MiB and a byte.
    let long_entry = zstd::encode_all(&[0, 2, 1, 0x81, 0x80, 0x80, 0x40][..], 1).unwrap();
    std::fs::write(workspace.path().join("bad.rec"), [entries, &long_entry].concat()).unwrap();
    assert_refused(&workspace, "replay bad.rec --list", 3, "an entry expands to more than 128 MiB");

    // One that claims a byte less is read, and turns out to be cut off.
    let longest_entry = zstd::encode_all(&[0, 2, 1, 0x80, 0x80, 0x80, 0x40][..], 1).unwrap();
    std::fs::write(workspace.path().join("bad.rec"), [entries, &longest_entry].concat()).unwrap();
    let cut = capped(&workspace, 1000, "replay bad.rec --list");
    assert!(cut.out.contains("hello") && !cut.err.contains("expands"), "{cut:#?}");

    let mut bad = File::create(workspace.path().join("bad.rec")).unwrap();
    bad.write_all(&good).unwrap();
    for (claimed, reason) in [(128 * MIB + 1, "expand to more than 128 MiB"), (10, "EOF while parsing")] {
        bad.write_all_at(&(claimed as u32).to_le_bytes(), good.len() as u64 - 20).unwrap();
        assert_refused(&workspace, "replay bad.rec", 3, reason);
    }
    capped(&workspace, 200, "replay good.rec").ended(0);
}

#[test]
#[ignore = "full tier: slow"]
fn the_linter_skips_generated_data_and_takes_many_globals() {
    let workspace = Workspace::with("print(#require 'data')");
    workspace.write("data.lua", &format!("return {{ {} }}", "100,".repeat(600_000)));
    assert_eq!(capped(&workspace, 200, "sim app.lua").ended(0).lines(), ["600000"]);
    let err = capped(&workspace, 400, "check app.lua").ended(0).err;
    assert!(err.contains("data.lua: only its syntax was checked, because it has more than 2 MiB"), "{err}");
    workspace.write("data.lua", &format!("return {{ {}\n,, }}", "100,".repeat(600_000)));
    assert!(capped(&workspace, 400, "check app.lua").ended(1).out.contains("data.lua:2:"));

    let lines = String::from_iter((0..30_000).map(|number| format!("value{number} = other{number}\n")));
    workspace.write("app.lua", &lines);
    assert!(
        capped(&workspace, 1000, "check app.lua").ended(1).out.ends_with("30000 findings in 1 of 1 file\n")
    );
}

#[test]
#[ignore = "full tier: slow"]
fn a_convergence_check_rarely_reads_a_growing_state_before_its_deadline() {
    for (mistake, status, verdict) in [("", 0, "checks held"), ("items[job.position] = nil", 1, "violated")] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base'
            local check, items, reads = require 'splay.check', {{}}, 0
            check.expose(function() reads = reads + 1 return items end)
            events.run(function()
              for i = 1, 20000 do items[i] = i check.converges('it', 2) events.sleep(0.01) end
              print(reads)
              {mistake} events.sleep(5)
            end)"
        ));
        let outcome = capped(&workspace, 200, "sim app.lua -n 2").ended(status);
        assert!(outcome.err.contains(verdict) && !outcome.err.contains("every few steps"), "{outcome:#?}");
        assert!(outcome.lines()[0].parse::<u32>().unwrap() < 5000, "{outcome:#?}");
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn scripts_and_traces_at_their_limits_work() {
        let workspace = Workspace::with(IDLE);
        for (script, summary) in [
            ("at 0s join 2500000\nat 1s leave 2500000".to_owned(), "2500000 joins, 2500000 leaves"),
            ("0\n".repeat(5_000_000), "5000000 nodes"),
        ] {
            workspace.write("script", &script);
            let outcome = capped_for(&workspace, 100, 3000, "churn check script").ended(0);
            assert!(outcome.out.contains(summary), "{outcome:#?}");
        }
        for (script, event, count) in [
            ("from 1s to 100001s every 1s uplink 1Mbps\n".repeat(10), r#""event":"fault""#, 10),
            ("from 1s to 50001s every 1s leave {1..100}".to_owned(), r#""event":"churn""#, 200),
        ] {
            workspace.write("script", &script);
            capped(&workspace, 1000, "sim app.lua -q -n 100 --for 1.5s --faults script").ended(0);
            assert_eq!(workspace.result("events.jsonl").matches(event).count(), count);
        }
    }

    #[test]
    #[ignore = "long tier"]
    fn the_largest_generated_topology_works() {
        let workspace = Workspace::with(IDLE);
        capped_for(&workspace, 200, 8000, "sim app.lua -n 2 --for 1s --topology star:n=5000000").ended(0);
    }
}
