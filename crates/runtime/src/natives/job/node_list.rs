//! `job.nodes` and `job.get_live_nodes`. An entry takes 120 bytes, so 10,000 instances with complete lists would take 12 GB.
//!
//! The list of a [partial](Ctx::has_partial_job) `job` gets its entries when the program uses them.
//! `ipairs` and `#` ignore metamethods of tables, so a program must never
//! have an incomplete table. Instead it gets a *view*, but only where its bytecode shows that the value goes straight into an index,
//! `#` or `misc.random_pick`. Any other use completes the table, until the runtime [releases](release) it again.
//!
//! Lists are filled lazily in shared states, in compact instances, and above 256 nodes. `pairs`, `rawget` and
//! `setmetatable` ignore metamethods too, so `lualib/splay/boot/partial_job.lua` wraps them.

mod release;

use std::borrow::Cow;
use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::CStr;
use std::rc::Rc;

use splay_model::list::NodeList;
use splay_model::{Job, ListType};

pub(crate) use release::release_lists;
use release::{LongLists, RELEASED_ENTRIES};

use super::{changed_lists, push_me, push_node, reported_lists};
use crate::native;
use crate::natives::function_table;
use crate::vm::raw::layout::{FieldUse, use_of_field};
use crate::vm::{
    COMPLETING_KEY, Ctx, LuaType, PARTIAL_JOB, REGISTRY, Return, Stack, WorkerTotals,
    declare_partial_metatable,
};

/// An instance with at most this many entries is not to blame for the memory of the lists.
const FEW_ENTRIES: u64 = 64;

/// A partial table has this field, whose value is a function, in place of `get_live_nodes`. The encoders read tables without
/// metamethods, and they reject functions, so they treat a partial table exactly as they treat a complete one.
const PLACEHOLDER: &CStr = c"(nodes not yet listed)";

/// The user gets a warning if programs keep this many entries in a worker: 240 MB.
const MANY_ENTRIES: u64 = 2_000_000;

/// A node list, and its table in Lua.
struct LuaList {
    job: Job,
    /// The positions of a random list, which take long to draw.
    drawn: Option<Vec<u32>>,
    /// Registry reference.
    table: i32,
    entries: Cell<u64>,
    /// The table has all entries, and the program may have changed it.
    is_complete: Cell<bool>,
    /// It's one of the [`LongLists`].
    is_long: Cell<bool>,
    /// Whose list it is, for [`Stack::push_printed`].
    printer: u32,
    totals: Rc<WorkerTotals>,
}

#[derive(Default)]
struct Lists {
    initial: OnceCell<Rc<LuaList>>,
    /// The present list that the program read last, if it is not the initial one.
    present: RefCell<Option<Rc<LuaList>>>,
    /// The same for the nodes that the host has reported to be alive.
    live: RefCell<Option<Rc<LuaList>>>,
    /// Registry references of the views.
    views: [OnceCell<i32>; 3],
}

impl Drop for LuaList {
    fn drop(&mut self) {
        self.totals.listed_nodes.update(|all| all - self.entries.get());
    }
}

impl LuaList {
    fn new(cx: &Ctx, stack: Stack, job: Job) -> Rc<LuaList> {
        let list = job.list();
        stack.new_table(0, 0);
        Rc::new(LuaList {
            drawn: (job.list_type() == ListType::Random).then(|| list.iter().collect()),
            job,
            table: stack.store(),
            entries: Cell::new(0),
            is_complete: Cell::new(false),
            is_long: Cell::new(false),
            printer: stack.printer(),
            totals: cx.totals.clone(),
        })
    }

    fn positions(&self) -> NodeList<'_> {
        self.drawn.as_deref().map_or_else(|| self.job.list(), |drawn| NodeList::Listed(Cow::Borrowed(drawn)))
    }

    /// Gives the table on top its entry at an index from 1, if it lacks it.
    fn make_entry(&self, cx: &Ctx, stack: Stack, index: u32) {
        stack.raw_get_index(-1, index as i32);
        let is_missing = stack.is_nil(-1);
        stack.pop(1);
        if !is_missing {
            return;
        }
        match self.positions().get(index - 1) {
            own if own == self.job.position => push_me(cx, stack, &self.job),
            other => push_node(stack, &self.job, other),
        }
        stack.raw_set_index(-2, index as i32);
        self.entries.update(|entries| entries + 1);
        self.totals.listed_nodes.update(|all| all + 1);
    }

    /// Makes the table on top, which is popped, the list's table. It takes over the metatable.
    fn replace_table(&self, stack: Stack) {
        stack.stored(self.table);
        if stack.metatable(-1) {
            stack.set_metatable(-3);
        }
        stack.pop(1);
        stack.raw_set_index(REGISTRY, self.table);
    }

    fn advice(&self) -> String {
        let bytes = u64::from(self.positions().len()) * u64::from(self.job.total()) * 120;
        format!(
            "the instances keep or change the entries of job.nodes, which take up to {} in this job. Use the smaller values \
             of `messages.nodes`, or shorten the lists with --list-size and --list-type",
            splay_model::quantity::size_text(bytes),
        )
    }
}

/// Copies all entries between the tables at two positive indices.
fn copy_entries(stack: Stack, from: i32, to: i32) {
    stack.push_nil();
    while stack.next(from) {
        stack.push_value(-2);
        stack.insert(-2);
        stack.raw_set(to);
    }
}

/// Stands for a list in an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::natives) enum ListView {
    /// `job.nodes`: the list of the instance's start.
    Initial,
    /// `job.nodes()`, which only churn changes.
    Present,
    /// `job.get_live_nodes()`: the same, unless the host reports who is really alive.
    Live,
}

impl ListView {
    /// The view at an index of the stack.
    pub fn at(cx: &Ctx, stack: Stack, index: i32) -> Option<ListView> {
        let lists = (stack.kind(index) == LuaType::Userdata).then(|| cx.existing_extension::<Lists>())??;
        let is_there = |reference: &i32| {
            stack.stored(*reference);
            let is_equal = stack.raw_equal(index, -1);
            stack.pop(1);
            is_equal
        };
        [ListView::Initial, ListView::Present, ListView::Live]
            .into_iter()
            .find(|view| lists.views[*view as usize].get().is_some_and(is_there))
    }

    fn push(self, cx: &Ctx, stack: Stack) {
        let lists = cx.extension::<Lists>();
        let view = &lists.views[self as usize];
        if view.get().is_none() {
            let name = ["view of the initial nodes", "view of the present nodes", "view of the live nodes"]
                [self as usize];
            let _ = view.set(cx.common(stack, name, || {
                stack.new_userdata(0);
                function_table(stack, &[(c"__index", entry_of_view), (c"__len", length_of_view)]);
                stack.set_metatable(-2);
            }));
        }
        stack.stored(*view.get().expect("it was set above"));
    }

    fn list(self, cx: &Ctx, stack: Stack) -> Rc<LuaList> {
        let (job, lists) = (cx.job.as_ref().expect("only a job has lists"), cx.extension::<Lists>());
        let (changed, last) = match self {
            ListView::Live => match reported_lists(cx) {
                None => return ListView::Present.list(cx, stack),
                reported => (reported, &lists.live),
            },
            _ => (changed_lists(cx).filter(|_| self == ListView::Present), &lists.present),
        };
        let Some(changed) = changed else {
            if lists.initial.get().is_none() {
                let list = LuaList::new(cx, stack, job.clone());
                // The list can also be called: both forms are in use.
                stack.stored(list.table);
                function_table(stack, &[(c"__call", present_nodes)]);
                stack.set_metatable(-2);
                stack.pop(1);
                let _ = lists.initial.set(list);
            }
            return lists.initial.get().expect("it was set above").clone();
        };
        let known = last.borrow().clone().filter(|list| list.job.lists.is_same(&changed));
        known.unwrap_or_else(|| {
            let list = LuaList::new(cx, stack, Job { lists: changed, ..*job });
            last.replace(Some(list.clone())).into_iter().for_each(|earlier| stack.forget(earlier.table));
            list
        })
    }

    pub fn len(self, cx: &Ctx, stack: Stack) -> usize {
        let list = self.list(cx, stack);
        stack.stored(list.table);
        let length = if list.is_complete.get() { stack.raw_len(-1) } else { list.positions().len() as usize };
        stack.pop(1);
        length
    }

    /// Pushes the table with at least the entries at these indices from 1. The program must not get it.
    pub fn push_part(self, cx: &Ctx, stack: Stack, indices: impl IntoIterator<Item = u32>) {
        let list = self.list(cx, stack);
        stack.stored(list.table);
        if list.is_complete.get() {
            return;
        }
        let (length, before) = (list.positions().len(), list.entries.get());
        for index in indices {
            if (1..=length).contains(&index) {
                list.make_entry(cx, stack, index);
            }
        }
        LongLists::note_growth(cx, &list, list.entries.get() - before);
    }

    fn push_whole(self, cx: &Ctx, stack: Stack) {
        let list = self.list(cx, stack);
        if list.is_complete.get() {
            return stack.stored(list.table);
        }
        // In a table that has grown by single entries, `pairs` could visit the last ones out of order.
        let length = list.positions().len();
        stack.new_table(length as i32, 0);
        stack.stored(list.table);
        copy_entries(stack, stack.top(), stack.top() - 1);
        stack.pop(1);
        list.replace_table(stack);
        self.push_part(cx, stack, 1..=length);
        list.is_complete.set(true);
    }
}

/// Gives the job table on top its list, or makes it a partial table.
pub(super) fn install(cx: &Ctx, stack: Stack) {
    // The order of `pairs` depends on a table's history, so a complete table goes through the same steps as a partial one.
    stack.add_function(PLACEHOLDER, live_nodes);
    if !cx.has_partial_job() {
        let job = stack.top();
        ListView::Initial.push_whole(cx, stack);
        return complete(stack, job);
    }
    stack.stored(cx.common(stack, "metatable of a partial job", || {
        function_table(stack, &[(c"__index", missing_field), (c"__newindex", new_field)]);
        stack.push_str(PARTIAL_JOB);
        stack.set_field(-2, c"__metatable");
    }));
    declare_partial_metatable(stack);
    stack.set_metatable(-2);
}

fn may_release_lists(cx: &Ctx) -> bool {
    cx.job.as_ref().is_some_and(|job| {
        let length = u64::from(job.list().len());
        length > FEW_ENTRIES && length * u64::from(job.total()) >= RELEASED_ENTRIES
    })
}

/// Completes the partial job table at a positive index. The value on top, which is popped, becomes its field `nodes`.
fn complete(stack: Stack, job: i32) {
    stack.push_nil();
    stack.set_metatable(job);
    stack.set_field(job, c"nodes");
    stack.push_value(job);
    stack.push_nil();
    stack.set_field(-2, PLACEHOLDER);
    stack.add_function(c"get_live_nodes", live_nodes);
    stack.pop(1);
}

/// For an `__index` of the job table: pushes a value that serves the caller as well as the field, without the whole list. Returns
/// false if there is none.
pub(crate) fn push_cheap_list(cx: &Ctx, stack: Stack) -> bool {
    let key = stack.bytes(2);
    let Some(name @ (b"nodes" | b"get_live_nodes")) = key.as_deref() else { return false };
    // SAFETY: a native function runs on this stack.
    match unsafe { use_of_field(stack.raw()) } {
        FieldUse::Element if name == b"nodes" => ListView::Initial.push(cx, stack),
        FieldUse::ElementOfResult if name == b"nodes" => stack.push_native(view_of_present_nodes),
        FieldUse::ElementOfResult => stack.push_native(view_of_live_nodes),
        FieldUse::Call if name == b"nodes" => stack.push_native(present_nodes),
        FieldUse::Call => stack.push_native(live_nodes),
        FieldUse::Element | FieldUse::Other => return false,
    }
    true
}

native! {
    /// `__index` of a partial job table.
    fn missing_field(cx, stack) {
        stack.check_table(1)?;
        stack.set_top(2);
        match stack.bytes(2).as_deref() {
            _ if push_cheap_list(cx, stack) => {}
            // The job table would keep the list for good.
            Some(b"nodes") if may_release_lists(cx) => ListView::Initial.push_whole(cx, stack),
            Some(b"nodes" | COMPLETING_KEY) => {
                ListView::Initial.push_whole(cx, stack);
                stack.push_value(-1);
                complete(stack, 1);
            }
            // The same function as the complete table has.
            Some(b"get_live_nodes") => stack.field(1, PLACEHOLDER),
            _ => stack.push_nil(),
        }
        Ok(Return::Values(1))
    }

    /// `__newindex` of a partial job table.
    fn new_field(cx, stack) {
        stack.check_table(1)?;
        stack.set_top(3);
        // Reading a number as bytes would turn the key into a string.
        let name = if stack.kind(2) == LuaType::String { stack.bytes(2) } else { None };
        match name.as_deref() {
            Some(b"nodes") => {
                stack.push_value(3);
                complete(stack, 1);
            }
            Some(b"get_live_nodes") => {
                ListView::Initial.push_whole(cx, stack);
                complete(stack, 1);
            }
            _ => {}
        }
        stack.raw_set(1);
        Ok(Return::Values(0))
    }

    fn present_nodes(cx, stack) {
        ListView::Present.push_whole(cx, stack);
        Ok(Return::Values(1))
    }

    fn view_of_present_nodes(cx, stack) {
        ListView::Present.push(cx, stack);
        Ok(Return::Values(1))
    }

    fn live_nodes(cx, stack) {
        ListView::Live.push_whole(cx, stack);
        Ok(Return::Values(1))
    }

    fn view_of_live_nodes(cx, stack) {
        ListView::Live.push(cx, stack);
        Ok(Return::Values(1))
    }

    fn entry_of_view(cx, stack) {
        stack.set_top(2);
        let view = ListView::at(cx, stack, 1).ok_or("node list expected")?;
        view.push_part(cx, stack, stack.number(2).map(|index| index as u32));
        stack.push_value(2);
        stack.get(-2);
        Ok(Return::Values(1))
    }

    fn length_of_view(cx, stack) {
        let view = ListView::at(cx, stack, 1).ok_or("node list expected")?;
        stack.push_int(view.len(cx, stack) as i64);
        Ok(Return::Values(1))
    }
}
