//! The functions behind `S`. Each works on the socket and the message of the hook that runs in this thread.
//! Outside a hook, and for other descriptors, they return that the call is not permitted.

use std::cell::Cell;
use std::ffi::{CStr, c_int};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::RawFd;
use std::ptr;

use splay_drivers::driver::Transport;
use splay_drivers::real::machine::check_destination;
use splay_runtime::vm::{LuaType, NativeError, NativeFunction, NativeResult, Return, Stack, upvalue};

use crate::traffic::engine::hooks::{CONTROL_BYTES, Message};
use crate::traffic::engine::net::RawAddress;

/// Makes a native function of a Rust function with a stack. The states of hooks have no instance.
macro_rules! entry {
    ($body:ident) => {{
        unsafe extern "C-unwind" fn entry(state: splay_runtime::vm::State) -> std::ffi::c_int {
            // SAFETY: Lua calls it with its own state.
            unsafe { splay_runtime::vm::enter(state, $body) }
        }
        entry
    }};
}
pub(super) use entry;

/// Greatest size of an option's value in bytes.
const MAX_OPTION_BYTES: usize = 4096;

/// The socket and message of the running hook.
#[derive(Clone, Copy)]
struct HookContext {
    fd: RawFd,
    message: *mut Message,
}

const NO_CONTEXT: HookContext = HookContext { fd: -1, message: ptr::null_mut() };

thread_local! {
    static HOOK_CONTEXT: Cell<HookContext> = const { Cell::new(NO_CONTEXT) };
}

/// Runs `hook` with access to its socket and message.
pub(super) fn within<T>(fd: RawFd, message: Option<&mut Message>, hook: impl FnOnce() -> T) -> T {
    struct Leave;
    impl Drop for Leave {
        fn drop(&mut self) {
            HOOK_CONTEXT.set(NO_CONTEXT);
        }
    }
    HOOK_CONTEXT.set(HookContext { fd, message: message.map_or(ptr::null_mut(), ptr::from_mut) });
    let _leave = Leave;
    hook()
}

/// The message of the running hook.
fn message(_call: Stack<'_>) -> Option<&mut Message> {
    // SAFETY: `within` holds the only reference while the hook runs. The hook's calls come one after the
    // other, and none keeps the reference.
    unsafe { HOOK_CONTEXT.get().message.as_mut() }
}

/// Returns the descriptor at an argument, if it is that of the hook.
fn own(stack: Stack, index: c_int) -> Result<Option<RawFd>, NativeError> {
    let (fd, context) = (stack.check_number(index)?, HOOK_CONTEXT.get());
    Ok((context.fd >= 0 && fd == f64::from(context.fd)).then_some(context.fd))
}

/// Returns the error for a call that can't use its first argument. A negative number is never a descriptor.
fn refusal(stack: Stack) -> i32 {
    if stack.number(1).is_some_and(|fd| fd < 0.0) { libc::EBADF } else { libc::EPERM }
}

fn fail(stack: Stack, errno: i32) -> NativeResult {
    stack.push_nil();
    stack.push_number(f64::from(errno));
    Ok(Return::Values(2))
}

fn errno(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or(libc::EIO)
}

fn answer(stack: Stack, result: io::Result<usize>) -> NativeResult {
    match result {
        Ok(count) => {
            stack.push_number(count as f64);
            Ok(Return::Values(1))
        }
        Err(error) => fail(stack, errno(&error)),
    }
}

/// Returns the whole number at an argument, wrapped as in C.
fn whole(stack: Stack, index: c_int) -> Result<i64, NativeError> {
    Ok(stack.check_number(index)? as i64)
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

fn from_octets(bytes: &[u8]) -> Option<IpAddr> {
    if let Ok(four) = <[u8; 4]>::try_from(bytes) {
        return Some(Ipv4Addr::from(four).into());
    }
    <[u8; 16]>::try_from(bytes).ok().map(|sixteen| Ipv6Addr::from(sixteen).into())
}

/// `recvmsg(fd, msg, flags)` and `sendmsg`, on the fast path of every packet. The upvalues are the message
/// and the table of errors.
fn transfer(stack: Stack, send: bool) -> NativeResult {
    if !stack.raw_equal(2, upvalue(1)) {
        return Err("bad argument #2 (struct msghdr expected)".into());
    }
    let flags = if stack.is_nil(3) { 0 } else { whole(stack, 3)? as i32 };
    let result = match (own(stack, 1)?, message(stack)) {
        (Some(fd), Some(message)) if send => message.send(fd, flags).map_err(|error| errno(&error)),
        (Some(fd), Some(message)) => message.receive(fd, flags).map_err(|error| errno(&error)),
        _ => Err(refusal(stack)),
    };
    match result {
        Ok(count) => {
            stack.push_number(count as f64);
            Ok(Return::Values(1))
        }
        Err(errno) => {
            stack.push_nil();
            stack.push_number(f64::from(errno));
            stack.get(upvalue(2));
            Ok(Return::Values(2))
        }
    }
}

fn receive_message(stack: Stack) -> NativeResult {
    transfer(stack, false)
}

fn send_message(stack: Stack) -> NativeResult {
    transfer(stack, true)
}

/// `native.recvmsg(msg, errors) -> function`.
fn make_recvmsg(stack: Stack) -> NativeResult {
    stack.set_top(2);
    stack.push_closure(entry!(receive_message), 2);
    Ok(Return::Values(1))
}

/// `native.sendmsg(msg, errors) -> function`.
fn make_sendmsg(stack: Stack) -> NativeResult {
    stack.set_top(2);
    stack.push_closure(entry!(send_message), 2);
    Ok(Return::Values(1))
}

/// `native.message() -> length, controllen, flags, address, port`; returns nothing outside a hook.
fn show_message(stack: Stack) -> NativeResult {
    let Some(message) = message(stack) else { return Ok(Return::Values(0)) };
    stack.push_number(message.length as f64);
    stack.push_number(message.control_length as f64);
    stack.push_number(f64::from(message.flags));
    let Some(name) = message.name else { return Ok(Return::Values(3)) };
    stack.push_bytes(&octets(name.ip()));
    stack.push_number(f64::from(name.port()));
    Ok(Return::Values(5))
}

/// Changes the destination of a message. A job may always answer the sender.
fn redirect(message: &mut Message, to: SocketAddr) -> io::Result<()> {
    if message.name != Some(to) {
        check_destination(Transport::Udp, to)?;
    }
    message.name = Some(to);
    Ok(())
}

/// `native.set_field(name, value) -> reason`: assigns a field of the message, or returns why it can't.
fn set_field(stack: Stack) -> NativeResult {
    let length = |most: usize| match stack.number(2) {
        Some(length) if (0.0..=most as f64).contains(&length) => Ok(length as usize),
        _ => Err(format!("must be a number from 0 to {most}")),
    };
    let result = match (&*stack.check_bytes(1)?, message(stack)) {
        (_, None) => Err("can only be set in a packet hook".to_owned()),
        (b"iov_len", Some(message)) => length(message.max_length).map(|value| message.length = value),
        (b"msg_controllen", Some(message)) => {
            length(CONTROL_BYTES).map(|value| message.control_length = value)
        }
        (b"msg_flags", Some(message)) => length(i32::MAX as usize).map(|value| message.flags = value as i32),
        _ => Err("is read-only in SPLAY".to_owned()),
    };
    let Err(reason) = result else { return Ok(Return::Values(0)) };
    stack.push_str(&reason);
    Ok(Return::Values(1))
}

/// `native.buffer_address() -> number`. User-space addresses have at most 52 bits, so the number is exact.
fn buffer_address(stack: Stack) -> NativeResult {
    let Some(message) = message(stack) else { return Err("iov_base is only valid in a packet hook".into()) };
    stack.push_number(message.bytes().as_mut_ptr().expose_provenance() as f64);
    Ok(Return::Values(1))
}

/// `native.clock(id) -> seconds, nanoseconds`.
fn read_clock(stack: Stack) -> NativeResult {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    let id = whole(stack, 1)? as libc::clockid_t;
    // Negative identifiers are the clocks of other processes and of devices.
    // SAFETY: the pointer is valid for the duration of the call.
    if id < 0 || unsafe { libc::clock_gettime(id, &raw mut time) } != 0 {
        return fail(stack, libc::EINVAL);
    }
    stack.push_number(time.tv_sec as f64);
    stack.push_number(time.tv_nsec as f64);
    Ok(Return::Values(2))
}

/// `native.control() -> bytes` of the control messages.
fn control(stack: Stack) -> NativeResult {
    let Some(message) = message(stack) else { return Ok(Return::Values(0)) };
    stack.push_bytes(message.control());
    Ok(Return::Values(1))
}

/// `native.cmsg(at) -> cmsg_len, cmsg_level, cmsg_type, data` of the control message at an offset.
fn control_message(stack: Stack) -> NativeResult {
    const HEADER: usize = size_of::<libc::cmsghdr>();
    let at = whole(stack, 1)? as usize;
    let Some(rest) = message(stack).and_then(|message| message.control().get(at..)) else {
        return Ok(Return::Values(0));
    };
    if rest.len() < HEADER {
        return Ok(Return::Values(0));
    }
    // SAFETY: a header's worth of bytes is there; any bytes are a header.
    let header: libc::cmsghdr = unsafe { ptr::read_unaligned(rest.as_ptr().cast()) };
    if header.cmsg_len < HEADER || header.cmsg_len > rest.len() {
        return Ok(Return::Values(0));
    }
    for value in [header.cmsg_len as f64, header.cmsg_level.into(), header.cmsg_type.into()] {
        stack.push_number(value);
    }
    stack.push_bytes(&rest[HEADER..header.cmsg_len]);
    Ok(Return::Values(4))
}

/// `native.receive(fd, count, flags) -> count`: into the message's buffer.
fn receive(stack: Stack) -> NativeResult {
    let (count, flags) = (whole(stack, 2)?.max(0) as usize, whole(stack, 3)? as i32);
    let (Some(fd), Some(message)) = (own(stack, 1)?, message(stack)) else {
        return fail(stack, refusal(stack));
    };
    // The hook may only be peeking, and go on to pass the message to `recvmsg`.
    let lengths = (message.length, message.control_length);
    (message.length, message.control_length) = (message.length.min(count), 0);
    let received = message.receive(fd, flags);
    (message.length, message.control_length) = lengths;
    answer(stack, received)
}

/// `native.send(fd, count or bytes, flags, address, port) -> count`.
fn send(stack: Stack) -> NativeResult {
    // SAFETY: every pointer given to the kernel comes with its length.
    unsafe {
        let flags = whole(stack, 3)? as i32;
        let (Some(fd), Some(message)) = (own(stack, 1)?, message(stack)) else {
            return fail(stack, refusal(stack));
        };
        if stack.kind(4) == LuaType::String {
            let Some(address) = from_octets(&stack.check_bytes(4)?) else {
                return fail(stack, libc::EAFNOSUPPORT);
            };
            if redirect(message, SocketAddr::new(address, whole(stack, 5)? as u16)).is_err() {
                return fail(stack, libc::EPERM);
            }
        }
        if stack.kind(2) == LuaType::Number {
            let length = message.length;
            message.length = length.min(whole(stack, 2)?.max(0) as usize);
            let sent = message.send(fd, flags);
            message.length = length;
            return answer(stack, sent);
        }
        let data = &*stack.check_bytes(2)?;
        let name = message.name.map(socket2::SockAddr::from);
        let (address, length) =
            name.as_ref().map_or((ptr::null(), 0), |name| (name.as_ptr().cast(), name.len()));
        let flags = flags | libc::MSG_NOSIGNAL;
        let count = libc::sendto(fd, data.as_ptr().cast(), data.len(), flags, address, length);
        let result = if count < 0 { Err(io::Error::last_os_error()) } else { Ok(count as usize) };
        answer(stack, result)
    }
}

/// `native.setsockopt(fd, level, option, number or bytes, is_program) -> true`.
fn set_option(stack: Stack) -> NativeResult {
    // SAFETY: every pointer given to the kernel comes with its length.
    unsafe {
        let (level, option) = (whole(stack, 2)? as i32, whole(stack, 3)? as i32);
        let Some(fd) = own(stack, 1)? else { return fail(stack, refusal(stack)) };
        let result = if stack.kind(4) == LuaType::Number {
            let value = whole(stack, 4)? as i32;
            libc::setsockopt(fd, level, option, (&raw const value).cast(), 4)
        } else if stack.truth(5) {
            let data = &*stack.check_bytes(4)?;
            let mut filters: Vec<libc::sock_filter> = data
                .as_chunks::<{ size_of::<libc::sock_filter>() }>()
                .0
                .iter()
                .map(|filter| ptr::read_unaligned(filter.as_ptr().cast()))
                .collect();
            let program = libc::sock_fprog { len: filters.len() as u16, filter: filters.as_mut_ptr() };
            let size = size_of::<libc::sock_fprog>() as u32;
            libc::setsockopt(fd, level, option, (&raw const program).cast(), size)
        } else {
            let data = &*stack.check_bytes(4)?;
            libc::setsockopt(fd, level, option, data.as_ptr().cast(), data.len() as u32)
        };
        if result != 0 {
            return fail(stack, errno(&io::Error::last_os_error()));
        }
        stack.push_bool(true);
    }
    Ok(Return::Values(1))
}

/// `native.getsockopt(fd, level, option, size) -> bytes`.
fn get_option(stack: Stack) -> NativeResult {
    // SAFETY: the buffer has the length that the kernel is told.
    unsafe {
        let (level, option) = (whole(stack, 2)? as i32, whole(stack, 3)? as i32);
        let size = (whole(stack, 4)?.max(0) as usize).min(MAX_OPTION_BYTES);
        let Some(fd) = own(stack, 1)? else { return fail(stack, refusal(stack)) };
        let mut value = [0u8; MAX_OPTION_BYTES];
        let mut length = size as libc::socklen_t;
        let result = libc::getsockopt(fd, level, option, value.as_mut_ptr().cast(), &raw mut length);
        if result != 0 {
            return fail(stack, errno(&io::Error::last_os_error()));
        }
        stack.push_bytes(&value[..(length as usize).min(size)]);
    }
    Ok(Return::Values(1))
}

/// `native.name(fd, peer) -> address, port`.
fn name(stack: Stack) -> NativeResult {
    // SAFETY: the address has the room that the kernel is told.
    unsafe {
        let Some(fd) = own(stack, 1)? else { return fail(stack, refusal(stack)) };
        let mut address = RawAddress::empty();
        let mut length = address.room();
        let pointer = address.as_mut_ptr().cast();
        let result = if stack.truth(2) {
            libc::getpeername(fd, pointer, &raw mut length)
        } else {
            libc::getsockname(fd, pointer, &raw mut length)
        };
        if result != 0 {
            return fail(stack, errno(&io::Error::last_os_error()));
        }
        let Some(address) = address.get(length) else { return fail(stack, libc::EAFNOSUPPORT) };
        stack.push_bytes(&octets(address.ip()));
        stack.push_number(f64::from(address.port()));
    }
    Ok(Return::Values(2))
}

/// Returns bytes and sign of a type: `int8` ... `uint64`, with or without `_t`.
fn kind(name: &[u8]) -> Option<(usize, bool)> {
    let name = name.strip_suffix(b"_t").unwrap_or(name);
    let (signed, bits) = match name.strip_prefix(b"u") {
        Some(rest) => (false, rest),
        None => (true, name),
    };
    let bytes = match bits {
        b"int8" | b"char" => 1,
        b"int16" => 2,
        b"int32" | b"int" => 4,
        b"int64" => 8,
        _ => return None,
    };
    Some((bytes, signed))
}

/// `native.number(bytes, at, kind) -> number`; nil behind the end of the bytes.
fn number(stack: Stack) -> NativeResult {
    let (data, at) = (&*stack.check_bytes(1)?, whole(stack, 2)?);
    let Some((size, signed)) = kind(&stack.check_bytes(3)?) else { return Ok(Return::Values(0)) };
    let Ok(at) = usize::try_from(at) else { return Ok(Return::Values(0)) };
    let Some(part) = at.checked_add(size).and_then(|end| data.get(at..end)) else {
        return Ok(Return::Values(0));
    };
    let mut wide = [0u8; 8];
    wide[..size].copy_from_slice(part);
    let unused = 64 - 8 * size as u32;
    let value = u64::from_le_bytes(wide);
    stack.push_number(if signed { ((value << unused) as i64 >> unused) as f64 } else { value as f64 });
    Ok(Return::Values(1))
}

/// `native.pack(kind, number) -> bytes`.
fn pack(stack: Stack) -> NativeResult {
    let Some((size, _)) = kind(&stack.check_bytes(1)?) else { return Ok(Return::Values(0)) };
    let value = whole(stack, 2)?.to_le_bytes();
    stack.push_bytes(&value[..size]);
    Ok(Return::Values(1))
}

/// `native.strerror(errno) -> text`.
fn error_name(stack: Stack) -> NativeResult {
    // SAFETY: the buffer has the length that is told, and ends with a zero byte.
    unsafe {
        let mut text = [0; 256];
        libc::strerror_r(whole(stack, 1)? as i32, text.as_mut_ptr(), text.len() - 1);
        stack.push_bytes(CStr::from_ptr(text.as_ptr()).to_bytes());
    }
    Ok(Return::Values(1))
}

/// `native.address(text) -> bytes`; nil for an invalid address.
fn address(stack: Stack) -> NativeResult {
    let text = stack.check_bytes(1)?;
    let text = std::str::from_utf8(&text).unwrap_or_default();
    let Ok(address) = text.parse::<IpAddr>() else { return Ok(Return::Values(0)) };
    stack.push_bytes(&octets(address));
    Ok(Return::Values(1))
}

/// `native.address_text(bytes) -> text`.
fn address_text(stack: Stack) -> NativeResult {
    let Some(address) = from_octets(&stack.check_bytes(1)?) else { return Ok(Return::Values(0)) };
    stack.push_bytes(address.to_string().as_bytes());
    Ok(Return::Values(1))
}

/// Pushes the table of these functions.
pub(super) fn push(stack: Stack) {
    let functions: [(&CStr, NativeFunction); 18] = [
        (c"recvmsg", entry!(make_recvmsg)),
        (c"sendmsg", entry!(make_sendmsg)),
        (c"message", entry!(show_message)),
        (c"set_field", entry!(set_field)),
        (c"buffer_address", entry!(buffer_address)),
        (c"clock", entry!(read_clock)),
        (c"control", entry!(control)),
        (c"cmsg", entry!(control_message)),
        (c"receive", entry!(receive)),
        (c"send", entry!(send)),
        (c"setsockopt", entry!(set_option)),
        (c"getsockopt", entry!(get_option)),
        (c"name", entry!(name)),
        (c"number", entry!(number)),
        (c"pack", entry!(pack)),
        (c"strerror", entry!(error_name)),
        (c"address", entry!(address)),
        (c"address_text", entry!(address_text)),
    ];
    stack.new_table(0, functions.len() as c_int);
    for (name, function) in functions {
        stack.push_closure(function, 0);
        stack.set_field(-2, name);
    }
}
