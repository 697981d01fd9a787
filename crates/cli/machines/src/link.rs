//! The two directions of the connection between a command and an agent. A message is JSON, sent in lines because srun passes
//! output on by lines. An empty message shows that the sender is alive.
//!
//! A background job of a login script can print to the same connection at any time. So each line begins with a byte that JSON
//! never contains, and is short enough to be written atomically.

use std::io::{self, BufRead, BufReader, Read, Write};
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

/// A line with more of its message to follow, and the last line of a message.
const PART: u8 = 0x1f;
const LAST_PART: u8 = 0x1e;

/// With its mark and its newline, a part fits into `PIPE_BUF`.
const PART_BYTES: usize = 4000;

pub fn write_message(output: &mut impl Write, mut json: &[u8]) -> io::Result<()> {
    while let Some((part, rest)) = json.split_at_checked(PART_BYTES) {
        output.write_all(&[&[PART], part, b"\n"].concat())?;
        json = rest;
    }
    output.write_all(&[&[LAST_PART], json, b"\n"].concat())
}

/// Sends messages without waiting.
pub struct Outbox<T>(Sender<T>);

impl<T> Clone for Outbox<T> {
    fn clone(&self) -> Self {
        Outbox(self.0.clone())
    }
}

impl<T: Serialize + Send + 'static> Outbox<T> {
    pub fn new(mut output: impl Write + Send + 'static) -> Outbox<T> {
        let (sender, messages) = crossbeam_channel::unbounded::<T>();
        std::thread::spawn(move || -> io::Result<()> {
            loop {
                match messages.recv_timeout(HEARTBEAT_INTERVAL) {
                    Ok(message) => write_message(&mut output, &serde_json::to_vec(&message)?)?,
                    Err(RecvTimeoutError::Timeout) => write_message(&mut output, b"")?,
                    Err(RecvTimeoutError::Disconnected) => return Ok(()),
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

pub struct Inbox<R> {
    input: BufReader<TimedReader<R>>,
    /// The last line that was no message. It may say why the connection has ended.
    pub other_line: Vec<u8>,
}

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
        let input = BufReader::with_capacity(BUFFER_BYTES, TimedReader { input, timeout: SILENCE_TIMEOUT });
        Inbox { input, other_line: Vec::new() }
    }

    pub fn line(&mut self, timeout: Duration) -> io::Result<Vec<u8>> {
        self.input.get_mut().timeout = timeout;
        let mut line = Vec::new();
        self.input.read_until(b'\n', &mut line)?;
        if line.pop() == Some(b'\n') { Ok(line) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }

    pub fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut json = Vec::new();
        loop {
            let line = self.line(SILENCE_TIMEOUT)?;
            let Some(mark) = line.iter().position(|byte| matches!(*byte, PART | LAST_PART)) else {
                self.other_line = line;
                continue;
            };
            json.extend_from_slice(&line[mark + 1..]);
            if line[mark] == LAST_PART && !json.is_empty() {
                return Ok(serde_json::from_slice(&json)?);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_output_between_the_lines_of_a_message_is_ignored() {
        let (message, mut lines) = ("x".repeat(2 * PART_BYTES - 2), Vec::new());
        write_message(&mut lines, b"").unwrap();
        write_message(&mut lines, &serde_json::to_vec(&message).unwrap()).unwrap();
        let (reader, mut writer) = io::pipe().unwrap();
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            writer.write_all(&[b"Your quota is 91% full\nPress Enter: ", line].concat()).unwrap();
        }
        assert_eq!(Inbox::new(reader).receive::<String>().unwrap(), message);
    }
}
