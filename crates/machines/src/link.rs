//! The two directions of the connection between a command and an agent. A message is a line of JSON, because srun passes output
//! on by lines. An empty line shows that the sender is alive.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::os::fd::AsFd;
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender};
use rustix::event::{PollFd, PollFlags, poll};
use serde::Serialize;
use serde::de::DeserializeOwned;

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// A connection counts as broken after this time without a byte.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);

const BUFFER_BYTES: usize = 64 << 10;

/// Sends messages without waiting.
pub struct Outbox<T>(Sender<T>);

impl<T> Clone for Outbox<T> {
    fn clone(&self) -> Self {
        Outbox(self.0.clone())
    }
}

impl<T: Serialize + Send + 'static> Outbox<T> {
    pub fn new(output: impl Write + Send + 'static) -> Outbox<T> {
        let (sender, messages) = crossbeam_channel::unbounded::<T>();
        let mut output = BufWriter::with_capacity(BUFFER_BYTES, output);
        std::thread::spawn(move || -> io::Result<()> {
            loop {
                match messages.recv_timeout(HEARTBEAT_INTERVAL) {
                    Ok(message) => serde_json::to_writer(&mut output, &message)?,
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return Ok(()),
                }
                output.write_all(b"\n")?;
                if messages.is_empty() {
                    output.flush()?;
                }
            }
        });
        Outbox(sender)
    }

    /// The [`Inbox`] reports a broken connection.
    pub fn send(&self, message: T) {
        let _ = self.0.send(message);
    }
}

pub struct Inbox<R>(BufReader<TimedReader<R>>);

struct TimedReader<R> {
    input: R,
    timeout: Duration,
}

impl<R: AsFd> Read for TimedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let timeout = self.timeout.try_into().expect("timeouts are minutes");
        if poll(&mut [PollFd::new(&self.input, PollFlags::IN)], Some(&timeout))? == 0 {
            let message = format!("no answer for {} s", self.timeout.as_secs());
            return Err(io::Error::new(io::ErrorKind::TimedOut, message));
        }
        Ok(rustix::io::read(&self.input, buffer)?)
    }
}

impl<R: AsFd> Inbox<R> {
    pub fn new(input: R) -> Inbox<R> {
        Inbox(BufReader::with_capacity(BUFFER_BYTES, TimedReader { input, timeout: SILENCE_TIMEOUT }))
    }

    pub fn line(&mut self, timeout: Duration) -> io::Result<Vec<u8>> {
        self.0.get_mut().timeout = timeout;
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line)?;
        if line.pop() == Some(b'\n') { Ok(line) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }

    pub fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        loop {
            let line = self.line(SILENCE_TIMEOUT)?;
            if !line.is_empty() {
                return Ok(serde_json::from_slice(&line)?);
            }
        }
    }
}
