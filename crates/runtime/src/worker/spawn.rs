//! Starts a worker on an OS thread of its own, with a driver for this machine's network and clock.

use std::io;
use std::sync::Arc;
use std::sync::mpsc;
use std::thread;

use splay_drivers::driver::Driver;
use splay_drivers::emulation::{EmulatedDriver, JobTraffic};
use splay_drivers::real::{Boundary, RealDriver, Waker};

use super::{Worker, WorkerActivity};
use crate::host::{Event, WorkerConfig};

/// A worker on another OS thread.
#[derive(Debug)]
pub struct SpawnedWorker {
    /// Wakes the worker to handle commands of its host.
    pub waker: Waker,
    pub activity: Arc<WorkerActivity>,
    /// Id of the OS thread in the kernel.
    pub kernel_id: i32,
}

/// A worker that lacks only the receiver of its reports.
pub struct NewWorker {
    driver: Box<dyn Driver>,
    config: WorkerConfig,
    activity: Arc<WorkerActivity>,
}

impl NewWorker {
    /// Makes the worker. `sink` receives every [`Event`], on the worker's OS thread.
    pub fn report_to(self, sink: Box<dyn FnMut(Event)>) -> Worker {
        Worker::with_activity(self.driver, self.config, sink, self.activity)
    }
}

/// Starts an OS thread that opens a driver and calls `run`. `traffic` limits and delays the traffic of the
/// instances, and `boundary` is that of their job or private run. Returns when the driver is open; the error is
/// that of the thread or of the driver.
pub fn spawn(
    name: String,
    config: WorkerConfig,
    traffic: Option<Arc<JobTraffic>>,
    boundary: Option<Boundary>,
    run: impl FnOnce(NewWorker) + Send + 'static,
) -> io::Result<SpawnedWorker> {
    let (ready, started) = mpsc::sync_channel(1);
    let body = move || {
        let driver = match RealDriver::new() {
            Ok(driver) => driver.within(boundary),
            Err(error) => return drop(ready.send(Err(error))),
        };
        let activity: Arc<WorkerActivity> = Arc::default();
        let kernel_id = rustix::thread::gettid().as_raw_pid();
        let _ =
            ready.send(Ok(SpawnedWorker { waker: driver.waker(), activity: activity.clone(), kernel_id }));
        let driver: Box<dyn Driver> = match traffic {
            Some(traffic) => Box::new(EmulatedDriver::new(Box::new(driver), traffic)),
            None => Box::new(driver),
        };
        run(NewWorker { driver, config, activity });
    };
    thread::Builder::new().name(name).spawn(body)?;
    started.recv().map_err(|_| io::Error::other("a worker did not start"))?
}
