//! The socket objects of Lua: small userdata, each sharing one [`Sock`] with the requests of the threads that
//! wait on it. Makes, recognises, names, indexes and closes them.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::{Rc, Weak};
use std::time::Duration;

use rustc_hash::FxHashMap;
use splay_drivers::driver::{ByteQueue, Family, SocketId, SocketOption, Transport};

use super::dropped::{self, DroppedSockets};
use super::guard::{self, Restricted};
use super::tls::layer::Layer;
use crate::vm::{Ctx, InstanceCell, NativeError, Return, Stack, State, push_ipv4};

/// LuaSocket's classes, which decide what methods an object has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SocketClass {
    Master,
    Client,
    Server,
    Unconnected,
    Connected,
}

impl SocketClass {
    /// Name of the class for a socket.
    pub(super) fn name(self, sock: &Sock) -> String {
        let (stream, datagram) =
            if sock.is_unix.get() { ("unixstream", "unixdgram") } else { ("tcp", "udp") };
        match self {
            SocketClass::Master => format!("{stream}{{master}}"),
            SocketClass::Client => format!("{stream}{{client}}"),
            SocketClass::Server => format!("{stream}{{server}}"),
            SocketClass::Unconnected => format!("{datagram}{{unconnected}}"),
            SocketClass::Connected => format!("{datagram}{{connected}}"),
        }
    }
}

/// State of a connection attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectAttempt {
    None,
    Going,
    Done,
}

/// One socket of a program.
pub struct Sock {
    pub(super) class: Cell<SocketClass>,
    /// The driver's socket; `None` before it is needed and after it is closed.
    pub(super) id: Cell<Option<SocketId>>,
    /// Counts the sockets of the instance, from 1.
    pub(super) number: Cell<u64>,
    /// Family that the constructor fixed.
    family: Option<Family>,
    /// Family of the driver's socket.
    opened: Cell<Option<Family>>,
    /// It is a socket of the file system.
    pub(super) is_unix: Cell<bool>,
    pub(super) closed: Cell<bool>,
    pub(super) bound: Cell<bool>,
    pub(super) attempt: Cell<ConnectAttempt>,
    /// Time limit of an operation; `None`: no limit.
    pub(super) timeout: Cell<Option<Duration>>,
    /// The same as LuaSocket's mode "t" sets it. The shorter one holds.
    pub(super) total_timeout: Cell<Option<Duration>>,
    /// Received bytes that the program has not read; allocated only while there are some.
    buffer: RefCell<Vec<u8>>,
    head: Cell<u32>,
    pub(super) sent: Cell<u64>,
    pub(super) received: Cell<u64>,
    /// A long receive waits on it, and has told the driver so.
    pub(super) is_expecting: Cell<bool>,
    /// The CPU model charges for the messages on it, and not for its reads and writes.
    pub(crate) carries_links: Cell<bool>,
    /// Time of creation in seconds of the driver's time; `setstats` may set it before the beginning.
    pub(super) birth: Cell<f64>,
    /// Options set before there was a socket.
    #[allow(clippy::box_collection)]
    early_options: RefCell<Option<Box<Vec<SocketOption>>>>,
    /// TLS layer of an encrypted connection.
    layer: RefCell<Option<Rc<Layer>>>,
}

/// Content of a socket's userdata. The mark distinguishes it from any other userdata.
#[repr(C)]
struct SocketHandle {
    mark: *const u8,
    /// Cell of the instance that owns the socket.
    instance_cell: *const InstanceCell,
    /// `None` after garbage collection.
    sock: Option<Rc<Sock>>,
}

static MARK: u8 = 0;

/// Registry references of the two metatables, and the open sockets by number.
#[derive(Default)]
pub(super) struct SocketLibrary {
    pub(super) metatables: Cell<[i32; 2]>,
    /// Metatable of TLS connections, once there may be any.
    pub(super) secure_metatable: Cell<i32>,
    pub(super) open: RefCell<FxHashMap<SocketId, Weak<Sock>>>,
    pub(super) dropped: DroppedSockets,
    /// Sockets so far.
    made: Cell<u64>,
}

impl Sock {
    fn new(class: SocketClass, family: Option<Family>, id: Option<SocketId>, birth: f64) -> Sock {
        Sock {
            class: Cell::new(class),
            id: Cell::new(id),
            number: Cell::new(0),
            family,
            opened: Cell::new(family.filter(|_| id.is_some())),
            is_unix: Cell::new(false),
            closed: Cell::new(false),
            bound: Cell::new(false),
            attempt: Cell::new(ConnectAttempt::None),
            timeout: Cell::new(None),
            total_timeout: Cell::new(None),
            buffer: RefCell::default(),
            head: Cell::new(0),
            sent: Cell::new(0),
            received: Cell::new(0),
            carries_links: Cell::new(false),
            is_expecting: Cell::new(false),
            birth: Cell::new(birth),
            early_options: RefCell::default(),
            layer: RefCell::default(),
        }
    }

    pub(super) fn transport(&self) -> Transport {
        match self.class.get() {
            SocketClass::Master | SocketClass::Client | SocketClass::Server => Transport::Tcp,
            SocketClass::Unconnected | SocketClass::Connected => Transport::Udp,
        }
    }

    /// The only family whose addresses it can use, if there is one.
    pub(super) fn only_family(&self) -> Option<Family> {
        if self.bound.get() { self.opened.get() } else { self.family }
    }

    /// Deadline of an operation that begins now.
    pub(super) fn deadline(&self, cx: &Ctx) -> Option<Duration> {
        self.time_limit().map(|timeout| cx.now() + timeout)
    }

    /// Whether operations may not wait at all.
    pub(super) fn is_impatient(&self) -> bool {
        self.time_limit() == Some(Duration::ZERO)
    }

    fn time_limit(&self) -> Option<Duration> {
        match (self.timeout.get(), self.total_timeout.get()) {
            (Some(one), Some(other)) => Some(one.min(other)),
            (one, other) => one.or(other),
        }
    }

    /// The driver's socket, or the error of a closed one.
    pub fn open_id(&self) -> io::Result<SocketId> {
        self.id.get().ok_or_else(closed)
    }

    /// Returns the driver's socket, and opens one for `family` if necessary. An unbound socket of the other
    /// family is replaced.
    #[inline]
    pub(super) fn ensure(self: &Rc<Self>, cx: &Ctx, family: Family) -> io::Result<SocketId> {
        match self.id.get() {
            Some(id) if self.opened.get() == Some(family) => Ok(id),
            _ => self.open(cx, family),
        }
    }

    fn open(self: &Rc<Self>, cx: &Ctx, family: Family) -> io::Result<SocketId> {
        if self.closed.get() {
            return Err(closed());
        }
        if let Some(id) = self.id.get() {
            if self.bound.get() {
                return Ok(id);
            }
            self.forget_socket(cx);
        }
        let id = cx.driver().open(cx.owner(), self.transport(), family)?;
        self.id.set(Some(id));
        self.opened.set(Some(family));
        cx.extension::<SocketLibrary>().open.borrow_mut().insert(id, Rc::downgrade(self));
        if family == Family::V6 {
            // As in LuaSocket, an IPv6 socket leaves IPv4 to others.
            let _ = cx.driver().set_option(id, &SocketOption::V6Only(true));
        }
        if let Some(options) = self.early_options.borrow_mut().take() {
            for option in options.iter() {
                let _ = cx.driver().set_option(id, option);
            }
        }
        Ok(id)
    }

    /// Closes the driver's socket but keeps the object, to try another family.
    pub(super) fn forget_socket(&self, cx: &Ctx) {
        if let Some(id) = self.id.take() {
            cx.extension::<SocketLibrary>().open.borrow_mut().remove(&id);
            cx.close_socket(id);
        }
        self.opened.set(None);
        self.attempt.set(ConnectAttempt::None);
    }

    /// Stores an option for a socket that does not exist yet.
    pub(super) fn set_early(&self, option: SocketOption) {
        self.early_options.borrow_mut().get_or_insert_default().push(option);
    }

    /// The last option set before there was a socket for which `wanted` is true.
    pub(super) fn early_option(&self, wanted: impl Fn(&SocketOption) -> bool) -> Option<SocketOption> {
        let options = self.early_options.borrow();
        options.as_ref()?.iter().rev().find(|option| wanted(option)).cloned()
    }

    /// Closes the socket, and wakes the threads that wait on it.
    pub fn close(&self, cx: &Ctx) {
        if self.closed.replace(true) {
            return;
        }
        if let Some(layer) = self.layer.take() {
            layer.finish(cx, self);
        }
        self.buffer.take();
        self.head.set(0);
        guard::closed(cx, self.transport());
        self.forget_socket(cx);
    }

    /// Family of a new socket if no address decides it.
    pub(super) fn usual_family(&self) -> Family {
        self.opened.get().or(self.family).unwrap_or(Family::V4)
    }

    /// Whether bytes are buffered.
    pub(super) fn is_dirty(&self) -> bool {
        !self.buffer.borrow().is_empty() || self.layer().is_some_and(|layer| layer.is_dirty())
    }

    pub(super) fn layer(&self) -> Option<Rc<Layer>> {
        self.layer.borrow().clone()
    }

    /// Receives as the driver does; 0 is the end of the stream.
    pub fn receive_some(&self, cx: &Ctx, buffer: &mut [u8]) -> io::Result<usize> {
        match self.layer() {
            Some(layer) => layer.receive(cx, self, buffer),
            None => self.receive_raw(cx, buffer),
        }
    }

    /// Sends a part of `data`, as the driver does.
    pub fn send_some(&self, cx: &Ctx, data: &[u8]) -> io::Result<usize> {
        match self.layer() {
            Some(layer) => layer.send(cx, self, data),
            None => self.send_raw(cx, data),
        }
    }

    /// Like [`Sock::send_some`], for bytes that the driver may share.
    pub(super) fn send_queued(&self, cx: &Ctx, data: &ByteQueue) -> io::Result<usize> {
        if let Some(layer) = self.layer() {
            return layer.send(cx, self, data.first());
        }
        let count = cx.driver().send_shared(self.open_id()?, data)?;
        self.count_write(cx, count);
        Ok(count)
    }

    /// Sends bytes that the program gave and the driver does not have yet.
    pub fn flush(&self, cx: &Ctx) -> io::Result<()> {
        match self.layer() {
            Some(layer) if layer.has_unsent() => layer.flush(cx, self),
            _ => Ok(()),
        }
    }

    /// Receives raw bytes from the driver, and counts them.
    pub(super) fn receive_raw(&self, cx: &Ctx, buffer: &mut [u8]) -> io::Result<usize> {
        let count = cx.driver().recv(self.open_id()?, buffer)?;
        self.count_received(cx, count);
        Ok(count)
    }

    /// Sends raw bytes through the driver, and counts them.
    pub(super) fn send_raw(&self, cx: &Ctx, data: &[u8]) -> io::Result<usize> {
        let count = cx.driver().send(self.open_id()?, data)?;
        self.count_write(cx, count);
        Ok(count)
    }

    /// Takes the buffered bytes out. [`Sock::put_back`] returns the unused ones.
    pub(super) fn take_buffer(&self) -> (Vec<u8>, usize) {
        (self.buffer.take(), self.head.replace(0) as usize)
    }

    /// Buffers `bytes[head..]`, or frees the memory if nothing is left.
    pub(super) fn put_back(&self, bytes: Vec<u8>, head: usize) {
        if head < bytes.len() {
            *self.buffer.borrow_mut() = bytes;
            self.head.set(head as u32);
        }
    }

    /// Notes that the program gets all received bytes but the buffered ones.
    #[inline]
    pub(super) fn use_received(&self, cx: &Ctx) {
        if cx.follows_steps.get()
            && self.layer().is_none()
            && let Ok(id) = self.open_id()
        {
            cx.use_received(id, self.buffer.borrow().len() - self.head.get() as usize);
        }
    }

    /// Puts bytes before the buffered ones.
    pub fn unread(&self, mut bytes: Vec<u8>) {
        let (rest, head) = self.take_buffer();
        bytes.extend_from_slice(&rest[head..]);
        self.put_back(bytes, 0);
    }

    /// Counts received bytes.
    pub(super) fn count_received(&self, cx: &Ctx, bytes: usize) {
        self.received.set(self.received.get() + bytes as u64);
        add(&cx.counters.received_bytes, bytes);
        if cx.charges_messages() && bytes > 0 && !self.carries_links.get() {
            cx.charge_read(bytes);
        }
    }

    /// Counts a sent datagram. Those of a Unix socket never reach a wire.
    pub(super) fn count_datagram(&self, cx: &Ctx, bytes: usize) {
        self.sent.set(self.sent.get() + bytes as u64);
        if self.is_unix.get() { cx.count_traffic(1, bytes, 0) } else { cx.count_datagram(bytes) }
    }

    /// The same for bytes of a stream.
    fn count_write(&self, cx: &Ctx, bytes: usize) {
        self.sent.set(self.sent.get() + bytes as u64);
        if self.is_unix.get() { cx.count_traffic(0, bytes, 0) } else { cx.count_write(bytes) }
    }
}

fn add(counter: &Cell<u64>, bytes: usize) {
    counter.set(counter.get() + bytes as u64);
}

/// The error of an operation on a socket that is closed.
pub(super) fn closed() -> io::Error {
    io::Error::from_raw_os_error(libc::EBADF)
}

/// LuaSocket's text for an error, or the system's text if LuaSocket has none.
pub fn text(error: &io::Error) -> String {
    let known = match error.raw_os_error() {
        Some(libc::EADDRINUSE) => "address already in use",
        Some(libc::EISCONN) => "already connected",
        Some(libc::EACCES | libc::EPERM) => "permission denied",
        Some(libc::ECONNREFUSED) => "connection refused",
        Some(libc::EPIPE | libc::ECONNRESET | libc::ECONNABORTED | libc::EBADF) => "closed",
        Some(libc::ETIMEDOUT | libc::EAGAIN) => "timeout",
        _ => {
            let text = error.to_string();
            return match text.rfind(" (os error") {
                Some(end) => text[..end].to_owned(),
                None => text,
            };
        }
    };
    known.to_owned()
}

/// Pushes `nil, text`.
pub fn fail(stack: Stack, text: &str) -> Return {
    stack.push_nil();
    stack.push_str(text);
    Return::Values(2)
}

/// Pushes `nil, "restricted"`.
pub(super) fn refuse(stack: Stack, _: Restricted) -> Return {
    fail(stack, guard::RESTRICTED)
}

/// Pushes 1, LuaSocket's success.
pub(super) fn one(stack: Stack) -> Return {
    stack.push_int(1);
    Return::Values(1)
}

/// Makes an object for a new socket of the instance, which has been counted.
pub(super) fn create(
    cx: &Ctx,
    stack: Stack,
    class: SocketClass,
    family: Option<Family>,
    id: Option<SocketId>,
) -> Rc<Sock> {
    let sock = Rc::new(Sock::new(class, family, id, cx.now().as_secs_f64()));
    let library = cx.extension::<SocketLibrary>();
    if let Some(id) = id {
        library.open.borrow_mut().insert(id, Rc::downgrade(&sock));
    }
    if library.metatables.get() == [0; 2] {
        library.metatables.set(super::metatables(cx, stack));
    }
    let metatable = library.metatables.get()[usize::from(sock.transport() == Transport::Udp)];
    push_object(cx, stack, sock.clone(), metatable);
    sock
}

fn push_object(cx: &Ctx, stack: Stack, sock: Rc<Sock>, metatable: i32) {
    let made = &cx.extension::<SocketLibrary>().made;
    made.update(|made| made + 1);
    sock.number.set(made.get());
    let memory = stack.new_userdata(size_of::<SocketHandle>()).cast::<SocketHandle>();
    let handle = SocketHandle { mark: &raw const MARK, instance_cell: cx.instance_cell(), sock: Some(sock) };
    // SAFETY: a fresh userdata of this size, 8-aligned; nothing reads it before it is filled.
    unsafe { memory.write(handle) };
    stack.stored(metatable);
    stack.set_metatable(-2);
}

/// Makes an object that takes over a connection and encrypts it. The old object is closed.
pub(super) fn create_secure(cx: &Ctx, stack: Stack, plain: &Sock, layer: Layer) {
    let library = cx.extension::<SocketLibrary>();
    let sock =
        Rc::new(Sock::new(SocketClass::Client, plain.opened.get(), plain.id.take(), plain.birth.get()));
    plain.closed.set(true);
    sock.bound.set(plain.bound.get());
    sock.attempt.set(ConnectAttempt::Done);
    sock.timeout.set(plain.timeout.get());
    sock.total_timeout.set(plain.total_timeout.get());
    sock.sent.set(plain.sent.get());
    sock.received.set(plain.received.get());
    sock.layer.replace(Some(Rc::new(layer)));
    if let Some(id) = sock.id.get() {
        library.open.borrow_mut().insert(id, Rc::downgrade(&sock));
    }
    push_object(cx, stack, sock, library.secure_metatable.get());
}

fn handle(stack: Stack, index: i32) -> Option<*mut SocketHandle> {
    let memory = stack.object::<SocketHandle>(index)?;
    // SAFETY: a full userdata of at least this size; the mark says whether it is one of ours.
    (unsafe { (*memory).mark } == &raw const MARK).then_some(memory)
}

/// The socket of an object, if the value is one.
pub fn sock_at<'a>(stack: Stack<'a>, index: i32) -> Option<&'a Rc<Sock>> {
    let memory = handle(stack, index)?;
    // SAFETY: one of our userdata, initialised by `create`. The reference is used only while
    // the value is on the stack of the native call at hand, so it is not collected meanwhile.
    unsafe { (*memory).sock.as_ref() }
}

/// Returns the socket `self` of a method that only objects of `classes` have.
pub(super) fn this_socket<'a>(
    stack: Stack<'a>,
    classes: &[SocketClass],
) -> Result<&'a Rc<Sock>, NativeError> {
    let Some(sock) = sock_at(stack, 1) else { return Err(stack.wrong_type(1, "socket")) };
    let class = sock.class.get();
    if classes.is_empty() || classes.contains(&class) {
        return Ok(sock);
    }
    Err(wrong_class(sock, classes[0]))
}

#[cold]
fn wrong_class(sock: &Sock, wanted: SocketClass) -> NativeError {
    let got =
        if sock.is_unix.get() { String::new() } else { format!(", got {}", sock.class.get().name(sock)) };
    NativeError::Argument(1, format!("{} expected{got}", wanted.name(sock)))
}

/// `__gc`: see [`dropped`].
pub(super) unsafe extern "C-unwind" fn collect(state: State) -> std::ffi::c_int {
    // SAFETY: called by Lua with its own state.
    let stack = unsafe { Stack::from_raw(state) };
    if let Some(memory) = handle(stack, 1) {
        // SAFETY: one of our userdata, initialised by `create`; no reference into it is
        // alive while it is collected.
        unsafe {
            let (instance_cell, sock) = ((*memory).instance_cell, (*memory).sock.take());
            InstanceCell::enter(instance_cell, |owner| {
                // The driver has already closed the sockets of an instance that has ended.
                if let (Some(sock), Some(owner)) = (sock, owner) {
                    dropped::finalise(owner, sock);
                }
            });
        }
    }
    0
}

/// Pushes an IP address as text.
pub(super) fn push_host(stack: Stack, ip: IpAddr) {
    match ip {
        IpAddr::V4(ip) => push_ipv4(stack, ip),
        IpAddr::V6(ip) => stack.push_str(&ip.to_string()),
    }
}

/// Pushes `ip, port, family` of an address.
pub(super) fn push_address(stack: Stack, address: SocketAddr) -> i32 {
    push_host(stack, address.ip());
    stack.push_int(address.port().into());
    stack.push_str(if address.is_ipv4() { "inet" } else { "inet6" });
    3
}
