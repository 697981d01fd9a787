//! Looks for sockets in the kernel's tables. They're opened in advance, because a confined process can't open `/proc`.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _};

use crate::driver::Transport;

/// The state of a TCP socket that listens. The table lists those first.
const LISTENING: &str = "0A";

/// How the sockets on a port are bound, from the narrowest to the widest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Binding {
    Unbound,
    OneAddress,
    AllAddresses,
}

#[derive(Debug)]
pub(super) struct SocketTables {
    tcp: Vec<File>,
    udp: Vec<File>,
}

fn open_both(name: &str) -> io::Result<Vec<File>> {
    let mut tables = vec![File::open(format!("/proc/self/net/{name}"))?];
    match File::open(format!("/proc/self/net/{name}6")) {
        // The machine has no IPv6.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        table => tables.push(table?),
    }
    Ok(tables)
}

impl SocketTables {
    pub fn open() -> io::Result<SocketTables> {
        Ok(SocketTables { tcp: open_both("tcp")?, udp: open_both("udp")? })
    }

    /// Returns the widest binding among the TCP listeners or UDP sockets on a port.
    pub fn binding(&mut self, transport: Transport, port: u16) -> io::Result<Binding> {
        let is_tcp = transport == Transport::Tcp;
        let (suffix, mut widest) = (format!(":{port:04X}"), Binding::Unbound);
        for table in if is_tcp { &mut self.tcp } else { &mut self.udp } {
            table.rewind()?;
            // A row begins like `0: 0100007F:0035 00000000:0000 0A`: number, own address, peer, state.
            for row in BufReader::new(table).lines().skip(1) {
                let row = row?;
                let mut columns = row.split_whitespace();
                let (own, state) = (columns.nth(1), columns.nth(1));
                if is_tcp && state != Some(LISTENING) {
                    break;
                }
                if let Some(address) = own.and_then(|own| own.strip_suffix(&suffix)) {
                    let is_any = address.bytes().all(|digit| digit == b'0');
                    widest = widest.max(if is_any { Binding::AllAddresses } else { Binding::OneAddress });
                }
            }
        }
        Ok(widest)
    }
}
