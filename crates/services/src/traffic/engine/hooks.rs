//! Hooks of a test: their arguments and results. Each worker thread has its own [`Hooks`], which the
//! [`HookFactory`] makes in that thread.

use std::io;
use std::net::SocketAddr;
use std::os::fd::RawFd;

use crate::traffic::engine::error::Error;

/// Room for control messages in bytes.
pub const CONTROL_BYTES: usize = 512;

/// An address with the other fields of `struct addrinfo`.
#[derive(Debug, Clone)]
pub struct AddrInfo {
    /// `AI_*`.
    pub flags: i32,
    /// `SOCK_STREAM` or `SOCK_DGRAM`.
    pub socktype: i32,
    /// `IPPROTO_TCP` or `IPPROTO_UDP`.
    pub protocol: i32,
    /// Address to bind or to connect to.
    pub address: SocketAddr,
    /// The name that was looked up.
    pub canonical_name: Option<String>,
}

impl AddrInfo {
    /// `AF_INET` or `AF_INET6`.
    pub fn family(&self) -> i32 {
        match self.address {
            SocketAddr::V4(_) => libc::AF_INET,
            SocketAddr::V6(_) => libc::AF_INET6,
        }
    }
}

/// Control messages need the alignment of their header.
#[repr(C, align(8))]
struct Control([u8; CONTROL_BYTES]);

/// The message of `recvmsg(2)` and `sendmsg(2)`: `struct msghdr` with one buffer. A worker has one for all
/// its flows.
pub struct Message {
    buffer: Box<[u8]>,
    /// Bytes of the buffer in use: `iov_len`.
    pub length: usize,
    /// The length that the worker asked for, which a hook can't exceed.
    pub(crate) max_length: usize,
    control: Box<Control>,
    /// `msg_controllen`: the room before a call, the used bytes after it.
    pub control_length: usize,
    /// Source or destination of a datagram.
    pub name: Option<SocketAddr>,
    /// `msg_flags`, set by a receiving call.
    pub flags: i32,
}

impl Message {
    /// Makes a message with a buffer of this size.
    pub fn new(bytes: usize) -> Message {
        Message {
            buffer: vec![0; bytes].into_boxed_slice(),
            length: bytes,
            max_length: bytes,
            control: Box::new(Control([0; CONTROL_BYTES])),
            control_length: 0,
            name: None,
            flags: 0,
        }
    }

    /// The used part of the buffer.
    pub fn bytes(&mut self) -> &mut [u8] {
        &mut self.buffer[..self.length]
    }

    /// The control messages of the last call.
    pub fn control(&self) -> &[u8] {
        &self.control.0[..self.control_length.min(CONTROL_BYTES)]
    }

    /// Prepares a receiving call: this many bytes, room for control messages, no address.
    pub(crate) fn for_receiving(&mut self, length: usize) {
        self.length = length.min(self.buffer.len());
        self.max_length = self.length;
        self.control_length = CONTROL_BYTES;
        // Hides the previous packet's control messages.
        self.control.0[..size_of::<libc::cmsghdr>()].fill(0);
        self.name = None;
        self.flags = 0;
    }

    /// Prepares a sending call: this many bytes, to `name` if the socket has no peer.
    pub(crate) fn for_sending(&mut self, length: usize, name: Option<SocketAddr>) {
        self.length = length.min(self.buffer.len());
        self.max_length = self.length;
        self.control_length = 0;
        self.name = name;
        self.flags = 0;
    }

    /// Calls `recv(2)`, which is cheaper than `recvmsg(2)` when only the bytes matter.
    #[inline]
    pub(crate) fn receive_bytes(&mut self, fd: RawFd, flags: i32) -> io::Result<usize> {
        self.control_length = 0;
        let buffer = self.bytes();
        // SAFETY: pointer and length are those of a buffer that lives through the call.
        let count = unsafe { libc::recv(fd, buffer.as_mut_ptr().cast(), buffer.len(), flags) };
        if count < 0 { Err(io::Error::last_os_error()) } else { Ok(count as usize) }
    }

    /// Calls `send(2)` with this message, to the socket's peer.
    #[inline]
    pub(crate) fn send_bytes(&mut self, fd: RawFd, flags: i32) -> io::Result<usize> {
        let (buffer, flags) = (self.bytes(), flags | libc::MSG_NOSIGNAL);
        // SAFETY: as above.
        let count = unsafe { libc::send(fd, buffer.as_ptr().cast(), buffer.len(), flags) };
        if count < 0 { Err(io::Error::last_os_error()) } else { Ok(count as usize) }
    }

    /// Calls `recvmsg(2)` into this message.
    pub fn receive(&mut self, fd: RawFd, flags: i32) -> io::Result<usize> {
        let mut name = crate::traffic::engine::net::RawAddress::empty();
        let mut part = libc::iovec { iov_base: self.buffer.as_mut_ptr().cast(), iov_len: self.length };
        // SAFETY: all zeros is a header without name, buffers or control messages.
        let mut header: libc::msghdr = unsafe { std::mem::zeroed() };
        header.msg_name = name.as_mut_ptr().cast();
        header.msg_namelen = name.room();
        header.msg_iov = &raw mut part;
        header.msg_iovlen = 1;
        header.msg_control = self.control.0.as_mut_ptr().cast();
        header.msg_controllen = self.control_length.min(CONTROL_BYTES);
        // SAFETY: every pointer of the header points to memory of the given length, which lives through the
        // call.
        let count = unsafe { libc::recvmsg(fd, &raw mut header, flags) };
        if count < 0 {
            self.control_length = 0;
            return Err(io::Error::last_os_error());
        }
        self.control_length = header.msg_controllen;
        self.flags = header.msg_flags;
        self.name = name.get(header.msg_namelen);
        Ok(count as usize)
    }

    /// Calls `sendmsg(2)` with this message, without control messages.
    pub fn send(&mut self, fd: RawFd, flags: i32) -> io::Result<usize> {
        let Some(name) = self.name.map(socket2::SockAddr::from) else { return self.send_bytes(fd, flags) };
        let mut part = libc::iovec { iov_base: self.buffer.as_mut_ptr().cast(), iov_len: self.length };
        // SAFETY: as above.
        let mut header: libc::msghdr = unsafe { std::mem::zeroed() };
        header.msg_name = name.as_ptr().cast_mut().cast();
        header.msg_namelen = name.len();
        header.msg_iov = &raw mut part;
        header.msg_iovlen = 1;
        // SAFETY: as above; the kernel only reads the memory at `msg_name`.
        let count = unsafe { libc::sendmsg(fd, &raw const header, flags | libc::MSG_NOSIGNAL) };
        if count < 0 { Err(io::Error::last_os_error()) } else { Ok(count as usize) }
    }
}

/// Events with a hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hook {
    /// After `socket(2)`.
    Socket,
    /// Before `close(2)`.
    Close,
    /// Replaces a write.
    Sendmsg,
    /// Replaces a read.
    Recvmsg,
    /// The error queue has a message.
    Recverr,
}

impl Hook {
    /// All hooks.
    pub const ALL: [Hook; 5] = [Hook::Socket, Hook::Close, Hook::Sendmsg, Hook::Recvmsg, Hook::Recverr];

    /// `socket`, `close`, `sendmsg`, `recvmsg`, `recverr`.
    pub fn name(self) -> &'static str {
        match self {
            Hook::Socket => "socket",
            Hook::Close => "close",
            Hook::Sendmsg => "sendmsg",
            Hook::Recvmsg => "recvmsg",
            Hook::Recverr => "recverr",
        }
    }
}

/// The hooks of one worker thread.
pub trait Hooks {
    /// Whether the hook exists. Others are never called.
    fn has(&self, hook: Hook) -> bool;
    /// Called after a socket was opened ([`Hook::Socket`]) or before it is closed ([`Hook::Close`]).
    fn socket(&mut self, hook: Hook, fd: RawFd, address: &AddrInfo) -> Result<(), Error>;
    /// Reads or writes. The inner error is handled like that of a plain read or write; the outer one ends the
    /// test.
    fn packet(
        &mut self,
        hook: Hook,
        fd: RawFd,
        message: &mut Message,
        flags: i32,
    ) -> Result<io::Result<usize>, Error>;
    /// Called before the thread ends.
    fn finish(&mut self) -> Result<(), Error>;
}

/// Makes the hooks of each worker thread, in that thread.
pub trait HookFactory: Sync {
    /// Makes the hooks of a worker; `None`: it has none.
    fn open(&self, worker: usize) -> Result<Option<Box<dyn Hooks + '_>>, Error>;
    /// Interrupts running hooks. The thread that started the test calls it when a worker does not end in
    /// time.
    fn interrupt(&self) {}
}

/// No hooks.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoHooks;

impl HookFactory for NoHooks {
    fn open(&self, _worker: usize) -> Result<Option<Box<dyn Hooks + '_>>, Error> {
        Ok(None)
    }
}
