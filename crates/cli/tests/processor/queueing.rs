//! Compares latencies and throughputs with those that follow from the costs.

use super::{Requests, TRANSPORTS, cpu_seconds, simulate};
use crate::support::Workspace;

/// The mean time in an M/M/c queue, in mean service times, by Erlang's C formula.
fn erlang_latency(cores: u32, utilization: f64) -> f64 {
    let load = f64::from(cores) * utilization;
    let blocking = (1..=cores).fold(1.0, |before, count| load * before / (f64::from(count) + load * before));
    let waiting = blocking / (1.0 - utilization * (1.0 - blocking));
    1.0 + waiting / (f64::from(cores) - load)
}

fn compare_with_erlang(cores: u32, utilization: f64, requests: f64, tolerance: f64) {
    let rate = f64::from(cores) * utilization * 1000.0;
    let workspace = Workspace::with(&format!(
        "require 'splay.base'
        local function request() require('splay.cpu').spend(-0.001 * math.log(1 - math.random())) end
        events.run(function() require('splay.load').open {{ rate = {rate}, request = request }} end)"
    ));
    let seconds = requests / rate;
    simulate(&workspace, &format!("{seconds}s"), &[format!("--cores={cores}")]);
    let table = workspace.result("samples.csv");
    let rows = table.lines().map(|row| row.split(',').collect::<Vec<_>>()).filter(|row| row[2] == "latency");
    let latencies: Vec<f64> = rows.map(|row| row[3].parse().unwrap()).collect();
    let mean = latencies.iter().sum::<f64>() / latencies.len() as f64;
    let expected = 0.001 * erlang_latency(cores, utilization);
    assert!((mean / expected - 1.0).abs() < tolerance, "{cores} cores: {mean} s instead of {expected} s");
    let used = cpu_seconds(&workspace)[0] / seconds / f64::from(cores);
    assert!((used / utilization - 1.0).abs() < tolerance, "{cores} cores: a utilization of {used}");
}

#[test]
fn several_cores_have_the_latency_of_an_m_m_c_queue() {
    // Three separate queues would take 2.5 service times, and one fast core 0.83, instead of 1.3.
    compare_with_erlang(3, 0.6, 30_000.0, 0.05);
}

#[test]
#[ignore = "full tier: slow"]
fn any_number_of_cores_follows_the_m_m_c_formula() {
    for (cores, utilization) in [(1, 0.5), (2, 0.7), (8, 0.8), (32, 0.9)] {
        compare_with_erlang(cores, utilization, 400_000.0, 0.03);
    }
}

#[test]
fn a_request_takes_the_sum_of_its_costs_on_every_transport() {
    let model = "--cpu-model=resume=1ms,send=2ms,receive=4ms,byte=8us";
    for (transport, cores) in TRANSPORTS.into_iter().flat_map(|transport| [(transport, 1), (transport, 4)]) {
        let requests = Requests {
            transport,
            clients: 1,
            requests: 3,
            payload_bytes: 1000,
            spend_seconds: 0.016,
            sign_seconds: 0.064,
            is_symmetric: false,
        };
        let nodes = requests.simulate(&["-n=2", "--latency=10us", model, &format!("--cores={cores}")]);
        // Two sends and two receives of 1,000 bytes, the work, and three resumes. A reply's handler takes a fourth.
        let resumes = if ["datagrams", "links", "layer"].contains(&transport) { 4.0 } else { 3.0 };
        let costs = 0.004 + 0.008 + 0.032 + 0.080 + resumes * 0.001;
        let beyond = nodes[1].0.latency - costs;
        // The envelopes have up to 120 bytes.
        assert!((0.0..0.004).contains(&beyond), "{transport} on {cores} cores: {beyond} s beyond the costs");
    }
}

#[test]
fn a_saturated_server_uses_all_of_its_cores_for_every_cost() {
    let requests = Requests { clients: 16, requests: 10, ..Requests::default() };
    for (model, requests) in [
        ("resume=4ms", Requests { transport: "urpc", ..requests }),
        ("send=1ms,receive=3ms", Requests { transport: "links", ..requests }),
        ("receive=4ms", Requests { transport: "rpcq", ..requests }),
        ("off", Requests { transport: "rpc", sign_seconds: 0.004, ..requests }),
        ("resume=1ms", Requests { transport: "datagrams", spend_seconds: 0.002, ..requests }),
    ] {
        for cores in [1, 4] {
            let groups = format!("--groups=server=1:cores={cores},clients=2:cores=64");
            let nodes = requests.simulate(&[groups, format!("--cpu-model={model}"), "--latency=10us".into()]);
            let seconds = 320.0 * 0.004 / f64::from(cores);
            let took = nodes[1].0.last.max(nodes[2].0.last);
            assert!(
                (1.0..1.1).contains(&(took / seconds)),
                "{model}, {cores} cores: {took} s for {requests:?}"
            );
        }
    }
}

#[test]
fn more_cores_only_speed_up_independent_threads() {
    for (body, expected) in [
        ("for _ = 1, 8 do sign() events.yield() end", "8"),
        ("for _ = 1, 8 do splay.parallel.times(1, sign) end", "8"),
        ("sign() splay.parallel.times(8, sign) sign()", "4"),
        (
            "local l = events.lock() splay.parallel.times(8, function() l:lock() events.yield() sign() l:unlock() end)",
            "8",
        ),
    ] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base'
            local signatures, began = require 'splay.signatures', misc.time()
            signatures.set_costs {{ sign = 1 }}
            local function sign() signatures.sign(1) end
            events.run(function() {body} print(('%.0f'):format(misc.time() - began)) end)"
        ));
        assert_eq!(simulate(&workspace, "1m", &["--cores=4"]).lines(), [expected], "{body}");
    }
}

#[test]
fn a_broadcast_leaves_one_message_after_another() {
    for messages in ["require 'splay.messages'", "require('splay.messages').reliable()"] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base'
            local messages = {messages}
            function messages.on.note(_, at) if at then print(('%.2f'):format(misc.time() - at)) end end
            events.run(function()
              if job.position > 1 then return end
              local others = {{ job.nodes[2], job.nodes[3], job.nodes[4] }}
              messages.broadcast(others, 'note')
              events.sleep(1)
              messages.broadcast(others, 'note', misc.time())
            end)"
        ));
        let outcome = simulate(&workspace, "5s", &["-n=4", "--latency=1ms", "--cpu-model=send=100ms"]);
        assert_eq!(outcome.lines(), ["0.10", "0.20", "0.30"], "{messages}");
    }
}

#[test]
fn plain_sockets_pay_for_each_write_and_read() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local udp, data = socket.udp(), ('x'):rep(1000)
        udp:setsockname('*', job.me.port)
        events.run(function()
          if job.position == 1 then
            local stream = socket.bind('*', job.me.port):accept()
            for _ = 1, 5 do stream:receive(1000) udp:receive() end
          else
            local stream = socket.connect(job.nodes[1].ip, job.nodes[1].port)
            for round = 1, 5 do
              stream:settimeout(round % 2)
              stream:send(data)
              udp:sendto(data, job.nodes[1].ip, job.nodes[1].port)
              events.sleep(1)
            end
          end
        end)",
    );
    simulate(&workspace, "10s", &["-n=2", "--cpu-model=send=2ms,receive=4ms,byte=1us"]);
    assert_eq!(cpu_seconds(&workspace), [0.05, 0.03]);
}

/// A thread computes in pieces of 10 ms while messages arrive: first a few for each piece, then more than the core can handle.
#[test]
fn messages_and_long_work_do_not_starve_each_other() {
    for (period, expected) in [(0.002, "all messages\tall work"), (0.00005, "backlog\tall work")] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base'
            local messages, late, pieces = require 'splay.messages', 0, 0
            function messages.on.note(_, at) late = misc.time() - at end
            events.run(function()
              if job.position > 1 then
                return messages.every({period}, function() messages.send(job.nodes[1], 'note', misc.time()) end)
              end
              events.thread(function() for _ = 1, 20 do require('splay.cpu').spend(0.01) pieces = pieces + 1 end end)
              events.sleep(0.2)
              local backlog = late > 0.02
              events.sleep(0.3)
              print(backlog and 'backlog' or 'all messages', pieces == 20 and 'all work' or pieces)
            end)"
        ));
        let outcome = simulate(&workspace, "0.6s", &["-n=2", "--latency=10us", "--cpu-model=receive=100us"]);
        assert_eq!(outcome.lines(), [expected]);
    }
}

/// Each thread is resumed at its start, when it gets the semaphore, and after its sleep, however many others wait.
#[test]
fn an_unlock_resumes_one_waiter() {
    for threads in [10, 300] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base'
            local semaphore, served = events.semaphore(4), 0
            events.run(function()
              for number = 1, {threads} do
                events.thread(function()
                  semaphore:lock()
                  served = served + 1
                  assert(served == number, 'out of order')
                  events.sleep(1 + math.random())
                  semaphore:unlock()
                end)
              end
            end)"
        ));
        simulate(&workspace, "1h", &["--cpu-model=resume=1ms"]);
        // The first four don't wait. The main chunk runs twice, and the main thread once.
        let resumes = (cpu_seconds(&workspace)[0] * 1000.0).round() as u32;
        assert_eq!(resumes, 3 * threads - 4 + 3);
    }
}
