//! Tells the SPLAY processes of a machine which ports the others have given to instances.
//!
//! An instance binds its port long after it was chosen, and not at all while churn keeps it down. Binding a port therefore
//! doesn't show whether it's free. The processes that need to know may belong to different accounts and containers, but they
//! share one file that all of them can open: their network namespace. A claim is a lock on a port's byte of that file, so the
//! kernel removes it when its process ends.
//!
//! The file is read-only, which only allows shared locks. A process locks first and then looks for other locks, so two
//! processes that want a port at the same moment may both give way, but never both get it.

use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::os::fd::AsRawFd as _;

/// What a port is claimed for. Each purpose has its own bytes of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// An instance of `splay run`.
    LocalRun,
    /// An instance that a splayd hosts.
    Seat,
    /// A job's UDP socket outside its seats.
    JobSocket,
}

impl Purpose {
    /// The gaps keep the kernel from merging the locks of two purposes.
    fn first_byte(self) -> libc::off_t {
        (self as libc::off_t) << 17
    }
}

/// One holder of claims, which last until it's dropped.
#[derive(Debug)]
pub struct PortClaims(File);

impl PortClaims {
    pub fn open() -> io::Result<PortClaims> {
        File::open("/proc/self/ns/net").map(PortClaims)
    }

    fn lock(
        &self,
        request: libc::c_int,
        kind: libc::c_int,
        purpose: Purpose,
        ports: &RangeInclusive<u16>,
    ) -> io::Result<libc::flock> {
        let mut lock = libc::flock {
            l_type: kind as libc::c_short,
            l_whence: libc::SEEK_SET as libc::c_short,
            l_start: purpose.first_byte() + libc::off_t::from(*ports.start()),
            l_len: libc::off_t::from(ports.end() - ports.start()) + 1,
            l_pid: 0,
        };
        // SAFETY: the descriptor is open, and both requests take a pointer to an `flock`.
        match unsafe { libc::fcntl(self.0.as_raw_fd(), request, &raw mut lock) } {
            0 => Ok(lock),
            _ => Err(io::Error::last_os_error()),
        }
    }

    /// Claims ports, whether or not others have claimed them too.
    pub fn share(&self, purpose: Purpose, ports: &RangeInclusive<u16>) -> io::Result<()> {
        self.lock(libc::F_OFD_SETLK, libc::F_RDLCK, purpose, ports).map(drop)
    }

    /// Claims ports for instances. If another holder has some of them, claims nothing and returns that holder's range.
    pub fn take(
        &self,
        purpose: Purpose,
        ports: &RangeInclusive<u16>,
    ) -> io::Result<Option<RangeInclusive<u16>>> {
        self.share(purpose, ports)?;
        let taken = self.of_other_instances(ports);
        if !matches!(taken, Ok(None)) {
            self.release(purpose, ports);
        }
        taken
    }

    pub fn release(&self, purpose: Purpose, ports: &RangeInclusive<u16>) {
        // If the kernel has no memory to split a lock, the ports stay claimed, which only wastes them.
        let _ = self.lock(libc::F_OFD_SETLK, libc::F_UNLCK, purpose, ports);
    }

    /// Returns another holder's range that overlaps these ports.
    pub fn of_others(
        &self,
        purpose: Purpose,
        ports: &RangeInclusive<u16>,
    ) -> io::Result<Option<RangeInclusive<u16>>> {
        let found = self.lock(libc::F_OFD_GETLK, libc::F_WRLCK, purpose, ports)?;
        if found.l_type == libc::F_UNLCK as libc::c_short {
            return Ok(None);
        }
        let port_at = |byte: libc::off_t| (byte - purpose.first_byte()).clamp(0, u16::MAX.into()) as u16;
        // A lock without a length reaches to the end of the file.
        let last = if found.l_len == 0 { u16::MAX } else { port_at(found.l_start + (found.l_len - 1)) };
        Ok(Some(port_at(found.l_start)..=last))
    }

    /// Returns a range that overlaps these ports, and that another holder has given to instances.
    pub fn of_other_instances(&self, ports: &RangeInclusive<u16>) -> io::Result<Option<RangeInclusive<u16>>> {
        match self.of_others(Purpose::LocalRun, ports)? {
            None => self.of_others(Purpose::Seat, ports),
            found => Ok(found),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_has_one_holder_until_that_lets_go() {
        let [run, splayd, other] = [(); 3].map(|()| PortClaims::open().unwrap());
        assert_eq!(run.take(Purpose::LocalRun, &(110..=119)).unwrap(), None);
        assert_eq!(splayd.take(Purpose::Seat, &(119..=121)).unwrap(), Some(110..=119));
        assert_eq!(other.take(Purpose::Seat, &(120..=121)).unwrap(), None, "a refusal leaves no claim");
        assert_eq!(splayd.take(Purpose::Seat, &(121..=121)).unwrap(), Some(120..=121));
        other.release(Purpose::Seat, &(121..=121));
        assert_eq!(splayd.take(Purpose::Seat, &(121..=121)).unwrap(), None);
        drop(run);
        assert_eq!(splayd.take(Purpose::Seat, &(110..=119)).unwrap(), None);
    }
}
