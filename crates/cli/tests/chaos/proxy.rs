//! A proxy between a splayd and its controller that simulates a failing network: it forwards, holds, limits
//! or damages bytes, or closes connections.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Network {
    Fine,
    /// Hold all bytes; connections stay open.
    Stalled,
    /// Close connections, new ones too.
    Cut,
    /// Forward this many bytes a second in each direction.
    Slow(u64),
    /// Damage one byte in this many.
    Damaged(u64),
}

const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct Proxy {
    pub port: u16,
    network: Arc<Mutex<Network>>,
    /// Number of damaged bytes.
    damaged: Arc<AtomicU64>,
}

impl Proxy {
    /// Listens on a new port and forwards connections to `target`, which may be set later.
    pub fn start(target: Arc<Mutex<u16>>) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("it is bound").port();
        let network = Arc::new(Mutex::new(Network::Fine));
        let damaged = Arc::new(AtomicU64::new(0));
        let (shared, count) = (network.clone(), damaged.clone());
        // The thread ends with the test's process.
        std::thread::spawn(move || {
            for dialled in listener.incoming().flatten() {
                if *shared.lock().unwrap() == Network::Cut {
                    continue;
                }
                let port = *target.lock().unwrap();
                let Ok(served) = TcpStream::connect(("127.0.0.1", port)) else { continue };
                for (from, to) in [(&dialled, &served), (&served, &dialled)] {
                    let (from, to) = (from.try_clone().expect("a socket"), to.try_clone().expect("a socket"));
                    let (network, damaged) = (shared.clone(), count.clone());
                    std::thread::spawn(move || pass(from, to, &network, &damaged));
                }
            }
        });
        Proxy { port, network, damaged }
    }

    pub fn set(&self, network: Network) {
        *self.network.lock().unwrap() = network;
    }

    pub fn damaged(&self) -> u64 {
        self.damaged.load(Ordering::Relaxed)
    }
}

fn pass(mut from: TcpStream, mut to: TcpStream, network: &Mutex<Network>, damaged: &AtomicU64) {
    from.set_read_timeout(Some(POLL_INTERVAL)).expect("a timeout");
    let mut buffer = vec![0; 16 << 10];
    let mut passed: u64 = 0;
    loop {
        let now = *network.lock().unwrap();
        let most = match now {
            Network::Cut => break,
            Network::Stalled => {
                std::thread::sleep(POLL_INTERVAL);
                continue;
            }
            Network::Slow(rate) => (rate / 50).clamp(1, 16 << 10) as usize,
            Network::Fine | Network::Damaged(_) => buffer.len(),
        };
        let count = match from.read(&mut buffer[..most]) {
            Ok(0) => break,
            Ok(count) => count,
            Err(error) if [ErrorKind::WouldBlock, ErrorKind::TimedOut].contains(&error.kind()) => continue,
            Err(_) => break,
        };
        if let Network::Slow(_) = now {
            std::thread::sleep(POLL_INTERVAL);
        }
        // Bytes that were read when the network failed are held too.
        while *network.lock().unwrap() == Network::Stalled {
            std::thread::sleep(POLL_INTERVAL);
        }
        if let Network::Damaged(every) = now {
            for at in (passed..passed + count as u64).filter(|at| at % every == every - 1) {
                buffer[(at - passed) as usize] ^= 0x20;
                damaged.fetch_add(1, Ordering::Relaxed);
            }
        }
        passed += count as u64;
        if to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = from.shutdown(Shutdown::Both);
    let _ = to.shutdown(Shutdown::Both);
}
