//! `splay.nbd_core`: the server's end of NBD connections over sockets of `splay.socket_core`. [`super::protocol`]
//! has the protocol, and `splay.nbd` the exports and callbacks. Payloads go from the connection's buffer to
//! Lua strings and back without a function of Lua in between.

mod busy_polling;
mod connection;
mod scripts;

use std::cell::Cell;
use std::ffi::{CStr, c_int};
use std::rc::Rc;

use splay_runtime::native;
use splay_runtime::natives::function_table;
use splay_runtime::natives::socket::{fail, sock_at, text};
use splay_runtime::vm::{Ctx, LuaType, NativeError, NativeModule, Return, Stack, State, finalise};

use crate::nbd::protocol::{Abilities, BlockSizes, Config, Errno, Export, Extent, Listed, Names, Tls};
use connection::Connection;

pub const MODULE: NativeModule = NativeModule { name: "splay.nbd_core", open };

fn open(cx: &Ctx, stack: Stack) {
    stack.new_table(0, 4);
    cx.push_finaliser(stack, collect);
    stack.set_field(-2, c"__gc");
    stack.push_str("nbd session");
    stack.set_field(-2, c"__metatable");
    function_table(
        stack,
        &[
            (c"next", next),
            (c"opened", opened),
            (c"refused", refused),
            (c"read", read),
            (c"done", done),
            (c"fail", fail_request),
            (c"extents", extents),
            (c"plain", plain),
            (c"secured", secured),
            (c"finish", finish),
            (c"close", close),
        ],
    );
    stack.set_field(-2, c"__index");
    cx.extension::<SessionLibrary>().metatable.set(stack.store());
    function_table(stack, &[(c"session", session)]);
    stack.add_functions(&scripts::FUNCTIONS);
    crate::set_default_ip(cx, stack);
}

/// Registry reference of the metatable.
#[derive(Default)]
struct SessionLibrary {
    metatable: Cell<i32>,
}

/// Content of a session's userdata. The mark distinguishes it from any other userdata.
#[repr(C)]
struct SessionHandle {
    mark: *const u8,
    /// `None` after garbage collection.
    connection: Option<Rc<Connection>>,
}

static MARK: u8 = 0;

fn handle(stack: Stack, index: i32) -> Option<*mut SessionHandle> {
    let memory = stack.object::<SessionHandle>(index)?;
    // SAFETY: a full userdata of at least this size; the mark says whether it is one of ours.
    (unsafe { (*memory).mark } == &raw const MARK).then_some(memory)
}

fn this<'a>(stack: Stack<'a>) -> Result<&'a Rc<Connection>, NativeError> {
    // SAFETY: one of our userdata, initialised by `session`. The reference is used only while the
    // value is on the stack of the native call at hand, so it is not collected meanwhile.
    let found = handle(stack, 1).and_then(|memory| unsafe { (*memory).connection.as_ref() });
    found.ok_or_else(|| stack.wrong_type(1, "nbd session"))
}

unsafe extern "C-unwind" fn collect(state: State) -> c_int {
    let body = |owner: Option<&Ctx>, stack: Stack| {
        if let Some(memory) = handle(stack, 1) {
            // SAFETY: one of our userdata; no reference into it is alive while it is collected.
            let connection = unsafe { (*memory).connection.take() };
            if let (Some(connection), Some(owner)) = (connection, owner) {
                connection.close(owner);
            }
        }
    };
    // SAFETY: called by Lua; pushed by `open`.
    unsafe { finalise(state, body) }
}

fn flag(stack: Stack, index: i32, key: &CStr) -> bool {
    stack.field(index, key);
    let set = stack.truth(-1);
    stack.pop(1);
    set
}

fn bytes_field(stack: Stack, index: i32, key: &CStr) -> Option<Vec<u8>> {
    stack.field(index, key);
    let bytes = stack.bytes(-1).as_deref().map(<[u8]>::to_vec);
    stack.pop(1);
    bytes
}

fn number_field(stack: Stack, index: i32, key: &CStr) -> Option<f64> {
    stack.field(index, key);
    let number = stack.number(-1);
    stack.pop(1);
    number
}

/// The list of `{name=, description=}` at `index`; nil is one export of any name.
fn names(stack: Stack, index: i32) -> Names {
    if stack.kind(index) != LuaType::Table {
        return Names::Any;
    }
    let mut list = Vec::new();
    for n in 1.. {
        stack.raw_get_index(index, n);
        if stack.kind(-1) != LuaType::Table {
            stack.pop(1);
            break;
        }
        let top = stack.top();
        let name = bytes_field(stack, top, c"name").unwrap_or_default();
        let description = bytes_field(stack, top, c"description").unwrap_or_default();
        stack.pop(1);
        list.push(Listed { name, description });
    }
    Names::Only(list)
}

/// Largest size whose offsets are all exact numbers in Lua.
const MAX_SIZE: f64 = 9_007_199_254_740_992.0;

native! {
    /// `session(socket, names, tls) -> session`: speaks NBD with a connected client. `names`: list of `{name,
    /// description}`, or nil for one export of any name; `tls`: "allowed", "required" or nil. The session
    /// takes the socket over.
    fn session(cx, stack) {
        let sock = sock_at(stack, 1).cloned().ok_or_else(|| stack.wrong_type(1, "socket"))?;
        let tls = match stack.bytes(3).as_deref() {
            Some(b"allowed") => Tls::Allowed,
            Some(b"required") => Tls::Required,
            _ => Tls::Off,
        };
        let config = Config { names: names(stack, 2), tls };
        let connection = match Connection::new(cx, sock, config) {
            Ok(connection) => connection,
            Err(error) => return Ok(fail(stack, &text(&error))),
        };
        let memory = stack.new_userdata(size_of::<SessionHandle>()).cast::<SessionHandle>();
        let handle = SessionHandle { mark: &raw const MARK, connection: Some(connection) };
        // SAFETY: a fresh userdata of this size, 8-aligned; nothing reads it before it is filled.
        unsafe { memory.write(handle) };
        stack.stored(cx.extension::<SessionLibrary>().metatable.get());
        stack.set_metatable(-2);
        Ok(Return::Values(1))
    }

    /// `s:next()` returns the next event: `"open", name, only_info`; `"close"`; `"tls"`; `"end"`; a request:
    /// `kind, ticket, offset, length or data, fua, ...`; or nil and the reason why the connection has ended.
    fn next(cx, stack) {
        let connection = this(stack)?;
        match connection.advance(cx, stack) {
            Some(results) => Ok(Return::Values(results)),
            None => connection.suspend(cx, false),
        }
    }

    /// `s:opened{size=, write=, flush=, trim=, rotational=, multi_conn=, cache=, extents=, fast_zero=,
    /// description=, minimum=, preferred=, maximum=}`
    fn opened(cx, stack) {
        let connection = this(stack)?;
        stack.check_table(2)?;
        let size = number_field(stack, 2, c"size").unwrap_or(-1.0);
        if !(0.0..=MAX_SIZE).contains(&size) {
            return Err(NativeError::Argument(2, "invalid size".to_owned()));
        }
        let sizes = [c"minimum", c"preferred", c"maximum"]
            .map(|key| number_field(stack, 2, key).map(|bytes| bytes.clamp(0.0, f64::from(u32::MAX)) as u32));
        let block_sizes = match sizes {
            [Some(minimum), Some(preferred), Some(maximum)] => Some(BlockSizes { minimum, preferred, maximum }),
            _ => None,
        };
        let export = Export {
            size: size as u64,
            abilities: Abilities {
                write: flag(stack, 2, c"write"),
                flush: flag(stack, 2, c"flush"),
                trim: flag(stack, 2, c"trim"),
                rotational: flag(stack, 2, c"rotational"),
                multi_conn: flag(stack, 2, c"multi_conn"),
                cache: flag(stack, 2, c"cache"),
                extents: flag(stack, 2, c"extents"),
                fast_zero: flag(stack, 2, c"fast_zero"),
            },
            description: bytes_field(stack, 2, c"description"),
            block_sizes,
        };
        connection.session.borrow_mut().opened(export);
        Ok(Return::Values(0))
    }

    /// `s:refused(why)`: the requested export is not available.
    fn refused(cx, stack) {
        let connection = this(stack)?;
        let why = stack.text(2).unwrap_or_default();
        let refused = connection.session.borrow_mut().refused(&why);
        if let Err(fault) = refused {
            connection.fail(&fault.to_string());
        }
        Ok(Return::Values(0))
    }

    /// `s:read(ticket, data) -> true`, or false and the fault of the data.
    fn read(cx, stack) {
        let connection = this(stack)?;
        let Some(data) = stack.bytes(3) else {
            stack.push_bool(false);
            stack.push_str("return value is not a string");
            return Ok(Return::Values(2));
        };
        let number = stack.check_number(2)? as usize;
        let ticket = connection.tickets.borrow().get(number).copied();
        let ticket = ticket.ok_or_else(|| NativeError::Argument(2, "no such request".to_owned()))?;
        if !connection.session.borrow_mut().reply_read(ticket, &data) {
            stack.push_bool(false);
            stack.push_str("returned string length < count bytes");
            return Ok(Return::Values(2));
        }
        connection.tickets.borrow_mut().remove(number);
        connection.answered(cx);
        stack.push_bool(true);
        Ok(Return::Values(1))
    }

    /// `s:done(ticket)` confirms any request except reads and extents.
    fn done(cx, stack) {
        let connection = this(stack)?;
        let ticket = connection.ticket(stack, 2)?;
        connection.session.borrow_mut().reply_done(ticket);
        connection.answered(cx);
        Ok(Return::Values(0))
    }

    /// `s:fail(ticket[, errno])` fails a request, with EIO if the name is not that of an error.
    fn fail_request(cx, stack) {
        let connection = this(stack)?;
        let ticket = connection.ticket(stack, 2)?;
        let errno = stack.text(3).and_then(|name| Errno::named(&name)).unwrap_or(Errno::Eio);
        connection.session.borrow_mut().reply_error(ticket, errno);
        connection.answered(cx);
        Ok(Return::Values(0))
    }

    /// `s:extents(ticket, list)` of `{length, hole, zero}`, from the request's first byte on.
    fn extents(cx, stack) {
        let connection = this(stack)?;
        stack.check_table(3)?;
        let ticket = connection.ticket(stack, 2)?;
        let mut list = Vec::new();
        for n in 1.. {
            stack.raw_get_index(3, n);
            if stack.kind(-1) != LuaType::Table {
                stack.pop(1);
                break;
            }
            let fields = stack.top();
            (1..=3).for_each(|field| stack.raw_get_index(fields, field));
            let length = stack.number(fields + 1).unwrap_or(0.0).clamp(0.0, MAX_SIZE) as u64;
            list.push(Extent { length, hole: stack.truth(fields + 2), zero: stack.truth(fields + 3) });
            stack.set_top(fields - 1);
        }
        connection.session.borrow_mut().reply_extents(ticket, &list);
        connection.answered(cx);
        Ok(Return::Values(0))
    }

    /// `s:plain()` prepares the socket for TLS. It sends all answers, and returns the bytes behind the
    /// client's request for TLS to the socket, because the handshake begins with them.
    fn plain(cx, stack) {
        this(stack)?.plain(cx);
        Ok(Return::Values(0))
    }

    /// `s:secured(socket)` continues over the TLS connection that replaces the first socket.
    fn secured(cx, stack) {
        let connection = this(stack)?;
        let sock = sock_at(stack, 2).cloned().ok_or_else(|| stack.wrong_type(2, "socket"))?;
        connection.secured(cx, sock);
        Ok(Return::Values(0))
    }

    /// `s:finish() -> boolean` waits until all answers are sent.
    fn finish(cx, stack) {
        let connection = this(stack)?;
        match connection.flush_last(cx, stack) {
            Some(results) => Ok(Return::Values(results)),
            None => connection.suspend(cx, true),
        }
    }

    /// `s:close()` closes the connection, and wakes the thread in `next`.
    fn close(cx, stack) {
        this(stack)?.close(cx);
        Ok(Return::Values(0))
    }
}
