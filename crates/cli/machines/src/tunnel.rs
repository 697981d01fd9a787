//! One end of the TCP connections between a splayd and the controller, which pass through the agent's connection.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;

use crossbeam_channel::Sender;

use crate::messages::{Bytes, PART_BYTES, Segment};

/// Dropping it closes its connections.
#[derive(Default)]
pub struct Tunnel {
    writers: BTreeMap<u64, Sender<Vec<u8>>>,
}

impl Tunnel {
    /// Adds a connection. `send` passes its bytes to the other end.
    pub fn add(&mut self, id: u64, stream: TcpStream, send: impl Fn(Segment) + Send + 'static) {
        // Delays would disturb the probes of the clock. Only a broken connection refuses the option.
        let _ = stream.set_nodelay(true);
        let reading = Arc::new(stream);
        let writing = reading.clone();
        let (writer, parts) = crossbeam_channel::unbounded::<Vec<u8>>();
        self.writers.insert(id, writer);
        std::thread::spawn(move || {
            // The reading thread reports the end.
            let _ = parts.iter().try_for_each(|part| (&*writing).write_all(&part));
            writing.shutdown(Shutdown::Both)
        });
        std::thread::spawn(move || {
            let mut buffer = vec![0; PART_BYTES];
            while let Ok(length @ 1..) = (&*reading).read(&mut buffer) {
                send(Segment::Data(id, Bytes(buffer[..length].to_vec())));
            }
            send(Segment::Closed(id));
        });
    }

    /// Takes bytes or the close of a connection from the other end.
    pub fn deliver(&mut self, segment: Segment) {
        match segment {
            Segment::Data(id, Bytes(part)) => drop(self.writers.get(&id).map(|writer| writer.send(part))),
            Segment::Closed(id) => drop(self.writers.remove(&id)),
            Segment::Opened(_) => {}
        }
    }
}
