//! Tests the network of a job on a testbed of real processes: its topology, and its store of keys.

use crate::support::Workspace;
use crate::support::testbed::inside;

/// The second instance measures the network to the first.
const DISTANCE: &str = r#"
require "splay.base"
local rpc = require "splay.rpc"
events.run(function()
  rpc.server(job.me)
  events.sleep(0.5)
  if job.position == 2 then
    local best = 100
    for n = 1, 6 do
      local before = misc.time()
      assert(rpc.ping(job.nodes[1], 20))
      best = math.min(best, misc.time() - before)
    end
    -- A round trip for the connection, one for the call.
    print("distance " .. (best >= 0.1199 and best < 0.18 and "fine" or best))
    os.exit(0)
  end
  events.sleep(4)
  os.exit(0)
end)
"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn a_topology_lies_between_the_splayds() {
    let workspace = Workspace::with(DISTANCE);
    let script = "splay submit app.lua -n 2 --per-splayd 1 --topology star:latency=15ms --wait\n\
                  splay submit app.lua -n 5 --topology star:n=2 && exit 1 || test $? = 2";
    let outcome = inside(&workspace, 2, script);
    assert!(outcome.out.contains("distance fine"), "{outcome:?}");
    assert!(outcome.out.contains("of the topology"), "each is reported its place: {outcome:?}");
}

/// Two instances on each side of a bottleneck: the first two send to the others, which measure for three
/// seconds.
const BOTTLENECK: &str = r#"
require "splay.base"
local net = require "splay.net"
local megabits = 0
local function measure(connection)
  local from, bytes = misc.time() + 2, 0
  while misc.time() < from + 3 do
    local data, err, rest = connection:receive(4096)
    data = data or rest
    if err and #data == 0 then break end
    if misc.time() > from then bytes = bytes + #data end
  end
  print(("%.2f Mbit/s"):format(bytes * 8 / 3 / 1e6))
  events.exit()
end
events.run(function()
  if job.position > 2 then return net.server(job.me, measure) end
  events.sleep(0.5)
  local connection = assert(socket.connect(job.nodes[job.position + 2].ip, job.nodes[job.position + 2].port))
  local data = ("x"):rep(4096)
  while connection:send(data) do end
  os.exit(0)
end)
"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn splayds_share_the_links_of_a_topology() {
    let workspace = Workspace::with(BOTTLENECK);
    let script = "splay submit app.lua -n 4 --topology dumbbell:n=4,latency=5ms,bottleneck=8Mbps --wait";
    let outcome = inside(&workspace, 2, script).ended(0);
    let rates: Vec<f64> = outcome
        .out
        .lines()
        .filter_map(|line| line.strip_suffix(" Mbit/s")?.split_whitespace().last()?.parse().ok())
        .collect();
    let [one, other] = rates[..] else { panic!("{outcome:#?}") };
    assert!((6.4..=8.8).contains(&(one + other)), "together they have the link: {rates:?}");
    assert!(one.min(other) >= 2.4, "and each has its part: {rates:?}");
}

/// Instances that find each other only through the etcd store, and one that tries to contact the controller.
const COUNTED: &str = r#"--[[
BEGIN SPLAY RESOURCES RESERVATION
instances 4
etcd yes
END SPLAY RESOURCES RESERVATION
]]
require "splay.base"
local etcd, patterns = require "splay.etcd", require "splay.etcd.patterns"
events.run(function()
  local client = assert(etcd.new())
  assert(patterns.barrier(client, "/start", job.total, 60))
  local count = assert(patterns.counter(client, "/count"):add())
  if count == job.total then print("all " .. count .. " counted") end
  if arg and arg[1] then
    local c = socket.tcp()
    print("controller: " .. tostring(select(2, c:connect("127.0.0.1", tonumber(arg[1])))))
  end
  os.exit(0)
end)
"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_has_its_keys_wherever_it_runs() {
    let workspace = Workspace::with(COUNTED);
    let script = "\
        splay run app.lua -n 4\n\
        splay sim app.lua -n 4\n\
        splay submit app.lua --wait -- ${SPLAY_CONTROLLER##*:}\n\
        splay blacklist add '127.*'\n\
        id=$(splay submit app.lua --detach)\n\
        splay logs $id -f\n\
        splay job $id --keys\n";
    let outcome = inside(&workspace, 2, script).ended(0);
    assert_eq!(outcome.out.matches("all 4 counted").count(), 4, "{outcome:#?}");
    assert_eq!(outcome.out.matches("controller: restricted").count(), 4, "{outcome:#?}");
    assert!(
        outcome.out.lines().any(|line| line.contains(" /count ") && line.ends_with(" 4")),
        "{outcome:#?}"
    );
}

#[test]
#[ignore = "full tier: runs in real time"]
fn loss_drops_the_same_share_on_every_engine_from_the_first_packet_on() {
    const PROGRAM: &str = r#"require "splay.base"
        local udp, peer, count = socket.udp(), job.nodes[3 - job.position], 0
        udp:setsockname(job.me.ip, job.me.port)
        udp:settimeout(3)
        events.thread(function()
          -- Where some datagrams should arrive, the receiver must have started.
          if arg[1] ~= "100%" then events.sleep(1) end
          for number = 1, 1000 do
            udp:sendto("x", peer.ip, peer.port)
            if number % 10 == 0 then events.sleep(0.02) end
          end
        end)
        events.run(function()
          while udp:receivefrom() do count = count + 1 end
          print("got " .. count)
        end)"#;
    let workspace = Workspace::with(PROGRAM);
    let script = "for loss in 100% 0.3; do
        for command in sim run 'submit --wait'; do splay $command app.lua -n 2 --loss $loss -- $loss; done
    done";
    let outcome = inside(&workspace, 2, script).ended(0);
    let counts: Vec<u32> =
        outcome.out.lines().filter_map(|line| line.split_once("got ")?.1.parse().ok()).collect();
    assert_eq!((counts.len(), &counts[..6]), (12, &[0; 6][..]), "{outcome:#?}");
    // The standard deviation is 15.
    assert!(counts[6..].iter().all(|count| (610..790).contains(count)), "{outcome:#?}");
}
