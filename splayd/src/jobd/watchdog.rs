//! The watchdog of jobd finds workers that an instance blocks permanently.
//!
//! The runtime cuts an instance that runs too long. But a pattern match or a finaliser that never
//! ends cannot be cut, and a single thread cannot be killed. The watchdog abandons such a worker:
//! it reports the blocking instance as ended by its limit and the worker's other instances as lost,
//! and lets the kernel run the thread only when a CPU is idle. Instances of other workers go
//! on, and the process ends with the last of them. Killing the whole process would end all
//! instances of the job on this machine.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crossbeam_channel::Sender;
use splay_drivers::system::stalls;
use splay_model::message_kind::CountsByKind;
use splay_protocol::session::{Ending, OwnEnd, UsageTotals};
use splay_runtime::vm::{ThreadClock, ThreadMoment};

use super::worker::{WorkerHandle, WorkerState};
use super::{JobContext, WriterMessage};
use crate::clock::local_us;
use crate::pipe::{EndReport, FromJobd, LimitReport};

const CHECK_INTERVAL: Duration = stalls::TICK_INTERVAL;

/// CPU time that an instance may take to close, beyond its slice.
const CLOSE_TIME: Duration = Duration::from_secs(2);

struct WatchedWorker {
    state: WorkerState,
    clock: ThreadClock,
    last_turn: u64,
    since: ThreadMoment,
    abandoned: bool,
}

pub fn start(
    context: &Arc<JobContext>,
    workers: &[WorkerHandle],
    outgoing: Sender<WriterMessage>,
) -> io::Result<()> {
    let slice = Duration::from_millis(context.setup.limits.slice_milliseconds.into());
    let fresh = |worker: &WorkerHandle| {
        let clock = ThreadClock::of(worker.state.kernel_id);
        WatchedWorker {
            state: worker.state.clone(),
            clock,
            last_turn: 0,
            since: clock.read(),
            abandoned: false,
        }
    };
    let mut workers: Vec<WatchedWorker> = workers.iter().map(fresh).collect();
    let body = move || {
        loop {
            std::thread::sleep(CHECK_INTERVAL);
            stalls::tick();
            for worker in workers.iter_mut().filter(|worker| !worker.abandoned) {
                if let Some(position) = blocking_instance(worker, slice) {
                    worker.abandoned = true;
                    abandon(&worker.state, position, slice, &outgoing);
                }
            }
        }
    };
    std::thread::Builder::new().name("watchdog".to_owned()).spawn(body)?;
    Ok(())
}

/// Returns the position of the instance that blocks a worker.
fn blocking_instance(worker: &mut WatchedWorker, slice: Duration) -> Option<u32> {
    let beat = worker.state.activity.read();
    // A worker that waits for splayd to read is not blocked.
    if beat.turn != worker.last_turn || worker.state.blocked.load(Ordering::Relaxed) {
        worker.last_turn = beat.turn;
        worker.since = worker.clock.read();
        return None;
    }
    let closing = beat.closing && worker.clock.read().exceeds(&worker.since, slice + CLOSE_TIME);
    beat.instance.filter(|_| beat.stuck || closing)
}

fn abandon(state: &WorkerState, culprit: u32, slice: Duration, outgoing: &Sender<WriterMessage>) {
    // SAFETY: the identifier belongs to a thread of this process that never ends by itself.
    unsafe {
        let idle = libc::sched_param { sched_priority: 0 };
        libc::sched_setscheduler(state.kernel_id, libc::SCHED_IDLE, &raw const idle);
    }
    let allowed = slice.as_millis() as u64;
    let at_us = local_us();
    let send = |message: FromJobd| drop(outgoing.send(WriterMessage::Message(message)));
    let limit = "slice_milliseconds".to_owned();
    let reached = allowed + 1000;
    send(FromJobd::Limit(LimitReport { position: culprit, at_us, limit, allowed, reached, ended: 1 }));
    // With an empty map, later reports of this worker are ignored.
    let instances =
        std::mem::take(&mut *state.instances.lock().unwrap_or_else(std::sync::PoisonError::into_inner));
    for (position, number) in instances {
        let (ending, detail) = if position == culprit {
            let text =
                format!("blocked its worker for longer than slice_milliseconds {allowed} and cannot be cut");
            (Ending::Limit, text)
        } else {
            (Ending::Lost, format!("instance {culprit} has blocked the worker that hosted both"))
        };
        let limit = (ending == Ending::Limit).then(|| "slice_milliseconds".to_owned());
        send(FromJobd::Ended(EndReport {
            position,
            at_us,
            ending,
            own_end: OwnEnd { limit, ..ending.into() },
            detail,
            usage: UsageTotals::default(),
            messages: CountsByKind::new(),
            step: 0,
            planned_us: 0,
            acted_us: 0,
            instance: number,
            unstarted: 0,
        }));
    }
}
