//! Two hosts with the kernel's own TCP, and a link between them. Each host is an unnamed network namespace with a TUN
//! device, whose packets this process carries. No packet leaves the two namespaces.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

pub const SERVER: &str = "192.0.2.1";
pub const CLIENT: &str = "192.0.2.2";

/// Longest time between two looks at the client's process.
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Each direction of the link.
#[derive(Debug, Clone, Copy)]
pub struct Link {
    pub latency: Duration,
    pub bits_per_second: f64,
    pub loss: f64,
    pub queue_packets: usize,
}

/// A program in a namespace of its own.
pub struct Host {
    pub device: File,
    pub program: Child,
}

impl Host {
    pub fn start(address: &str, peer: &str, program: &mut Command) -> anyhow::Result<Host> {
        // The namespace belongs to the thread, and to the processes that it starts.
        let in_namespace = || {
            // SAFETY: a new network namespace changes no memory and no descriptor.
            let unshared = unsafe { libc::unshare(libc::CLONE_NEWNET) };
            ensure!(unshared == 0, "make a network namespace, as root: {}", io::Error::last_os_error());
            let device = open_device().context("make a TUN device")?;
            let commands = [
                "link set wire up txqueuelen 10000".to_owned(),
                format!("address add {address}/32 dev wire"),
                format!("route add {peer} dev wire congctl cubic"),
            ];
            for words in commands {
                ensure!(Command::new("ip").args(words.split(' ')).status()?.success(), "`ip {words}` failed");
            }
            Ok(Host { device, program: program.spawn()? })
        };
        std::thread::scope(|scope| scope.spawn(in_namespace).join().expect("the thread does not panic"))
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // The program may have ended by itself.
        let _ = self.program.kill().and_then(|()| self.program.wait());
    }
}

fn open_device() -> io::Result<File> {
    let device =
        OpenOptions::new().read(true).write(true).custom_flags(libc::O_NONBLOCK).open("/dev/net/tun")?;
    // A `struct ifreq`: the name, and the flags after it.
    let mut request = [0_u8; size_of::<libc::ifreq>()];
    request[..4].copy_from_slice(b"wire");
    request[libc::IFNAMSIZ..][..2].copy_from_slice(&((libc::IFF_TUN | libc::IFF_NO_PI) as i16).to_ne_bytes());
    // SAFETY: the descriptor is open, and the request has the size that the kernel reads and writes.
    match unsafe { libc::ioctl(device.as_raw_fd(), libc::TUNSETIFF, request.as_mut_ptr()) } {
        0 => Ok(device),
        _ => Err(io::Error::last_os_error()),
    }
}

/// The packets of one direction.
#[derive(Default)]
struct Direction {
    /// Times at which the queued packets have left.
    queue: VecDeque<Instant>,
    flying: VecDeque<(Instant, Vec<u8>)>,
}

impl Direction {
    fn carry(&mut self, link: &Link, mut from: &File, mut to: &File) -> io::Result<()> {
        let mut packet = [0; 2048];
        while let Ok(length) = from.read(&mut packet) {
            let now = Instant::now();
            while self.queue.pop_front_if(|left| *left <= now).is_some() {}
            if self.queue.len() > link.queue_packets {
                continue;
            }
            let begins = self.queue.back().copied().unwrap_or(now);
            let left = begins + Duration::from_secs_f64(length as f64 * 8.0 / link.bits_per_second);
            self.queue.push_back(left);
            if rand::random::<f64>() >= link.loss {
                self.flying.push_back((left + link.latency, packet[..length].to_vec()));
            }
        }
        while let Some((_, packet)) = self.flying.pop_front_if(|(arrives, _)| *arrives <= Instant::now()) {
            to.write_all(&packet)?;
        }
        Ok(())
    }
}

/// Carries packets until the client's program has ended.
pub fn carry(link: &Link, server: &Host, client: &mut Host) -> anyhow::Result<()> {
    let (mut up, mut down) = (Direction::default(), Direction::default());
    while client.program.try_wait()?.is_none() {
        up.carry(link, &client.device, &server.device)?;
        down.carry(link, &server.device, &client.device)?;
        let next = [&up, &down].into_iter().filter_map(|direction| Some(direction.flying.front()?.0)).min();
        let wait = next.map_or(POLL_INTERVAL, |next| next.saturating_duration_since(Instant::now()));
        let mut devices = [&server.device, &client.device].map(|device| PollFd::new(device, PollFlags::IN));
        poll(&mut devices, Some(&Timespec::try_from(wait.min(POLL_INTERVAL))?))?;
    }
    Ok(())
}
