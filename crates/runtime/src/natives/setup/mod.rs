//! `splay.setup_core`: runs a set-up function once, and gives each instance its part of the results.
//!
//! The function has to give the same results in every process of a job, without a message between them. So the first instance that
//! asks runs it with random numbers that only depend on the job's seed, and with globals that hide which node this is. The results
//! leave the Lua state ([`stored`]), and stay for the other instances of the process, including those that start much later.
//!
//! A Lua state of its own would isolate the function better, but inside an instance it can use every library.

mod inputs;
mod shared;
mod stored;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};

use splay_model::seed::{Purpose, Seed};
use xxhash_rust::xxh3::xxh3_64;

use super::dht::node_ids::{NodeIds, Prefix};
use super::dht::roster;
use super::layer::members::positions_at;
use super::{function_table, job, lists, messages};
use crate::native;
use crate::vm::raw::node_value;
use crate::vm::{Ctx, LuaType, NativeError, NativeModule, Return, Stack};
use stored::{Stored, Value, Writer, element_index};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.setup_core",
    open: |_, stack| {
        node_value::install(stack);
        function_table(
            stack,
            &[
                (c"run", run),
                (c"copy", shared::copy),
                (c"choose_id", choose_id),
                (c"renew_slice", renew_slice),
                (c"first_nodes", first_nodes),
                (c"start", start),
                (c"roster", roster::roster),
                (c"at", roster::at),
                (c"range", roster::range),
                (c"sample", roster::sample),
                (c"nearest", roster::nearest),
            ],
        );
    },
};

/// The results are outside the instances' memory limits.
const MAX_BYTES: usize = 256 << 20;

/// The arguments of `run`, and the array that [`inputs::push_functions`] adds.
const NAME: i32 = 1;
const FUNCTION: i32 = 2;
const POSITION: i32 = 3;
const PREPARE: i32 = 4;
const FUNCTIONS: i32 = 5;

struct Results {
    /// The digest of the function's variables.
    inputs: u64,
    stored: Stored,
    parts: Value,
    shared: Value,
    chosen: Vec<(u32, Prefix)>,
}

/// The set-ups that have run, by name. One that has failed isn't tried again.
#[derive(Default)]
struct Outcomes {
    by_name: BTreeMap<String, Result<Arc<Results>, String>>,
    bytes: usize,
}

/// On real sockets, the workers of a process share their set-ups. The key is the job's reference.
static OF_JOBS: Mutex<BTreeMap<String, Outcomes>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct WorkerSetUps {
    /// The set-ups of a simulation, or of a program that makes its own job.
    own: RefCell<Outcomes>,
    /// The results that instances of this worker have asked for, and their indices by name.
    results: RefCell<Vec<Arc<Results>>>,
    numbers: RefCell<BTreeMap<String, u32>>,
    /// What the running set-up function has chosen so far.
    chosen: RefCell<Vec<(u32, Prefix)>>,
}

pub(super) fn check_has_own_node(cx: &Ctx) -> Result<(), &'static str> {
    if cx.totals.is_setting_up.get() {
        return Err("a set-up function runs for all nodes, so it has no node of its own");
    }
    Ok(())
}

/// Marks the time during which a set-up function runs, even if it ends with an error.
struct SettingUp<'a>(&'a Cell<bool>);

impl Drop for SettingUp<'_> {
    fn drop(&mut self) {
        self.0.set(false);
    }
}

/// Calls the set-up function, and leaves its two results or its error on top. Returns whether it has succeeded.
fn call(cx: &Ctx, stack: Stack, name: &str) -> bool {
    stack.push_value(PREPARE);
    stack.call(0, 2);
    let (globals, nodes) = (FUNCTIONS + 1, FUNCTIONS + 2);
    let functions = 1..=stack.raw_len(FUNCTIONS) as i32;
    stack.new_table(0, 0);
    let usual_globals = stack.top();
    for index in functions.clone() {
        stack.raw_get_index(FUNCTIONS, index);
        stack.environment(-1);
        stack.raw_set_index(usual_globals, index);
        stack.push_value(globals);
        stack.set_environment(-2);
        stack.pop(1);
    }
    let seed = cx.job.as_ref().map_or(Seed::default(), |job| job.lists.seed());
    // A double holds 53 bits exactly.
    let number = (seed.derive(Purpose::SetUp(xxh3_64(name.as_bytes()))) >> 11) as f64;
    let has_succeeded = lists::with_seed(cx, stack, number, || {
        let _setting_up = SettingUp(&cx.totals.is_setting_up);
        cx.totals.is_setting_up.set(true);
        stack.push_value(FUNCTION);
        stack.push_value(nodes);
        stack.protected_call(1, 2, 0)
    });
    for index in functions {
        stack.raw_get_index(FUNCTIONS, index);
        stack.raw_get_index(usual_globals, index);
        stack.set_environment(-2);
        stack.pop(1);
    }
    has_succeeded
}

/// Checks that the value at an absolute index is nil, or a table whose keys are positions.
fn check_parts(cx: &Ctx, stack: Stack, parts: i32) -> Result<(), String> {
    const EXPECTED: &str = "its first result must be nil, or a table of parts that is indexed by position";
    match stack.kind(parts) {
        LuaType::Nil => return Ok(()),
        LuaType::Table => {}
        _ => return Err(format!("{EXPECTED}, not a {}", stack.type_name(parts))),
    }
    let total = cx.job.as_ref().map_or(usize::MAX, |job| job.total() as usize);
    stack.push_nil();
    while stack.next(parts) {
        stack.pop(1);
        if element_index(stack, -1).is_none_or(|index| index >= total) {
            stack.push_display(-1);
            return Err(format!("{EXPECTED}, but it has the key {}", stack.text(-1).unwrap_or_default()));
        }
    }
    Ok(())
}

impl Outcomes {
    /// Runs the set-up unless it has run. Returns its results, and whether it has run just now.
    fn get(
        &mut self,
        cx: &Ctx,
        stack: Stack,
        name: &str,
        inputs: u64,
    ) -> Result<(Arc<Results>, bool), String> {
        if let Some(outcome) = self.by_name.get(name) {
            return Ok((outcome.clone()?, false));
        }
        self.bytes += name.len() + size_of::<Results>();
        if self.bytes > MAX_BYTES {
            return Err(format!("all set-ups together can keep {} MiB", MAX_BYTES >> 20));
        }
        let outcome = self.run(cx, stack, name, inputs).map(Arc::new);
        stack.set_top(FUNCTIONS);
        self.bytes += outcome.as_ref().err().map_or(0, String::len);
        self.by_name.insert(name.to_owned(), outcome.clone());
        Ok((outcome?, true))
    }

    fn run(&mut self, cx: &Ctx, stack: Stack, name: &str, inputs: u64) -> Result<Results, String> {
        let has_succeeded = call(cx, stack, name);
        let chosen = cx.totals.extension::<WorkerSetUps>().chosen.take();
        if !has_succeeded {
            return Err(stack.text(-1).unwrap_or_else(|| format!("its error is a {}", stack.type_name(-1))));
        }
        let (parts, shared) = (stack.top() - 1, stack.top());
        if inputs::push_functions(stack, FUNCTION) != inputs {
            return Err(
                "it changes a variable from outside, which only one node would see; return the value"
                    .to_owned(),
            );
        }
        check_parts(cx, stack, parts)?;
        self.bytes += size_of_val(&*chosen);
        let mut writer = Writer::new(stack, MAX_BYTES.saturating_sub(self.bytes));
        let mut store = |index| writer.value(index, 0).map_err(|error| format!("it returns {error}"));
        let (parts, shared) = (store(parts)?, store(shared)?);
        let (stored, bytes) = writer.finish();
        self.bytes += bytes;
        Ok(Results { inputs, stored, parts, shared, chosen })
    }
}

impl WorkerSetUps {
    /// Returns the index of a set-up's results, after running it if no instance of the process has.
    fn find(&self, cx: &Ctx, stack: Stack, name: &str, inputs: u64) -> Result<u32, String> {
        if let Some(number) = self.numbers.borrow().get(name) {
            return Ok(*number);
        }
        let (results, has_run_here) = match cx.job.as_ref().filter(|_| !cx.driver().is_virtual()) {
            // The other workers wait for the lock meanwhile.
            Some(job) => {
                let mut jobs = OF_JOBS.lock().unwrap_or_else(PoisonError::into_inner);
                jobs.entry(job.reference().to_owned()).or_default().get(cx, stack, name, inputs)?
            }
            None => self.own.borrow_mut().get(cx, stack, name, inputs)?,
        };
        if !has_run_here {
            for (position, prefix) in &results.chosen {
                NodeIds::choose(cx, *position, *prefix)?;
            }
        }
        let number = self.results.borrow().len() as u32;
        self.results.borrow_mut().push(results);
        self.numbers.borrow_mut().insert(name.to_owned(), number);
        Ok(number)
    }
}

fn push_results(cx: &Ctx, stack: Stack, name: &str) -> Result<(), String> {
    if cx.totals.is_setting_up.get() {
        return Err("it can't run inside another set-up function".to_owned());
    }
    let set_ups: Rc<WorkerSetUps> = cx.totals.extension();
    let inputs = inputs::push_functions(stack, FUNCTION);
    let number = set_ups.find(cx, stack, name, inputs)?;
    let results = set_ups.results.borrow()[number as usize].clone();
    if results.inputs != inputs {
        return Err("its function, or a variable that it uses, differs between nodes".to_owned());
    }
    if !results.chosen.is_empty() {
        NodeIds::reveal(cx);
    }
    let part = match results.parts {
        Value::Table(parts) => results.stored.get(parts, stack, POSITION),
        Value::Plain(_) | Value::Vector(_) => None,
    };
    match part {
        Some(part) => results.stored.push_copy(stack, part)?,
        None => stack.push_nil(),
    }
    shared::push(stack, number, &results, results.shared)
}

native! {
    /// `run(name, f, position, prepare) -> true, part, shared`, or false and an error. `prepare()` returns the globals and the
    /// argument for `f`.
    fn run(cx, stack) {
        let name = stack.text(NAME).ok_or_else(|| stack.wrong_type(NAME, "string"))?;
        stack.check_function(FUNCTION)?;
        stack.set_top(PREPARE);
        if let Err(error) = push_results(cx, stack, &name) {
            stack.push_bool(false);
            stack.push_str(&error);
            return Ok(Return::Values(2));
        }
        stack.push_bool(true);
        stack.insert(-3);
        Ok(Return::Values(3))
    }

    /// `choose_id(node, digits)`
    fn choose_id(cx, stack) {
        if !cx.totals.is_setting_up.get() {
            return Err("only a set-up function can choose identifiers, because all nodes have to know them".into());
        }
        let prefix = stack.bytes(2).filter(|_| stack.kind(2) == LuaType::String).and_then(|text| Prefix::parse(&text));
        let expected = |index, what: &str| NativeError::Argument(index, format!("{what} expected"));
        let prefix = prefix.ok_or_else(|| expected(2, "1 to 40 lowercase hexadecimal digits"))?;
        let position = job::position_of(cx, stack).ok_or_else(|| expected(1, "a node of the job, or its position"))?;
        let set_ups = cx.totals.extension::<WorkerSetUps>();
        if set_ups.results.borrow().iter().any(|earlier| !earlier.chosen.is_empty()) {
            return Err("another set-up function has chosen identifiers already".into());
        }
        let mut chosen = set_ups.chosen.borrow_mut();
        if size_of_val(&**chosen) > MAX_BYTES {
            return Err("too many identifiers have been chosen".into());
        }
        NodeIds::choose(cx, position, prefix)?;
        chosen.push((position, prefix));
        Ok(Return::Values(0))
    }

    /// `renew_slice()`, for a library whose set-up works for all nodes, and so may need longer than one of them gets.
    fn renew_slice(cx, _stack) {
        cx.renew_slice();
        Ok(Return::Values(0))
    }

    /// `first_nodes(positions) -> nodes` that start at time 0, among these positions or all; nothing if the program has made its
    /// own job.
    fn first_nodes(cx, stack) {
        let Some(job) = &cx.job else { return Ok(Return::Values(0)) };
        let mut positions = Vec::new();
        if stack.is_nil(1) {
            positions.extend(job.lists.first_nodes().iter());
        } else {
            stack.check_table(1)?;
            positions = positions_at(stack, 1).ok_or("positions expected")?;
            positions.retain(|position| (1..=job.total()).contains(position) && job.lists.is_first(*position));
        }
        messages::push_nodes(stack, positions.into_iter().map(|position| messages::address_in_job(job, position)))
    }

    /// `start() -> starts_with_job, others_do`: whether this instance is the first one of a node that starts at time 0, and whether
    /// several nodes do.
    fn start(cx, stack) {
        stack.push_bool(cx.job.as_ref().is_none_or(|job| job.starts_with_job()));
        stack.push_bool(cx.job.as_ref().is_none_or(|job| job.lists.first_nodes().len() >= job.total().min(2)));
        Ok(Return::Values(2))
    }
}
