//! Frees the entries of node lists that their programs have only looked at.
//!
//! A program may change an entry of `job.nodes` or compare it with another, so each instance needs its own tables. If 10,000
//! instances each go through their list once, those tables take 12 GB. But an entry that is unchanged, and that only its list refers
//! to, can be made again without the program noticing, except through a weak table. The same holds for a list that only the runtime refers to.
//!
//! Only the collector knows what a program refers to. So once there are many entries, the lists hold the unchanged ones weakly
//! during one collection, and then take back those that have survived. The program doesn't run in between.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::{Rc, Weak};

use super::{FEW_ENTRIES, LuaList, MANY_ENTRIES};
use crate::text::ipv4;
use crate::vm::{Ctx, LuaType, REGISTRY, Stack};

/// Fewer entries in a worker are all kept, because making them again takes time: 120 MB.
pub(super) const RELEASED_ENTRIES: u64 = 1_000_000;

/// The long lists of a Lua state.
#[derive(Default)]
pub(super) struct LongLists {
    lists: RefCell<Vec<Weak<LuaList>>>,
    /// The entries that have survived the last release.
    kept: Cell<u64>,
    /// The entries that have been made since.
    made: Cell<u64>,
}

impl LongLists {
    pub fn of(cx: &Ctx) -> Rc<LongLists> {
        if cx.shares_state() { cx.totals.extension() } else { cx.extension() }
    }

    /// Notes that a list has got more entries, and plans a release if one is due.
    pub fn note_growth(cx: &Ctx, list: &Rc<LuaList>, made: u64) {
        if list.entries.get() <= FEW_ENTRIES {
            return;
        }
        let all = LongLists::of(cx);
        if !list.is_long.replace(true) {
            all.lists.borrow_mut().push(Rc::downgrade(list));
        }
        all.made.update(|earlier| earlier + made);
        // A collection costs as much as the state is large.
        let least = if cx.shares_state() { RELEASED_ENTRIES } else { FEW_ENTRIES };
        if cx.totals.listed_nodes.get() >= RELEASED_ENTRIES && all.made.get() >= least.max(all.kept.get()) {
            cx.plan_release_of_lists();
        }
    }
}

/// Call this outside any Lua code.
pub(crate) fn release_lists(cx: &Ctx) {
    let (all, stack) = (LongLists::of(cx), cx.main_stack());
    if !stack.is_collecting() {
        return;
    }
    let lists: Vec<Rc<LuaList>> = all.lists.take().iter().filter_map(Weak::upgrade).collect();
    let top = stack.top();
    stack.reserve(12);
    stack.new_table(0, 1);
    stack.push_str("v");
    stack.set_field(-2, c"__mode");
    stack.new_table(lists.len() as i32, 0);
    let (weakness, weak_tables) = (top + 1, top + 2);
    for (index, list) in (1..).zip(&lists) {
        if list.hold_weakly(stack, weakness) {
            stack.raw_set_index(weak_tables, index);
        }
        stack.set_top(weak_tables);
    }
    stack.collect_garbage();
    for (index, list) in (1..).zip(&lists) {
        stack.raw_get_index(weak_tables, index);
        if !stack.is_nil(-1) {
            list.take_back(stack);
        }
        stack.set_top(weak_tables);
    }
    stack.set_top(top);

    all.made.set(0);
    all.kept.set(0);
    for list in &lists {
        list.is_long.set(list.entries.get() > FEW_ENTRIES);
        if list.is_long.get() {
            all.kept.update(|kept| kept + list.entries.get());
            all.lists.borrow_mut().push(Rc::downgrade(list));
            if cx.totals.listed_nodes.get() >= MANY_ENTRIES {
                cx.warn("node lists", || list.advice());
            }
        }
    }
}

impl LuaList {
    /// Replaces the list's table by one with only the changed entries. Pushes a weak table with the other entries, and with the
    /// earlier table at index 0 if that was complete. Returns false, and changes nothing, if the table can't be made again.
    fn hold_weakly(&self, stack: Stack, weakness: i32) -> bool {
        let length = self.positions().len();
        stack.push_printed(self.printer);
        stack.stored(self.table);
        stack.new_table(0, 0);
        stack.new_table(if self.is_complete.get() { length as i32 } else { 0 }, 0);
        let [printed, table, changed, weak] = [-4, -3, -2, -1].map(|index| stack.absolute(index));
        let mut entries = 0;
        stack.push_nil();
        while stack.next(table) {
            let key = if stack.kind(-2) == LuaType::Number { stack.number(-2) } else { None };
            let Some(index) = key.filter(|key| key.fract() == 0.0 && (1.0..=length.into()).contains(key))
            else {
                return false;
            };
            let is_unchanged = self.is_unchanged(stack, index as u32) && !stack.has_identity(-1, printed);
            stack.raw_set_index(if is_unchanged { weak } else { changed }, index as i32);
            entries += 1;
        }
        if self.is_complete.get() {
            if entries < length || stack.has_identity(table, printed) {
                return false;
            }
            stack.push_value(table);
            stack.raw_set_index(weak, 0);
        }
        self.is_complete.set(false);
        stack.push_value(changed);
        self.replace_table(stack);
        stack.push_value(weakness);
        stack.set_metatable(weak);
        true
    }

    /// Whether the value on top is like a new entry at this index.
    fn is_unchanged(&self, stack: Stack, index: u32) -> bool {
        let Some(entry) = stack.slot(-1).and_then(|slot| slot.table()) else { return false };
        // SAFETY: the stack keeps the table.
        let entry = unsafe { &*entry };
        if entry.metatable != 0 || entry.array_size != 0 || entry.hash_mask != 1 {
            return false;
        }
        // SAFETY: the same, and the table keeps the string.
        let (ip, port) = unsafe { (entry.field(b"ip").bytes(), entry.field(b"port").number()) };
        let position = self.positions().get(index - 1);
        if let Some(SocketAddr::V4(address)) = self.job.lists.address(position) {
            return ip.and_then(ipv4::read) == Some(*address.ip()) && port == Some(address.port().into());
        }
        let node = self.job.lists.node(position);
        ip == Some(node.ip.as_bytes()) && port == Some(node.port.into())
    }

    /// Restores what the weak table on top still has after the collection.
    fn take_back(&self, stack: Stack) {
        let weak = stack.top();
        stack.raw_get_index(weak, 0);
        if !stack.is_nil(-1) {
            stack.raw_set_index(REGISTRY, self.table);
            self.is_complete.set(true);
            return;
        }
        stack.stored(self.table);
        let table = stack.top();
        super::copy_entries(stack, weak, table);
        let mut entries = 0;
        stack.push_nil();
        while stack.next(table) {
            entries += 1;
            stack.pop(1);
        }
        self.totals.listed_nodes.update(|all| all - self.entries.replace(entries) + entries);
    }
}
