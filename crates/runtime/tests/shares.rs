//! CPU shares: instances of one worker that want more than their share, next to others.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use splay_drivers::driver::Driver;
use splay_drivers::real::RealDriver;
use splay_runtime::host::{
    EndReason, Event, EventKind, InstanceConfig, InstanceMode, ResourceUsage, SandboxConfig, WorkerConfig,
};
use splay_runtime::program::Program;
use splay_runtime::worker::Worker;

/// Results of the instances.
#[derive(Debug, Default)]
struct Seen {
    limits: Vec<(u32, &'static str, u64)>,
    lines: Vec<String>,
    ends: BTreeMap<u32, (EndReason, ResourceUsage)>,
}

/// Runs programs, each with its share in thousandths, on one worker until `is_done`, and for at least two seconds.
/// Returns the CPU time of the worker, and the real time.
fn run(programs: &[(&str, u32)], is_done: fn(&Seen) -> bool) -> (Seen, Duration, Duration) {
    let seen = Rc::new(RefCell::new(Seen::default()));
    let heard = seen.clone();
    let sink = Box::new(move |report: Event| {
        let mut seen = heard.borrow_mut();
        match report.what {
            EventKind::Limit { instance, limit, allowed, reached, .. } => {
                assert!(reached > allowed);
                seen.limits.push((instance, limit, allowed));
            }
            EventKind::Output { line, .. } => seen.lines.push(String::from_utf8_lossy(&line).into_owned()),
            EventKind::ThreadDied { error, .. } => panic!("{error}"),
            EventKind::Ended { instance, ending: reason, usage, .. } => {
                seen.ends.insert(instance, (reason, usage));
            }
            _ => {}
        }
    });
    let folder = tempfile::tempdir().unwrap();
    let driver = RealDriver::new().unwrap();
    let mut worker = Worker::new(Box::new(driver), WorkerConfig::default(), sink);
    for (number, (source, cpu_permille)) in (1..).zip(programs) {
        let sandbox = SandboxConfig {
            cpu_permille: *cpu_permille,
            ..SandboxConfig::new(folder.path().join(number.to_string()))
        };
        let config = InstanceConfig {
            program: Arc::new(Program::from_source("app.lua", source.as_bytes(), None).unwrap()),
            arguments: Vec::new(),
            job: None,
            mode: InstanceMode::Sandboxed(sandbox),
            jit: false,
            compact: false,
            seed: Some(1),
            max_memory_bytes: None,
        };
        worker.start(number, config);
    }
    let clock = RealDriver::new().unwrap();
    let (start, before) = (Instant::now(), clock.processor_time());
    while start.elapsed() < Duration::from_secs(2) || !is_done(&seen.borrow()) {
        assert!(start.elapsed() < Duration::from_secs(60), "{seen:?}");
        let until = worker.now() + Duration::from_millis(100);
        worker.step(Some(until)).unwrap();
    }
    let used = clock.processor_time() - before;
    drop(worker);
    (seen.take(), used, start.elapsed())
}

const BUSY: &str = "require 'splay.base' events.run(function() while true do \
                    for n = 1, 5000 do math.sqrt(n) end events.yield() end end)";

#[test]
fn busy_instances_keep_to_their_shares() {
    let sleeper = "require 'splay.base' events.run(function() for n = 1, 40 do events.sleep(0.01) end \
                   print 'awake' end)";
    // A busy machine may not give the worker more than the share for a while.
    let (seen, used, real) =
        run(&[(BUSY, 150), (sleeper, 0)], |seen| !seen.limits.is_empty() && seen.ends.contains_key(&2));
    let (_, usage) = &seen.ends[&1];
    assert!((Duration::from_millis(60)..real.mul_f64(0.21)).contains(&usage.cpu), "{usage:?}");
    assert!(used < real.mul_f64(0.45), "{used:?} of the processor for all");
    assert_eq!(seen.limits, [(1, "cpu_permille", 150)]);
    assert_eq!((seen.lines, &seen.ends[&2].0), (vec!["awake".to_owned()], &EndReason::Finished));
}

/// Each datagram costs the server more than its share, and the kernel holds many more.
#[test]
fn wakes_of_a_paused_instance_wait() {
    let server = "require 'splay.base' local rpc = require 'splay.urpc' \
                  function work() local x = 0 for n = 1, 50000 do x = x + math.sqrt(n) end return x end \
                  events.run(function() rpc.server(7907) end)";
    let flood = "require 'splay.base' local u = require('socket').udp() \
                 local rpc = require 'splay.urpc' \
                 events.run(function() for n = 1, 30 do events.thread(function() while true do \
                 rpc.a_call({ip = '127.0.0.1', port = 7907}, {'work'}, 5) end end) end end)";
    let (seen, used, real) = run(&[(server, 100), (flood, 0)], |seen| !seen.limits.is_empty());
    let (_, usage) = &seen.ends[&1];
    assert!(usage.calls_served > 0, "{usage:?}");
    assert!(usage.cpu < real.mul_f64(0.3), "{usage:?}");
    assert!(used < real.mul_f64(0.6), "{used:?}: the worker does not spin meanwhile");
    assert_eq!(seen.limits, [(1, "cpu_permille", 100)]);
}
