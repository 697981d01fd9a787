//! Tests the network of `splay sim` and `splay run` with programs that are correct on Linux.

use std::time::Duration;

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace, free_ports};

/// Instance 1 greets each connection and closes it. Instance 2 counts the greetings of 200.
const GREETINGS: &str = r#"
require "splay.base"
local socket, check = require "splay.socket", require "splay.check"
events.run(function()
  if job.position == 1 then
    local server = assert(socket.bind("*", job.me.port))
    while true do
      local c = server:accept()
      c:send("hello\n")
      c:close()
    end
  end
  events.sleep(1)
  for _ = 1, 200 do
    local c = assert(socket.connect(job.nodes[1].ip, job.nodes[1].port))
    local line, reason = c:receive()
    if line ~= "hello" then check.unreachable("the greeting arrives", reason) end
    c:close()
  end
  print("200 greetings")
end)
"#;

#[test]
#[ignore = "full tier: slow"]
fn a_server_that_speaks_first_is_heard() {
    let workspace = Workspace::with(GREETINGS);
    for network in [["--jitter", "1ms"], ["--latency", "exponential(50ms)"], ["--loss", "10%"]] {
        let words = [&["sim", "app.lua", "-n", "2"], &network[..]].concat();
        assert_eq!(Outcome::of(workspace.splay(&words)).lines(), ["200 greetings"], "{words:?}");
    }
    let hunt = ["hunt", "app.lua", "-n", "2", "--kinds", "delay", "--count", "30"];
    Outcome::of(workspace.splay(&hunt)).ended(0);
}

#[test]
fn a_message_to_oneself_takes_50_microseconds_with_every_network() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        events.run(function()
          local udp = require("splay.socket").udp()
          udp:setsockname("*", job.me.port)
          local began = misc.time()
          udp:sendto("x", job.me.ip, job.me.port)
          udp:receive()
          print(("%.0f0"):format((misc.time() - began) * 1e5))
        end)"#,
    );
    workspace.write("slow.faults", "at 0s delay 1s\n");
    let networks: [&[&str]; 4] =
        [&[], &["--loss", "100%"], &["--topology", "star"], &["--faults", "slow.faults"]];
    for network in networks {
        let outcome =
            Outcome::of(workspace.splay(&[&["sim", "app.lua", "-n", "2"], network].concat())).ended(0);
        assert_eq!(outcome.lines(), ["50", "50"], "{network:?}");
    }
}

#[test]
fn a_run_with_a_bandwidth_ends_with_calls_in_flight() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local rpc = require "splay.rpcq"
        function echo(x) return x end
        events.run(function()
          assert(rpc.server(job.me))
          local peer = job.nodes[3 - job.position]
          events.periodic(0.01, function() rpc.call(peer, { "echo", 1 }, 5) end, true)
          events.sleep(0.5)
          events.exit()
        end)"#,
    );
    let (port, topology) = (free_ports(2).to_string(), "star:latency=20ms,bandwidth=50Mbps");
    let mut command =
        workspace.splay(&["run", "app.lua", "-n", "2", "--first-port", &port, "--topology", topology]);
    command.timeout(Duration::from_secs(20));
    Outcome::of(command).ended(0);
}

#[test]
fn unix_sockets_work_beside_an_emulated_network() {
    let workspace = Workspace::with(
        r#"local unix = require "socket.unix"
        local receiver, sender = assert(unix.dgram()), assert(unix.dgram())
        assert(receiver:bind("s"))
        assert(sender:sendto("hello", "s"))
        print((receiver:receivefrom()))"#,
    );
    assert_eq!(workspace.run(1, &["--topology", "star:n=2"]).ended(0).lines(), ["hello"]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_testbed_delivers_the_last_bytes_of_an_instance() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        events.run(function()
          if job.position == 1 then
            print(#assert(assert(socket.bind("*", job.me.port)):accept():receive("*a")) .. " bytes")
          else
            events.sleep(0.5)
            assert(assert(socket.connect(job.nodes[1].ip, job.nodes[1].port)):send(("x"):rep(80000)))
          end
          os.exit(0)
        end)"#,
    );
    let script = "splay logs -f $(splay submit app.lua -n 2 --topology star:bandwidth=200kbps --detach)";
    let outcome = inside(&workspace, 2, script).ended(0);
    assert!(outcome.out.contains("80000 bytes"), "{outcome:?}");
}
