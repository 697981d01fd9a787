//! Tests who can reach a local run, and what needs `--public`.

use std::io::{BufRead as _, BufReader};

use crate::support::{Outcome, Workspace, free_ports, without_prefix};

const PROGRAM: &str = include_str!("private.lua");

const NOTE: &str = "ignored traffic from another program; --public would let it in";

/// What a run's own instance and another run have reached, the address of a wildcard socket, and the run's messages.
struct Visit {
    member: String,
    outsider: String,
    address: String,
    err: String,
}

fn visit(options: &[&str], timeout: &str) -> Visit {
    let (workspace, port) = (Workspace::with(PROGRAM), free_ports(7).to_string());
    let words = ["run", "app.lua", "-n", "2", "--ports", "3", "--first-port", &port];
    let mut run = workspace.start(&[&words, options, &["--", "serve"]].concat());
    let mut output = BufReader::new(run.child.stdout.take().unwrap()).lines();
    let mut lines = [(); 2].map(|()| without_prefix(&output.next().unwrap().unwrap()).1.to_owned());
    lines.sort();
    let [member, serving] = lines;
    let (store, address) =
        serving.strip_prefix("serving ").and_then(|rest| rest.split_once(' ')).expect(&serving);
    let other = Workspace::with(PROGRAM).run(1, &["--public", "--", "try", &port, store, timeout]).ended(0);
    workspace.write("finish", "");
    let err = run.wait().ended(0).err;
    Visit { member, outsider: other.lines().concat(), address: address.to_owned(), err }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn another_program_only_reaches_the_own_sockets_of_a_run() {
    for options in [&[][..], &["--latency", "2ms"]] {
        let Visit { member, outsider, address, err } = visit(options, "0.3");
        assert_eq!(member, "reached rpc urpc rpcq messages links store tcp udp", "{options:?}");
        assert_eq!((&*outsider, &*address), ("reached tcp udp", "127.0.0.1"), "{options:?}");
        assert_eq!(err.matches(NOTE).count(), 1, "{err}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_public_run_only_keeps_its_store_closed() {
    let Visit { outsider, address, err, .. } = visit(&["--public"], "20");
    assert_eq!((&*outsider, &*address), ("reached rpc urpc rpcq messages links tcp udp", "0.0.0.0"));
    assert!(!err.contains(NOTE), "{err}");
}

#[test]
fn a_run_calls_servers_outside_of_it() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local rpc, urpc = require "splay.rpc", require "splay.urpc"
        local server = { ip = "127.0.0.1", port = tonumber(arg[1]) }
        function hello() return "hello" end
        events.run(function()
          if not job then return assert(urpc.server(server) and rpc.server(server)) end
          repeat events.sleep(0.01) until rpc.ping(server)
          print(rpc.call(server, "hello") .. " " .. urpc.call(server, "hello"))
        end)"#,
    );
    let port = free_ports(1).to_string();
    let _server = workspace.start(&["lua", "app.lua", &port]);
    assert_eq!(workspace.run(1, &["--", &port]).ended(0).lines(), ["hello hello"]);
}

/// Tries what only works with `--public`. A job gets a port outside of its own as an argument.
const NEEDS_PUBLIC: &str = r#"require "splay.base"
local messages, urpc = require "splay.messages", require "splay.urpc"
local function tell(ok, reason) print(ok and "works" or reason:match "needs? .*%-%-public" and "names it" or reason) end
events.run(function()
  tell(socket.udp():setoption("broadcast", true))
  tell(socket.udp():setoption("ip-add-membership", { multiaddr = "239.1.2.3", interface = "127.0.0.1" }))
  tell(pcall(messages.broadcast, {}, "large", ("x"):rep(65490)))
  tell(urpc.server(0))
  assert(urpc.server(job.me))
  tell(socket.udp():sendto(("x"):rep(65492), job.me))
  if arg[1] then tell(urpc.server(tonumber(arg[1]))) end
  events.exit()
end)"#;

#[test]
fn what_a_private_run_cannot_do_names_the_option() {
    let workspace = Workspace::with(NEEDS_PUBLIC);
    assert_eq!(workspace.run(1, &[]).ended(0).lines(), ["names it"; 5]);
    assert_eq!(workspace.run(1, &["--public"]).ended(0).lines(), ["works"; 5]);
}

#[test]
fn a_datagram_that_would_be_delayed_or_lost_is_refused_at_once() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        events.run(function() print(select(2, socket.udp():sendto("x", "239.1.2.3", 9))) end)"#,
    );
    workspace.write("loss.txt", "at 0s loss 100%");
    let outcome = workspace.run(1, &["--latency", "1s", "--faults", "loss.txt"]).ended(0);
    assert_eq!(outcome.lines(), ["multicast needs --public"]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn what_a_private_job_cannot_do_names_the_option() {
    let (workspace, port) = (Workspace::with(NEEDS_PUBLIC), free_ports(1));
    let submit = |option| format!("splay submit app.lua {option} --wait -- {port}");
    let script = format!("{}; {}", submit(""), submit("--public"));
    let Outcome { out, .. } = crate::support::testbed::inside(&workspace, 1, &script).ended(0);
    let verdict = |line: &str| ["names it", "works"].into_iter().find(|verdict| line.ends_with(verdict));
    assert_eq!(
        Vec::from_iter(out.lines().filter_map(verdict)),
        [["names it"; 6], ["works"; 6]].concat(),
        "{out}"
    );
}
