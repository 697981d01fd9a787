//! Starts every command that listens, and checks who can use it against the table in the manual.
//!
//! Each command gets a network namespace of its own, so every socket in there is one of its sockets, including any that nobody has
//! thought of. A visitor tries each of them, once from a second namespace and once from another account.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::thread::{LinkNameSpaceType, UnshareFlags};

use super::script;
use crate::support::testbed::{app, programs};
use crate::support::{Outcome, Running, Workspace, is_installed};

const NOBODY: u32 = 65_534;
const SERVER: &str = "192.0.2.1";

/// Serves calls and messages, and says so.
const NODE: &str = r#"require "splay.base"
job = job or require("splay.utils").generate_job(1, 1, 20001)
local messages = require "splay.messages"
function answer() return 42 end
function messages.on.question(from) messages.send(from, "answer") end
events.run(function()
  assert(require("splay.rpc").server(job.me.port))
  assert(require("splay.urpc").server(job.me.port))
  print "serving"
  io.stdout:flush()
end)"#;

const WEB_SERVER: &str = r#"require "splay.base"
events.run(function()
  assert(require("splay.net").server(8080, function(client)
    repeat until (client:receive() or "") == ""
    client:send("HTTP/1.0 200 OK\r\n\r\n")
  end))
  print "serving"
end)"#;

const PERMANENT_TESTBED: &str = "
    splay-controller serve --data controller --url https://192.0.2.1:8443 >controller.out 2>&1 &
    await 'grep password controller.out'
    echo long-enough-words | splay-controller user passwd admin --password-stdin --data controller
    fingerprint=$(grep -oE '[0-9a-f]{64}' controller.out | head -n 1)
    echo long-enough-words | splay login 192.0.2.1:8443 -u admin --password-stdin --fingerprint $fingerprint
    splay join-tokens add >token
    splayd run --join @token --data-directory splayd --address 192.0.2.1 >splayd.out 2>&1 &
    splay submit node.lua --etcd --wait";

/// The first column of the manual's table, with the commands that it stands for, and what they print once they're ready.
const SCENES: [(&str, &str, &str); 14] = [
    ("`splay run`: calls, messages and the store", "splay run node.lua -n 2", "serving"),
    ("`splay run`: calls, messages and the store", "splay run node.lua --attach", "serving"),
    ("`splay run`: the program's own sockets", "splay run web.lua", "serving"),
    ("`splay lua`", "splay lua node.lua", "serving"),
    ("a testbed, and its jobs", "splay up -n 1 --exec splay submit node.lua --etcd --wait", "serving"),
    ("`--on`, with or without `--detach`", "splay run node.lua -n 1 --on ssh:a", "serving"),
    (
        "`--on`, with or without `--detach`",
        "splay run node.lua -n 1 --on ssh:a --detach; splay follow",
        "serving",
    ),
    ("a testbed, and its jobs", PERMANENT_TESTBED, "serving"),
    (
        "the trace viewer",
        "splay sim node.lua --for 1s --record a.rec >/dev/null; splay replay a.rec --page",
        "http:",
    ),
    ("`splay objstore serve`", "splay objstore serve --port 7480", "serving"),
    ("`splay etcd`", "splay etcd", "http:"),
    ("`splay nbd`", "splay nbd -P /dev/stdout disk.lua", "^[0-9]"),
    ("`splay nbd`", "splay nbd -p 10810 disk.lua --run 'echo serving; sleep 200'", "serving"),
    (
        "`splay traffic`",
        "while :; do splay traffic tcp_rr & await 'ss -tlH | grep .'; echo serving; wait; done",
        "serving",
    ),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    No,
    WithKey,
    Yes,
}

fn manual() -> BTreeMap<String, [Access; 2]> {
    let page = std::fs::read_to_string(app("docs/operating/security.md")).unwrap();
    let section = page.split("## Who may do what").nth(1).unwrap();
    let access = |cell: &str| match cell.trim() {
        "no" => Access::No,
        "only with a key" => Access::WithKey,
        "yes" => Access::Yes,
        other => panic!("`{other}` is no kind of access"),
    };
    let mut table = BTreeMap::new();
    for row in
        section.lines().skip_while(|line| !line.starts_with("|-")).skip(1).take_while(|line| !line.is_empty())
    {
        let cells: Vec<&str> = row.split('|').collect();
        table.insert(cells[1].trim().to_owned(), [access(cells[2]), access(cells[3])]);
    }
    table
}

fn shell(line: &str) -> String {
    let output = Command::new("sh").args(["-ec", line]).env("PATH", "/usr/sbin:/usr/bin:/bin").output();
    Outcome::from(output.unwrap()).ended(0).out
}

/// Moves this thread to a new network namespace, and returns that.
fn new_network() -> File {
    // SAFETY: the threads keep sharing their descriptors.
    unsafe { rustix::thread::unshare_unsafe(UnshareFlags::NEWNET) }.unwrap();
    shell("ip link set lo up");
    File::open("/proc/thread-self/ns/net").unwrap()
}

fn enter(network: &File) {
    use std::os::fd::AsFd;
    rustix::thread::move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
}

/// Runs a command line of `splay`, whose folder the account may be unable to enter.
fn splay_as(user: u32, words: &[String], input: &str) -> Outcome {
    let program = File::open(programs()).unwrap();
    let mut command = Command::new(format!("/proc/self/fd/{}", program.as_raw_fd()));
    command.args(words).uid(user).gid(user).current_dir("/");
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    child.wait_with_output().unwrap().into()
}

/// `sockets` are words such as `tcp:80`.
fn visit(row: &str, user: u32, host: &str, sockets: &BTreeSet<String>) -> Access {
    if row == "`splay traffic`" {
        // It serves one client, so the other protocols would use up its turn.
        let words = ["traffic", "tcp_rr", "-c", "-l", "1", "-H", host].map(str::to_owned);
        return if splay_as(user, &words, "").status == Some(0) { Access::Yes } else { Access::No };
    }
    let words: Vec<String> =
        ["lua", "-", host].map(str::to_owned).into_iter().chain(sockets.clone()).collect();
    let seen = splay_as(user, &words, include_str!("visitor.lua")).ended(0).out;
    let mut curl = Command::new("curl");
    curl.args(["--insecure", "--silent", "--parallel", "--max-time", "1", "--write-out", "<%{http_code}>"]);
    for port in sockets.iter().filter_map(|socket| socket.strip_prefix("tcp:")) {
        curl.arg(format!("http://{host}:{port}/{{,v2/keys}}"))
            .arg(format!("https://{host}:{port}/api/v1/jobs"));
    }
    let pages = Outcome::from(curl.uid(user).gid(user).output().unwrap()).out;
    match (seen.contains("used") || pages.contains("<200>"), seen.contains("reached")) {
        (true, _) => Access::Yes,
        (false, true) => Access::WithKey,
        (false, false) => Access::No,
    }
}

fn can_nobody_connect(path: &str) -> bool {
    let connect = || {
        rustix::thread::set_thread_gid(rustix::thread::Gid::from_raw(NOBODY)).unwrap();
        rustix::thread::set_thread_uid(rustix::thread::Uid::from_raw(NOBODY)).unwrap();
        // Abstract sockets have no modes.
        path.starts_with('@') || UnixStream::connect(path).is_ok()
    };
    std::thread::scope(|scope| scope.spawn(connect).join().unwrap())
}

/// Returns the access of another machine, and of another account.
fn play(row: &str, commands: &str, ready: &str) -> [Access; 2] {
    let (outside, inside) = (new_network(), new_network());
    let path = format!("/proc/{}/fd/{}", std::process::id(), outside.as_raw_fd());
    shell(&format!("ip link add near type veth peer name far netns {path}"));
    shell(&format!("ip address add {SERVER}/24 dev near; ip link set near up"));
    enter(&outside);
    shell("ip address add 192.0.2.2/24 dev far; ip link set far up");
    enter(&inside);

    let workspace = Workspace::new();
    workspace.write("node.lua", NODE);
    workspace.write("web.lua", WEB_SERVER);
    workspace.write(
        "disk.lua",
        "function open() return {} end function get_size() return 512 end function pread() end",
    );
    let text =
        format!("{{ {commands}; }} >>scene.out 2>&1 & await \"grep '{ready}' scene.out\"; touch ready; wait");
    let mut scene = Running::new(script(&workspace, &[], &text).stdin(Stdio::null()).spawn().unwrap());
    let begun = Instant::now();
    while !workspace.path().join("ready").exists() {
        assert!(scene.child.try_wait().unwrap().is_none() && begun.elapsed().as_secs() < 100, "{commands}");
        std::thread::sleep(Duration::from_millis(50));
    }

    let (mut sockets, mut is_unix_open) = (BTreeSet::new(), false);
    for line in shell("ss --listening --numeric --no-header --tcp --udp --unix").lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [transport @ ("tcp" | "udp"), _, _, _, address, ..] => {
                sockets.insert(format!("{transport}:{}", address.rsplit(':').next().unwrap()));
            }
            [_, "LISTEN", _, _, path, ..] => is_unix_open |= can_nobody_connect(path),
            _ => {}
        }
    }
    assert!(!sockets.is_empty(), "{commands}");
    let account = if is_unix_open { Access::Yes } else { visit(row, NOBODY, "127.0.0.1", &sockets) };
    enter(&outside);
    [visit(row, 0, SERVER, &sockets), account]
}

#[test]
#[ignore = "full tier: needs root"]
fn every_listener_is_as_open_as_the_manual_says() {
    if !splay_testing::needs("root", rustix::process::getuid().is_root()) || !is_installed("curl") {
        return;
    }
    let manual = manual();
    assert_eq!(BTreeSet::from_iter(manual.keys().map(String::as_str)), SCENES.map(|(row, ..)| row).into());
    let mut wrong = Vec::new();
    for scenes in SCENES.chunks(5) {
        std::thread::scope(|scope| {
            let start = |&(row, commands, ready)| scope.spawn(move || play(row, commands, ready));
            let plays: Vec<_> = scenes.iter().map(start).collect();
            for ((row, commands, _), play) in scenes.iter().zip(plays) {
                let found = play.join().unwrap();
                if found != manual[*row] {
                    wrong.push(format!("{commands}: {found:?} instead of {:?}", manual[*row]));
                }
            }
        });
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
