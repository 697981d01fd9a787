//! Nothing that only changes Lua's heap may change a simulation: the program's path, the environment, extra allocations
//! and log lines, the collector, the compiler, or whether instances share a Lua state. Each run draws all of these at
//! once, and must send the same packets, print the same lines and measure the same values as a plain run.
//!
//! Set `SPLAY_HEAP_SEED=N` to try other programs and combinations.

use std::fs;

use splay_model::seed::SplitMix64;

use super::folder;
use crate::support::{Outcome, Workspace};

/// Defines `noise()`, which some nodes use to allocate and to print. It must stay on one line, so that errors keep their
/// line numbers.
const NOISE: &str = "local noise do local state, litter = SEED + job.position * 7919, {} \
    local function draw(n) state = state * 48271 % 2147483647 return state % n end \
    local is_noisy = draw(3) > 0 \
    function noise() if is_noisy then \
      litter[draw(9)] = { 'key ' .. draw(50), ('x'):rep(draw(300)), function() end } \
      if draw(40) == 0 then print('noise', litter[draw(9)], draw, io.stdout) end \
    end end noise() end ";

/// Expressions for keys of every type, including objects that all instances of a shared state have in common.
const KEYS: &[&str] = &[
    "'key ' .. math.random(30)",
    "('long'):rep(20) .. math.random(9)",
    "math.random(40)",
    "math.random(9) / 8",
    "math.random(2) == 1",
    "{}",
    "function() return round end",
    "coroutine.create(print)",
    "coroutine.running()",
    "coroutine.wrap(print)",
    "newproxy(true)",
    "require('ffi').new('int[2]')",
    "socket.udp()",
    "io.open('scratch' .. math.random(3), 'a')",
    "pick { io.stdin, io.stdout, io.stderr }",
    "pick(net.nodes())",
    "pick(job.nodes)",
    "job.me",
    "pick { print, pairs, math.floor, math.random, string.format, os.time, io.open, require }",
    "pick { misc.size, misc.dup, events.sleep, net.send, socket.tcp }",
    "pick { net, net.on, misc, events, string, math, job, arg }",
    "pick { require('splay.json'), require('splay.json').encode, require('splay.json').null }",
    "pick { require('splay.rpc').call, require('crypto'), require('splay.layer') }",
    "next(require 'settings')",
    "next(pick { string, math, os, table, misc, net, job, job.me })",
];

/// Things that a program may do on the side, and whose effects used to follow the collector.
const ACTIONS: &[&str] = &[
    "",
    "local peer = pick(job.nodes) local dropped = socket.tcp() dropped:connect(peer.ip, peer.port + 1)",
    "io.open('journal', 'a'):write(round, '\\n') print(#io.open('journal'):read '*a')",
    "net.send(pick(net.nodes()), 'order', { a = 1, b = { c = round, d = 2 }, [round] = 3, ['k' .. round] = 4 })",
    "if math.random(150) == 1 then os.exit(0) end",
];

fn pick<T: Copy>(random: &mut SplitMix64, items: &[T]) -> T {
    items[random.below(items.len() as u32) as usize]
}

fn generate_program(random: &mut SplitMix64) -> String {
    let keys: Vec<String> =
        (0..5).map(|_| format!("function() return ({}) end", pick(random, KEYS))).collect();
    include_str!("every_key.lua")
        .replace("--[[keys]]", &keys.join(",\n  "))
        .replace("--[[actions]]", &[pick(random, ACTIONS), pick(random, ACTIONS)].join("\n    "))
}

/// Makes every named function call `noise()` first.
fn add_noise(source: &str, seed: u32) -> String {
    let mut is_in_string = false;
    let lines = source.lines().map(|line| {
        is_in_string = (is_in_string || line.contains("[[")) && !line.contains("]]");
        let code = line.trim_start();
        let is_header =
            (code.starts_with("function ") || code.starts_with("local function ")) && code.ends_with(')');
        if is_header && !is_in_string { format!("{line} noise();\n") } else { format!("{line}\n") }
    });
    NOISE.replace("SEED", &seed.to_string()) + &lines.collect::<String>()
}

#[derive(PartialEq)]
struct Observed {
    status: Option<i32>,
    lines: Vec<String>,
    checks: serde_json::Value,
    samples: Option<String>,
    packets: Vec<u8>,
}

/// Returns what a run did, and the command that ran it.
fn simulate(source: &str, options: &[&str], variation: Option<&mut SplitMix64>) -> (Observed, String) {
    let workspace = Workspace::new();
    let mut command = workspace.splay(&["sim", "--pcap=run.pcapng"]);
    let (mut place, mut source) = (".".to_owned(), source.to_owned());
    if let Some(random) = variation {
        let name = "x".repeat(1 + random.below(60) as usize);
        place = if random.below(2) == 0 {
            format!("{}/{name}", workspace.path().display())
        } else {
            name.clone()
        };
        fs::create_dir(workspace.path().join(&name)).unwrap();
        command.env("HOME", workspace.path().join(&name)).env("LUA_PATH", format!("/{name}/?.lua;;"));
        source = add_noise(&source, 1 + random.below(1000));
        command.args(pick(
            random,
            &[
                &["--lua-states=separate"][..],
                &["--lua-states=shared"],
                &["--lua-states=shared", "--garbage=10%"],
                &["--lua-states=shared", "--garbage=2000%"],
            ],
        ));
        command.args(pick(random, &[None, Some("--jit")]));
    }
    workspace.write(&format!("{place}/app.lua"), &source);
    workspace.write(
        &format!("{place}/settings.lua"),
        "return { fanout = 3, period = 1, ttl = 4, [7] = 1, mode = 'push' }",
    );
    command.args(options).arg(format!("{place}/app.lua"));
    let shown = format!("{command:?}");
    let outcome = Outcome::of(command);
    let observed = Observed {
        status: outcome.status,
        lines: outcome.out.lines().filter(|line| !line.contains("noise")).map(str::to_owned).collect(),
        packets: packets(&fs::read(workspace.path().join("run.pcapng")).expect(&outcome.err)),
        checks: workspace.summary()["checks"].clone(),
        samples: fs::read_to_string(workspace.path().join("runs/app/latest/samples.csv")).ok(),
    };
    (observed, format!("{shown}\n{}", outcome.err))
}

/// Skips the first block of a capture, which names the program.
fn packets(capture: &[u8]) -> Vec<u8> {
    capture[u32::from_le_bytes(capture[4..8].try_into().unwrap()) as usize..].to_vec()
}

fn assert_heap_does_not_matter(
    name: &str,
    source: &str,
    options: &[&str],
    random: &mut SplitMix64,
) -> Observed {
    let (plain, _) = simulate(source, options, None);
    for _ in 0..3 {
        let (varied, command) = simulate(source, options, Some(random));
        let difference = plain.lines.iter().zip(&varied.lines).find(|(one, other)| one != other);
        assert!(plain == varied, "SPLAY_HEAP_SEED={}: {name} changes: {difference:?}\n{command}", seed());
    }
    plain
}

fn seed() -> u64 {
    std::env::var("SPLAY_HEAP_SEED").map_or(1, |seed| seed.parse().unwrap())
}

fn vary_generated_programs(numbers: std::ops::Range<u64>) {
    for number in numbers {
        let mut random = SplitMix64::keyed(seed(), number);
        let (source, seed) = (generate_program(&mut random), format!("--seed={number}"));
        let options = ["-n4", "--for=8s", "--faults=at 4s restart node 2", &seed];
        let plain = assert_heap_does_not_matter(&source, &source, &options, &mut random);
        assert!(plain.status == Some(0) && plain.lines.len() > 10, "{source}\n{:?}", plain.lines);
    }
}

#[test]
fn a_few_programs_with_every_type_of_key() {
    vary_generated_programs(0..4);
}

#[test]
#[ignore = "full tier: takes ten seconds"]
fn programs_with_every_type_of_key() {
    vary_generated_programs(4..50);
}

#[test]
#[ignore = "full tier: takes fifteen seconds"]
fn bundled_applications() {
    let mut random = SplitMix64::new(seed());
    let mut files: Vec<_> =
        fs::read_dir(folder("../../apps")).unwrap().flatten().map(|file| file.path()).collect();
    files.retain(|file| file.is_file());
    files.sort();
    assert!(files.len() > 20);
    for file in files {
        let seed = format!("--seed={}", random.below(1000));
        let options = ["-n10", "--for=40s", "--bandwidth=10Mbps", "--faults=at 20s restart node 2", &seed];
        let source = fs::read_to_string(&file).unwrap();
        let plain = assert_heap_does_not_matter(&file.display().to_string(), &source, &options, &mut random);
        assert!(plain.packets.len() > 1000, "{} sends nothing", file.display());
    }
}

#[test]
fn seeds_sample_different_orders() {
    let source = "local t = {} for i = 1, 20 do t['key ' .. i] = i end for _, i in pairs(t) do print(i) end";
    let lines = |seed| simulate(source, &[seed], None).0.lines;
    assert_eq!(lines("--seed=1"), lines("--seed=1"));
    assert_ne!(lines("--seed=1"), lines("--seed=2"));
}

#[test]
fn real_sockets_have_a_secret_order() {
    let workspace = Workspace::with(
        "local t = {} for i = 1, 20 do t['key ' .. i] = i end for _, i in pairs(t) do print(i) end",
    );
    let order = || workspace.run(1, &["--seed=1"]).ended(0).lines().join(" ");
    assert_ne!(order(), order());
}

#[test]
fn printed_identities_are_unique_and_the_same_in_both_kinds_of_state() {
    let source = "require 'splay.base' for _ = 1, job.position do print({}, misc.size, socket.tcp()) end";
    let lines = |states| simulate(source, &["-n2", states], None).0.lines;
    let separate = lines("--lua-states=separate");
    assert_eq!(separate, lines("--lua-states=shared"));
    let expected = [
        "table: 0x01000001\tfunction: 0x01000002\ttcp{master}: 0x1000003",
        "table: 0x02000001\tfunction: 0x02000002\ttcp{master}: 0x2000003",
        "table: 0x02000004\tfunction: 0x02000002\ttcp{master}: 0x2000005",
    ];
    assert!(
        separate.len() == 3 && separate.iter().zip(expected).all(|(line, end)| line.ends_with(end)),
        "{separate:?}"
    );
}

#[test]
fn dropped_sockets_and_files_close_when_the_program_collects_garbage() {
    let source = "require 'splay.base'
        events.run(function()
          local server = socket.bind('*', job.me.port)
          local function drop()
            socket.tcp():connect(job.me.ip, job.me.port)
            io.open('note', 'w'):write 'written'
          end
          drop()
          local accepted = server:accept()
          accepted:settimeout(1)
          for _ = 1, 2 do
            for i = 1, 1e5 do drop = { i } end
            print(select(2, accepted:receive()), io.open('note'):read '*a')
            collectgarbage()
          end
        end)";
    for states in ["--lua-states=separate", "--lua-states=shared"] {
        let lines = simulate(source, &[states], None).0.lines;
        assert!(lines[0].ends_with(" timeout\t") && lines[1].ends_with(" closed\twritten"), "{lines:?}");
    }
}

#[test]
fn a_program_that_never_closes_its_sockets_does_not_run_out() {
    let source = "require 'splay.base'
        events.run(function()
          for _ = 1, 70000 do assert(assert(socket.udp()):setsockname('*', 0)) end
          print 'done'
        end)";
    for options in [&[][..], &["--sandbox"]] {
        let lines = simulate(
            &source.replace("70000", if options.is_empty() { "70000" } else { "2000" }),
            options,
            None,
        )
        .0
        .lines;
        assert!(lines.len() == 1 && lines[0].ends_with(" done"), "{options:?}: {lines:?}");
    }
}
