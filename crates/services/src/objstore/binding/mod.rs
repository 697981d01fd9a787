//! `splay.objstore_core`: object stores, and `exec` on them. `splay.objstore` (Lua) has the functions for
//! programs.

mod bufferlist;
mod disk_quota;
mod handler;
mod names;
mod objclass;
mod operations;

use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use rustc_hash::FxHashMap;
use splay_drivers::system::file_system::FileSystem;
use splay_lua53::sandbox::Budget;
use splay_runtime::host::InstanceMode;
use splay_runtime::native;
use splay_runtime::natives::function_table;
use splay_runtime::vm::{Ctx, NativeError, NativeModule, NativeResult, Return, Stack, State, finalise};

use self::disk_quota::{StoreFolder, StoreQuota};
use self::handler::{HandlerCall, HandlerOutcome, Script};
use crate::objstore::objects::request::Request;
use crate::objstore::objects::{
    Applied, ApplyError, Bounded, Errno, Flush, Limits, PreparedTransaction, Store,
};
use crate::{Failure, LIST_GLOBALS, STATUS_BROKEN};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.objstore_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"open", open),
                (c"close", close),
                (c"exec", exec),
                (c"install", install),
                (c"classes", classes),
                (c"apply", apply),
                (c"whole", whole),
                (c"version", version),
                (c"versions", versions),
                (c"list", list),
                (c"stats", stats),
                (c"flush", flush),
                (c"forget_removed", forget_removed),
                (c"encode_bufferlist", encode_bufferlist),
            ],
        );
        stack.add_functions(&operations::FUNCTIONS);
    },
};

/// Enough to loop over every byte of a 4 MiB object, Ceph's usual size, and to hold several copies of it.
const DEFAULT_BUDGET: Budget = Budget { steps: 100_000_000, memory_bytes: 64 << 20, deadline: None };

/// The highest limit on a handler's memory.
pub const MAX_MEMORY_BYTES: usize = 4 << 30;

/// Most bytes of compiled scripts in the cache.
const CACHE_BYTES: usize = 4 << 20;

/// In virtual time the limit of steps cuts handlers. The clock cuts only those that would never end.
const VIRTUAL_DEADLINE: Duration = Duration::from_secs(60);

/// Compiled scripts by source.
#[derive(Default)]
struct Scripts {
    by_source: FxHashMap<Vec<u8>, Rc<Script>>,
    weight: usize,
}

impl Scripts {
    fn get(&mut self, source: &[u8]) -> Rc<Script> {
        if let Some(script) = self.by_source.get(source) {
            return script.clone();
        }
        let script = Rc::new(Script::new("script", source));
        if self.weight + script.weight() > CACHE_BYTES {
            self.by_source.clear();
            self.weight = 0;
        }
        if script.weight() <= CACHE_BYTES {
            self.weight += script.weight();
            self.by_source.insert(source.to_vec(), script.clone());
        }
        script
    }
}

struct OpenStore {
    store: Store,
    quota: Rc<StoreQuota>,
    /// Dropped after the store.
    _folder: Option<StoreFolder>,
}

/// State of a store object of Lua.
struct StoreObject {
    opened: RefCell<Option<OpenStore>>,
    scripts: RefCell<Scripts>,
    classes: RefCell<BTreeMap<Vec<u8>, Rc<Script>>>,
    steps: Cell<u64>,
    memory_bytes: Cell<usize>,
    time: Cell<Duration>,
    /// Error for a function that is not registered.
    unregistered: Cell<Errno>,
}

/// Content of a store's userdata.
struct StoreHandle {
    mark: *const u8,
    store_object: Option<Rc<StoreObject>>,
}

static MARK: u8 = 0;

/// Registry reference of the metatable.
#[derive(Default)]
struct StoreLibrary {
    metatable: Cell<i32>,
}

fn handle<'a>(stack: Stack<'a>, index: i32) -> Option<&'a mut StoreHandle> {
    let handle = stack.object::<StoreHandle>(index)?;
    // SAFETY: a full userdata of this size; the mark says whether it is one of ours. It is used only
    // while the value is on the stack, by one native at a time.
    unsafe { ((*handle).mark == &raw const MARK).then(|| &mut *handle) }
}

fn store_object(stack: Stack) -> Result<Rc<StoreObject>, NativeError> {
    handle(stack, 1)
        .and_then(|handle| handle.store_object.clone())
        .ok_or_else(|| stack.wrong_type(1, "store"))
}

impl StoreObject {
    /// Returns the open store, or an error if it is closed.
    fn opened(&self) -> Result<RefMut<'_, OpenStore>, NativeError> {
        RefMut::filter_map(self.opened.borrow_mut(), Option::as_mut).map_err(|_| "the store is closed".into())
    }
}

/// Pushes `nil, message, number`.
fn refuse(stack: Stack, message: &str, errno: Errno) -> NativeResult {
    stack.push_nil();
    stack.push_str(message);
    stack.push_int(errno.0.into());
    Ok(Return::Values(3))
}

/// Reads a field of the table at `index`: a number from 0 on.
fn amount(stack: Stack, index: i32, key: &std::ffi::CStr) -> Result<Option<f64>, NativeError> {
    stack.field(index, key);
    let (nil, number) = (stack.is_nil(-1), stack.number(-1));
    stack.pop(1);
    match number {
        Some(number) if number >= 0.0 => Ok(Some(number)),
        None if nil => Ok(None),
        _ => Err(format!("{}: a number from 0 on is expected", key.to_string_lossy()).into()),
    }
}

fn choice(stack: Stack, index: i32, key: &std::ffi::CStr) -> Result<Option<String>, NativeError> {
    stack.field(index, key);
    let text = if stack.is_nil(-1) { None } else { Some(stack.text(-1).unwrap_or_default()) };
    stack.pop(1);
    Ok(text)
}

/// Keywords of Lua. One of them alone is an invalid script, not the name of a class.
const KEYWORDS: &str = " and break do else elseif end false for function goto if in local nil not or \
                        repeat return then true until while ";

fn is_name(text: &[u8]) -> bool {
    let keyword = |word: &[u8]| KEYWORDS.split(' ').any(|keyword| keyword.as_bytes() == word);
    let word = text.first().is_some_and(|byte| byte.is_ascii_alphabetic() || *byte == b'_')
        && text.iter().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(byte));
    word && !keyword(text)
}

/// Lua 5.3 only says "syntax error" if a statement is neither a call nor an assignment. `install` documents the more
/// helpful wording of Lua 5.1. Before `=` or `,`, the fault is the assignment's target instead.
fn explain_syntax(message: &str) -> String {
    match message.split_once(": syntax error near ") {
        Some((place, token)) if !matches!(token, "'='" | "','") => {
            format!("{place}: '=' expected near {token}")
        }
        _ => message.to_owned(),
    }
}

fn failed(errno: Errno, error: String) -> HandlerOutcome {
    HandlerOutcome { ret: -errno.0, error: Some(error), ..HandlerOutcome::default() }
}

/// Runs the handler that a client names: that of an installed class, a method of the class `lua`, or a
/// script.
fn call(
    cx: &Ctx,
    store_object: &StoreObject,
    opened: &OpenStore,
    oid: &[u8],
    what: [&[u8]; 3],
) -> HandlerOutcome {
    let [class, method, input] = what;
    let request;
    let script;
    let (mut handler, mut input) = (method, input);
    let mut unregistered = store_object.unregistered.get();
    if class == b"lua" {
        let read = match method {
            b"eval_json" => Request::from_json(input),
            b"eval_bufferlist" => Request::from_bufferlist(input),
            b"eval" => Request::from_msgpack(input),
            _ => return failed(Errno::EOPNOTSUPP, "no such method of the class lua".to_owned()),
        };
        request = match read {
            Ok(request) => request,
            Err(error) => return failed(Errno::EINVAL, error.to_string()),
        };
        script = store_object.scripts.borrow_mut().get(&request.script);
        (handler, input) = (&request.handler, &request.input);
    } else if is_name(class) {
        let installed = store_object.classes.borrow().get(class).cloned();
        let Some(installed) = installed else {
            let name = String::from_utf8_lossy(class);
            return failed(Errno::EOPNOTSUPP, format!("no class `{name}`"));
        };
        // A function that is not registered is no method.
        unregistered = Errno::EOPNOTSUPP;
        script = installed;
    } else {
        script = store_object.scripts.borrow_mut().get(class);
    }
    let (wall, virtual_time) = {
        let driver = cx.driver();
        (driver.wall(), driver.is_virtual())
    };
    let time =
        if virtual_time { store_object.time.get().max(VIRTUAL_DEADLINE) } else { store_object.time.get() };
    let budget = Budget {
        steps: store_object.steps.get(),
        memory_bytes: store_object.memory_bytes.get(),
        deadline: Instant::now().checked_add(time),
    };
    let transaction = opened.store.begin(oid, wall);
    handler::run(transaction, HandlerCall { script: &script, handler, input, unregistered }, budget)
}

/// Commits a draft. Returns the version, and the changes if `ship` is set.
fn commit(
    cx: &Ctx,
    opened: &mut OpenStore,
    draft: PreparedTransaction,
    ship: bool,
) -> Result<(u64, Option<Vec<u8>>), (Errno, String)> {
    opened.store.commit(draft, ship).map_err(|error| {
        opened.quota.report_refusal(cx);
        (error.errno(), error.to_string())
    })
}

/// The globals of the script of an object class.
pub fn class_globals() -> Result<String, Failure> {
    let script = format!(
        "function tell__names(_, output) {LIST_GLOBALS} output:append(names) end cls.register(tell__names)"
    );
    let script = Script::new("names", script.as_bytes());
    let store = Store::memory(Limits::default(), Rc::new(Bounded::new(u64::MAX)));
    let call = HandlerCall { script: &script, handler: b"tell__names", input: b"", unregistered: Errno::EIO };
    let outcome = handler::run(store.begin(b"names", Duration::ZERO), call, DEFAULT_BUDGET);
    if let Some(message) = outcome.error {
        return Err(Failure::Own { status: STATUS_BROKEN, message });
    }
    let names = String::from_utf8_lossy(&outcome.output).into_owned();
    Ok(names.lines().filter(|name| *name != "tell__names").map(|name| format!("{name}\n")).collect())
}

/// `__gc` of stores.
unsafe extern "C-unwind" fn collect(state: State) -> std::ffi::c_int {
    let body = |_: Option<&Ctx>, stack: Stack| {
        if let Some(handle) = handle(stack, 1) {
            drop(handle.store_object.take());
        }
    };
    // SAFETY: called by Lua; pushed by `open`.
    unsafe { finalise(state, body) }
}

native! {
    /// `open(settings) -> store`, or nil, message, number.
    fn open(cx, stack) {
        stack.check_table(1)?;
        let max_bytes = amount(stack, 1, c"max_bytes")?.map_or(u64::MAX, |bytes| bytes as u64);
        let mut limits = Limits::default();
        if let Some(bytes) = amount(stack, 1, c"max_object_bytes")? {
            // Lengths are four bytes on the disk.
            limits.max_object_bytes = (bytes as u64).min(1 << 30);
            limits.max_transaction_bytes = limits.max_object_bytes.max(limits.max_transaction_bytes);
        }
        let steps = amount(stack, 1, c"max_steps")?.map_or(DEFAULT_BUDGET.steps, |steps| steps as u64);
        let memory_bytes = amount(stack, 1, c"max_memory")?.map_or(DEFAULT_BUDGET.memory_bytes, |bytes| bytes as usize);
        // A handler's memory doesn't count towards its instance's limit, so a sandboxed program can't raise it.
        let is_sandboxed = matches!(cx.mode(), InstanceMode::Sandboxed(_));
        let most = if is_sandboxed { DEFAULT_BUDGET.memory_bytes } else { MAX_MEMORY_BYTES };
        if memory_bytes == 0 || memory_bytes > most {
            return Err(format!("max_memory: from 1 to {most} bytes are possible").into());
        }
        let time = amount(stack, 1, c"max_seconds")?.unwrap_or(5.0);
        let time = Duration::try_from_secs_f64(time).map_err(|_| "max_seconds: too many")?;
        let unregistered = match choice(stack, 1, c"compat")?.as_deref() {
            None | Some("upstream") => Errno::EIO,
            Some("2013") => Errno::EOPNOTSUPP,
            Some(_) => return Err("compat: \"upstream\" or \"2013\" is expected".into()),
        };
        let flush = match choice(stack, 1, c"flush")?.as_deref() {
            None | Some("commit") => Flush::EachCommit,
            Some("second") => Flush::EachSecond,
            Some("never") => Flush::Never,
            Some(_) => return Err("flush: \"commit\", \"second\" or \"never\" is expected".into()),
        };
        let quota = StoreQuota::new(cx, max_bytes);
        let opened = match choice(stack, 1, c"directory")? {
            None => {
                let store = Store::memory(limits, quota.clone());
                OpenStore { store, quota, _folder: None }
            }
            Some(name) => {
                let folder = match StoreFolder::take(cx, &name) {
                    Ok(folder) => folder,
                    Err(message) => return refuse(stack, &message, Errno(24)),
                };
                if !matches!(flush, Flush::Never) {
                    cx.warn_if_in_memory(FileSystem::of(folder.path()));
                }
                match Store::open(folder.path(), flush, limits, quota.clone()) {
                    Ok(store) => OpenStore { store, quota, _folder: Some(folder) },
                    Err(error) => {
                        quota.report_refusal(cx);
                        // A sandboxed program knows its folders by its own names.
                        let message = error.to_string().replace(&*folder.path().to_string_lossy(), &name);
                        return refuse(stack, &message, error.errno());
                    }
                }
            }
        };
        let store_object = StoreObject {
            opened: RefCell::new(Some(opened)),
            scripts: RefCell::default(),
            classes: RefCell::default(),
            steps: Cell::new(steps),
            memory_bytes: Cell::new(memory_bytes),
            time: Cell::new(time),
            unregistered: Cell::new(unregistered),
        };
        let library = cx.extension::<StoreLibrary>();
        if library.metatable.get() == 0 {
            stack.new_table(0, 2);
            cx.push_finaliser(stack, collect);
            stack.set_field(-2, c"__gc");
            stack.push_bool(false);
            stack.set_field(-2, c"__metatable");
            library.metatable.set(stack.store());
        }
        let memory = stack.new_userdata(size_of::<StoreHandle>()).cast::<StoreHandle>();
        // SAFETY: a fresh userdata of this size; nothing reads it before it is filled.
        unsafe { memory.write(StoreHandle { mark: &raw const MARK, store_object: Some(Rc::new(store_object)) }) };
        stack.stored(library.metatable.get());
        stack.set_metatable(-2);
        Ok(Return::Values(1))
    }

    /// `close(store)`
    fn close(cx, stack) {
        store_object(stack)?.opened.borrow_mut().take();
        Ok(Return::Values(0))
    }

    /// `exec(store, oid, class, handler, input, ship)
    /// -> ret, output, { line ..., error = text }, levels, changes`
    fn exec(cx, stack) {
        let store_object = store_object(stack)?;
        let mut opened = store_object.opened()?;
        let (oid, class) = (&*stack.check_bytes(2)?, &*stack.check_bytes(3)?);
        let (method, input) = (&*stack.check_bytes(4)?, &*stack.check_bytes(5)?);
        let ship = stack.truth(6);
        let mut outcome = call(cx, &store_object, &opened, oid, [class, method, input]);
        let mut changes = None;
        if let Some(draft) = outcome.draft.take() {
            match commit(cx, &mut opened, draft, ship) {
                Ok((_, encoded)) => changes = encoded,
                Err((errno, message)) => {
                    outcome.ret = -errno.0;
                    outcome.error = Some(message);
                }
            }
        } else if outcome.ret == -Errno::ENOSPC.0 {
            opened.quota.report_refusal(cx);
        }
        drop(opened);
        stack.push_int(outcome.ret.into());
        stack.push_bytes(&outcome.output);
        let lines = outcome.log.len() as i32;
        stack.new_table(lines, i32::from(outcome.error.is_some()));
        for (index, line) in (1..).zip(&outcome.log) {
            stack.push_bytes(&line.text);
            stack.raw_set_index(-2, index);
        }
        if let Some(error) = &outcome.error {
            stack.push_str(error);
            stack.set_field(-2, c"error");
        }
        if lines == 0 {
            stack.push_nil();
        } else {
            stack.new_table(lines, 0);
            for (index, line) in (1..).zip(&outcome.log) {
                stack.push_int(line.level);
                stack.raw_set_index(-2, index);
            }
        }
        match &changes {
            Some(changes) => stack.push_bytes(changes),
            None => stack.push_nil(),
        }
        Ok(Return::Values(5))
    }

    /// `install(store, name, script)` installs a class; nil removes it.
    fn install(cx, stack) {
        let store_object = store_object(stack)?;
        let name = &*stack.check_bytes(2)?;
        if !is_name(name) || name == b"lua" {
            let name = String::from_utf8_lossy(name);
            return refuse(stack, &format!("`{name}` cannot be the name of a class"), Errno::EINVAL);
        }
        if stack.is_nil(3) {
            let gone = store_object.classes.borrow_mut().remove(name).is_some();
            stack.push_bool(gone);
            return Ok(Return::Values(1));
        }
        let source = &*stack.check_bytes(3)?;
        let script = Rc::new(Script::new(&String::from_utf8_lossy(name), source));
        match script.compile(DEFAULT_BUDGET) {
            Ok(Ok(_)) => {}
            Ok(Err(message)) => return refuse(stack, &explain_syntax(message), Errno::EINVAL),
            Err(spent) => return refuse(stack, spent.text(), Errno::EINVAL),
        }
        store_object.classes.borrow_mut().insert(name.to_vec(), script);
        stack.push_bool(true);
        Ok(Return::Values(1))
    }

    /// `classes(store) -> names`, in order.
    fn classes(cx, stack) {
        let store_object = store_object(stack)?;
        let classes = store_object.classes.borrow();
        stack.new_table(classes.len() as i32, 0);
        for (index, name) in (1..).zip(classes.keys()) {
            stack.push_bytes(name);
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    /// `apply(store, changes, force) -> "done" or "known"`, or nil, message, number; with a gap the
    /// version here is the fourth result.
    fn apply(cx, stack) {
        let store_object = store_object(stack)?;
        let mut opened = store_object.opened()?;
        let applied = opened.store.apply(&stack.check_bytes(2)?, stack.truth(3));
        let error = match applied {
            Ok(applied) => {
                stack.push_str(if applied == Applied::Done { "done" } else { "known" });
                return Ok(Return::Values(1));
            }
            Err(error) => error,
        };
        opened.quota.report_refusal(cx);
        let errno = match &error {
            ApplyError::Decode(_) => Errno::EINVAL,
            ApplyError::Misfit(errno) => *errno,
            ApplyError::Store(error) => error.errno(),
            ApplyError::Gap { .. } => Errno::ESTALE,
        };
        let values = refuse(stack, &error.to_string(), errno)?;
        if let ApplyError::Gap { have, .. } = error {
            stack.push_int(have as i64);
            return Ok(Return::Values(4));
        }
        Ok(values)
    }

    /// `whole(store, oid) -> changes`, or nil if there never was such an object.
    fn whole(cx, stack) {
        let store_object = store_object(stack)?;
        match store_object.opened()?.store.whole(&stack.check_bytes(2)?) {
            Some(changes) => stack.push_bytes(&changes),
            None => stack.push_nil(),
        }
        Ok(Return::Values(1))
    }

    /// `version(store, oid) -> integer`
    fn version(cx, stack) {
        let store_object = store_object(stack)?;
        let version = store_object.opened()?.store.version(&stack.check_bytes(2)?);
        stack.push_int(version as i64);
        Ok(Return::Values(1))
    }

    /// `versions(store) -> { oid = version }`, removed objects too.
    fn versions(cx, stack) {
        let store_object = store_object(stack)?;
        let opened = store_object.opened()?;
        stack.new_table(0, 0);
        for (oid, version, _) in opened.store.versions() {
            stack.push_bytes(oid);
            stack.push_int(version as i64);
            stack.raw_set(-3);
        }
        Ok(Return::Values(1))
    }

    /// `list(store, after, max) -> names`
    fn list(cx, stack) {
        let store_object = store_object(stack)?;
        let opened = store_object.opened()?;
        let max = stack.check_number(3)?.clamp(0.0, 1e9) as usize;
        let names = opened.store.names(&stack.check_bytes(2)?, max);
        stack.new_table(names.len() as i32, 0);
        for (index, name) in (1..).zip(names) {
            stack.push_bytes(name);
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    /// `stats(store) -> table`
    fn stats(cx, stack) {
        let store_object = store_object(stack)?;
        let stats = store_object.opened()?.store.statistics();
        stack.new_table(0, 4);
        for (key, value) in [
            (c"objects", stats.objects),
            (c"bytes", stats.bytes),
            (c"disk_bytes", stats.disk_bytes),
            (c"version", stats.version),
        ] {
            stack.push_number(value as f64);
            stack.set_field(-2, key);
        }
        Ok(Return::Values(1))
    }

    /// `flush(store) -> true`, or nil, message, number.
    fn flush(cx, stack) {
        let store_object = store_object(stack)?;
        let flushed = store_object.opened()?.store.flush();
        if let Err(error) = flushed {
            return refuse(stack, &error.to_string(), error.errno());
        }
        stack.push_bool(true);
        Ok(Return::Values(1))
    }

    /// `forget_removed(store) -> count`, or nil, message, number.
    fn forget_removed(cx, stack) {
        let store_object = store_object(stack)?;
        let forgotten = store_object.opened()?.store.forget_removed();
        match forgotten {
            Ok(count) => stack.push_int(count as i64),
            Err(error) => return refuse(stack, &error.to_string(), error.errno()),
        }
        Ok(Return::Values(1))
    }

    /// `encode_bufferlist(script, handler, input) -> string` for the method `eval_bufferlist`.
    fn encode_bufferlist(cx, stack) {
        let part = |index| stack.check_bytes(index).map(|part| part.to_vec());
        let request = Request { script: part(1)?, handler: part(2)?, input: part(3)? };
        stack.push_bytes(&request.to_bufferlist());
        Ok(Return::Values(1))
    }
}
