//! Tests `splay objstore`: a server, handlers from the command line, and the data after `kill -9`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::support::{Outcome, Workspace, certificates, free_ports};

const COUNTER: &str = r#"
function add(input, output)
  local ok, old = pcall(cls.map_get_val, "count")
  local new = bufferlist.new()
  new:append(tostring((ok and tonumber(old:str()) or 0) + tonumber(input:str())))
  cls.map_set_val("count", new)
  cls.log("added", input:str())
  output:append(new:str())
  return 3
end
function hidden() end
cls.register(add)
"#;

/// A server that is killed when dropped.
struct Server(Child);

impl Server {
    fn start(workspace: &Workspace, words: &[&str]) -> Server {
        let mut child = Command::new(env!("CARGO_BIN_EXE_splay"))
            .args(["objstore", "serve"])
            .args(words)
            .current_dir(workspace.path())
            .stdout(Stdio::piped())
            .spawn()
            .expect("splay starts");
        let mut line = String::new();
        let mut output = BufReader::new(child.stdout.take().expect("piped"));
        output.read_line(&mut line).expect("readable");
        assert!(line.starts_with("objstore: serving on "), "{line:?}");
        // Read its log, so that it never blocks.
        std::thread::spawn(move || std::io::copy(&mut output, &mut std::io::sink()));
        Server(child)
    }

    /// Sends SIGKILL.
    fn kill(mut self) {
        self.0.kill().expect("it runs");
        self.0.wait().expect("it ends");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn handlers_run_from_the_command_line() {
    let workspace = Workspace::new();
    workspace.write("counter.lua", COUNTER);
    let port = free_ports(1).to_string();
    let exec = |words: &[&str]| {
        let all = [&["objstore", "exec", "--port", &port], words].concat();
        Outcome::of(workspace.splay(&all))
    };
    let server = Server::start(&workspace, &["--port", &port, "--class", "counter.lua"]);
    let outcome = exec(&["votes", "counter.lua", "add", "4"]).ended(0);
    assert_eq!((&*outcome.out, &*outcome.err), ("4", "added 4\nreturned 3\n"));
    assert_eq!(exec(&["votes", "counter", "add", "-1"]).ended(0).out, "3");
    let outcome = exec(&["votes", "counter", "hidden"]).ended(1);
    assert_eq!(outcome.err, "splay: -EOPNOTSUPP (-95): Handler is not registered\n");
    let outcome = exec(&["votes", "counter.lua", "hidden"]).ended(1);
    assert_eq!(outcome.err, "splay: -EIO (-5): Handler is not registered\n");
    let outcome = exec(&["votes", "counter", "add", "many"]).ended(1);
    assert!(outcome.err.starts_with("splay: -EIO (-5): counter:5: "), "{}", outcome.err);
    let outcome = exec(&["votes", "missing.lua", "add"]).ended(3);
    assert_eq!(outcome.err, "splay: no such file: missing.lua\n");
    let outcome = Outcome::of(workspace.splay(&["objstore", "serve", "--port", &port, "--memory"])).ended(5);
    assert!(outcome.err.contains("address already in use"), "{}", outcome.err);
    server.kill();
    let outcome = exec(&["votes", "counter", "add", "1"]).ended(7);
    assert_eq!(outcome.err, format!("splay: 127.0.0.1:{port}: connection refused\n"));
    for (options, count) in [(&[][..], "4"), (&["--memory", "--no-secret"], "1")] {
        let _server = Server::start(&workspace, &[&["--port", &port], options].concat());
        assert_eq!(exec(&["votes", "counter.lua", "add", "1"]).ended(0).out, count, "{options:?}");
    }
}

#[test]
fn the_operator_sets_the_limits_of_handlers() {
    let workspace = Workspace::new();
    let script = "local s = ('x'):rep(1 << 20):rep(40)";
    for (options, error) in
        [(&[][..], "ENOMEM"), (&["--max-memory", "128M"], ""), (&["--max-steps", "1000"], "ETIME")]
    {
        let port = free_ports(1).to_string();
        let _server = Server::start(&workspace, &[&["--port", &port], options].concat());
        let outcome = Outcome::of(workspace.splay(&["objstore", "exec", "--port", &port, "o", script, ""]));
        assert!(outcome.ended((!error.is_empty()).into()).err.contains(error), "{options:?}");
    }
    Outcome::of(workspace.splay(&["objstore", "serve", "--port", "1", "--max-memory", "5G"])).ended(2);
}

#[test]
fn a_handler_does_the_same_in_every_process() {
    let workspace = Workspace::new();
    workspace.write(
        "app.lua",
        "local store = require('splay.objstore').open { max_steps = 2e6 }
         local _, _, log = store:exec('o', [[
           local t, list, comparisons = {}, {}, 0
           for name, f in pairs(math) do t[f], t[{}], t[name] = name, name, name end
           for key, name in pairs(t) do print(key, name, math.random(1000)) end
           -- The first partition is so uneven that Lua randomizes its later pivots.
           for i = 1, 2000 do list[i] = i % 1000 < 2 and 0 or math.random() end
           table.sort(list, function(a, b) comparisons = comparisons + 1 return a < b end)
           while true do print(comparisons, {}, collectgarbage 'count', #('x'):rep(9999)) end
         ]], '')
         print(table.concat(log, ' '), log.error)",
    );
    let run = || Outcome::of(workspace.splay(&["lua", "app.lua"])).ended(0).out;
    let first = run();
    assert!(first.ends_with("9999\ttoo many steps\n"), "{first}");
    assert!(run() == first && run() == first);
}

#[test]
fn a_ceph_client_finds_its_store_or_says_so() {
    let workspace = Workspace::new();
    let port = free_ports(1).to_string();
    let _server = Server::start(&workspace, &["--port", &port]);
    let key = workspace.read("objstore.secret");
    workspace.write("cluster.conf", &format!("[global]\nmon host = 127.0.0.1:{port}\nkey = {key}"));
    workspace.write(
        "client.lua",
        "local cluster = require('rados').create()
         cluster:conf_read_file()
         assert(cluster:connect())
         local pool = cluster:open_ioctx 'data'
         print((pool:read('o', 4, 0)))
         assert(pool:write('o', 'kept', 4, 0))",
    );
    let run = |configuration| {
        let mut command = workspace.splay(&["lua", "client.lua"]);
        command.env("CEPH_CONF", configuration);
        Outcome::of(command)
    };
    assert_eq!(run("cluster.conf").ended(0).err, "");
    assert_eq!(run("cluster.conf").ended(0).out, "kept\n");
    assert!(run("missing.conf").ended(1).err.contains("CEPH_CONF: missing.conf: No such file"));
    assert!(run("").ended(0).err.contains("lost when it exits"));
}

#[test]
fn a_store_asks_for_its_secret() {
    let workspace = Workspace::new();
    workspace.write("read.lua", "function size() return (cls.stat()) end cls.register(size)");
    workspace.write("wrong", "guessed\n");
    workspace.write("call.lua", CALLS);
    let port = free_ports(1).to_string();
    let _server = Server::start(&workspace, &["--port", &port]);
    let exec = |words: &[&str]| {
        let all = [&["objstore", "exec", "--port", &port], words, &["o", "cls.create()", ""]].concat();
        Outcome::of(workspace.splay(&all))
    };
    let secret = std::fs::read_to_string(workspace.path().join("objstore.secret")).expect("it was made");
    assert_eq!(secret.trim().len(), 64);
    let elsewhere = Workspace::new();
    let refused =
        Outcome::of(elsewhere.splay(&["objstore", "exec", "--port", &port, "o", "cls.create()", ""]))
            .ended(1);
    assert_eq!(refused.err, "splay: -EACCES (-13): the store asks for a secret (see --secret-file)\n");
    let refused = exec(&["--secret-file", "wrong"]).ended(7);
    assert!(refused.err.ends_with(": the store there has another secret\n"), "{}", refused.err);
    exec(&["--secret-file", "objstore.secret"]).ended(0);
    let outcome = Outcome::of(workspace.splay(&["lua", "call.lua", &port, secret.trim()])).ended(0);
    assert_eq!(outcome.out, CALLED);
    Outcome::of(workspace.splay(&["objstore", "serve", "--port", &port, "--secret-file", "read.lua/x"]))
        .ended(6);
}

/// Calls over a raw connection: recorded messages cannot be replayed, and they do not contain the secret.
const CALLS: &str = r#"
require "splay.base"
local rpc, objstore = require "splay.rpc", require "splay.objstore"
local node, secret = { ip = "127.0.0.1", port = tonumber(arg[1]) }, arg[2]
events.run(function()
  local heard = {}
  local tapped = { acall = function(to, call, timeout)
    heard[#heard + 1] = call
    return rpc.acall(to, call, timeout)
  end }
  local far = objstore.connect(node, { rpc = tapped, secret = secret })
  print(far:append("log", "once"))
  print(far:getxattr("log", "none"))
  print(#heard, (select(2, rpc.acall(node, heard[2])))[1][2])
  heard[2][4] = heard[2][4]:gsub("once", "more")
  heard[2][3] = 9
  print((select(2, rpc.acall(node, heard[2])))[1][2])
  print(far:read("log"))
  for _, call in ipairs(heard) do
    for _, part in ipairs(call) do assert(not tostring(part):find(secret, 1, true)) end
  end
  print(rpc.acall(node, "os.time"))
  print(objstore.connect(node):read("log"))
  os.exit(0)
end)
"#;

const CALLED: &str = "\
true\tnil\tnil
nil\tNo data available\t61
3\tthe store asks for a secret (see --secret-file)
the store asks for a secret (see --secret-file)
once\tnil\tnil
false\tnot available to remote callers: os.time
nil\tthe store asks for a secret (see --secret-file)\t13
";

/// Programs and commands connect with the authority's certificate and the secret. The server rejects clients
/// without TLS, with another authority, or without the required certificate.
#[test]
fn a_store_with_certificates_speaks_tls_alone() {
    let (workspace, stranger) = (Workspace::new(), Workspace::new());
    certificates::write(&workspace, &["127.0.0.1", "store.example"]);
    certificates::write(&stranger, &["127.0.0.1"]);
    workspace.write("call.lua", OVER_TLS);
    let port = free_ports(2);
    let (secret, verified) = (port.to_string(), (port + 1).to_string());
    let tls = ["--tls", "require", "--tls-certificates", "."];
    let serve = |port: &str, words: &[&str]| {
        Server::start(&workspace, &[&["--port", port, "--memory"], &tls[..], words].concat())
    };
    let _servers = [serve(&secret, &["--secret-file", "secret"]), serve(&verified, &["--tls-verify-peer"])];
    assert!(!workspace.path().join("objstore.secret").exists(), "certificates are asked for in its place");
    let exec = |port: &str, words: &[&str]| {
        let all = [&["objstore", "exec", "--port", port], words, &["o", "cls.create()", ""]].concat();
        Outcome::of(workspace.splay(&all))
    };
    let assert_error = |outcome: Outcome, status: i32, text: &str| {
        let outcome = outcome.ended(status);
        assert!(outcome.err.contains(text), "{outcome:#?}");
    };
    let with_secret = [&tls[..], &["--secret-file", "secret"]].concat();
    exec(&secret, &with_secret).ended(0);
    exec(&secret, &[&with_secret[..], &["--tls-hostname", "store.example"]].concat()).ended(0);
    exec(&verified, &tls).ended(0);
    assert_error(exec(&secret, &tls), 1, "the store asks for a secret");
    assert_error(exec(&secret, &["--secret-file", "secret", "--timeout", "5"]), 7, ": ");
    let other = stranger.path().to_str().expect("UTF-8");
    let strange = ["--tls", "require", "--tls-certificates", other];
    assert_error(exec(&secret, &strange), 7, "certificate verify failed (");
    let named = [&tls[..], &["--tls-hostname", "elsewhere"]].concat();
    assert_error(exec(&secret, &named), 7, "certificate verify failed (not valid for this name)");
    // It trusts the server, but shows a certificate of another authority; then none.
    stranger.write("ca-cert.pem", &workspace.read("ca-cert.pem"));
    assert_error(exec(&verified, &strange), 7, ": ");
    std::fs::remove_file(stranger.path().join("client-cert.pem")).expect("it was there");
    assert_error(exec(&verified, &strange), 7, "tls: received fatal alert: CertificateRequired");
    assert_error(
        exec(&secret, &["--tls", "require", "--tls-certificates", "gone"]),
        7,
        "gone/ca-cert.pem: No such file",
    );

    let outcome =
        Outcome::of(workspace.splay(&["lua", "call.lua", &secret, workspace.read("secret").trim()]));
    assert_eq!(outcome.ended(0).out, "true\tnil\tnil\n100\tnil\tnil\n");
    let gone = ["objstore", "serve", "--port", &verified, "--tls", "require", "--tls-certificates", "gone"];
    assert_error(Outcome::of(workspace.splay(&gone)), 3, "gone/server-");
}

/// Many concurrent calls over persistent connections.
const OVER_TLS: &str = r#"
require "splay.base"
local objstore, parallel = require "splay.objstore", require "splay.parallel"
events.run(function()
  local far = objstore.connect({ ip = "127.0.0.1", port = tonumber(arg[1]) },
    { secret = arg[2], tls = { cafile = "ca-cert.pem" } })
  print(far:write_full("many", ""))
  local calls = {}
  for i = 1, 100 do calls[i] = i end
  parallel.each(calls, function() assert(far:append("many", "x")) end)
  local data, reason, number = far:read("many")
  print(#data, reason, number)
  os.exit(0)
end)
"#;

#[test]
fn errors_at_the_start_are_one_line() {
    let workspace = Workspace::new();
    let port = free_ports(1).to_string();
    let serve = |words: &[&str]| {
        let all = [&["objstore", "serve", "--port", &port], words].concat();
        Outcome::of(workspace.splay(&all))
    };
    workspace.write("bad.lua", "function");
    let outcome = serve(&["--class", "bad.lua", "--memory", "--no-secret"]).ended(4);
    assert!(outcome.err.starts_with("splay: bad:1: "), "{}", outcome.err);
    serve(&["--class", "missing.lua"]).ended(3);
    serve(&["--memory", "--flush", "never"]).ended(2);
    Outcome::of(workspace.splay(&["objstore", "serve", "--port", "0"])).ended(2);
    workspace.write("file", "");
    let outcome = serve(&["--dir", "file"]).ended(6);
    assert!(outcome.err.starts_with("splay: make the folder `file`"), "{}", outcome.err);
    std::fs::create_dir(workspace.path().join("damaged")).expect("made");
    workspace.write("damaged/objects.0000000000000001", "nothing that splay wrote");
    let outcome = serve(&["--dir", "damaged"]).ended(6);
    assert!(outcome.err.contains("is damaged at byte 0"), "{}", outcome.err);
}

/// Appends numbers to an object of its own and increments a shared one until the server is gone. Prints a
/// line for each acknowledged change.
const WRITER: &str = r#"
require "splay.base"
local port, name = tonumber(arg[1]), arg[2]
local script = [[
  function append_line(input)
    local ok, size = pcall(cls.stat)
    cls.write(ok and size or 0, #input, input)
    cls.setxattr("last", input)
  end
  cls.register(append_line)
]]
local count = "function add() local ok, old = pcall(cls.read, 0, 9) local new = bufferlist.new() "
  .. "new:append(tostring((ok and tonumber(old:str()) or 0) + 1)) cls.write_full(new) end "
  .. "cls.register(add)"
events.run(function()
  local far = require("splay.objstore").connect({ ip = "127.0.0.1", port = port }, { timeout = 5 })
  local appended, counted, n = 0, 0, 0
  while true do
    n = n + 1
    if far:exec(name, script, "append_line", n .. "\n") ~= 0 then break end
    appended = n
    if far:exec("all", count, "add") ~= 0 then break end
    counted = n
  end
  print(appended, counted)
  os.exit(0)
end)
"#;

#[test]
#[ignore = "full tier: slow"]
fn a_killed_store_has_all_that_it_acknowledged() {
    for flush in ["never", "commit"] {
        let workspace = Workspace::new();
        workspace.write("writer.lua", WRITER);
        let port = free_ports(1).to_string();
        let words = ["--port", &port, "--no-secret", "--flush", flush];
        let server = Server::start(&workspace, &words);
        let writer = |name: &str| {
            Command::new(env!("CARGO_BIN_EXE_splay"))
                .args(["lua", "writer.lua", &port, name])
                .current_dir(workspace.path())
                .stdout(Stdio::piped())
                .spawn()
                .expect("splay starts")
        };
        let names = ["one", "two", "three", "four"];
        let writers = names.map(writer);
        std::thread::sleep(Duration::from_millis(2500));
        server.kill();
        let acknowledged = writers.map(|writer| {
            let output = writer.wait_with_output().expect("it ends");
            let text = String::from_utf8(output.stdout).expect("text");
            let numbers: Vec<u64> = text.split_whitespace().map(|n| n.parse().expect("a number")).collect();
            (numbers[0], numbers[1])
        });
        let _server = Server::start(&workspace, &words);
        let read = "function get(_, output) output:append(cls.read(0, 0):str()) end cls.register(get)";
        workspace.write("read.lua", read);
        let get = |name: &str| {
            let words = ["objstore", "exec", "--port", &port, name, "read.lua", "get"];
            Outcome::of(workspace.splay(&words)).ended(0).out
        };
        let mut least = 0;
        for (name, (appended, counted)) in names.into_iter().zip(acknowledged) {
            assert!(counted > 0, "{name} wrote nothing in time");
            let lines: Vec<u64> = get(name).lines().map(|line| line.parse().expect("whole lines")).collect();
            let there = lines.len() as u64;
            assert_eq!(lines, (1..=there).collect::<Vec<_>>(), "{name}");
            // The last change may have been applied without an acknowledgement.
            assert!(there >= appended && there <= appended + 1, "{name}: {there} {appended}");
            least += counted;
        }
        let all: u64 = get("all").parse().expect("a number");
        assert!(all >= least && all <= least + names.len() as u64, "{all} of {least}");
    }
}
