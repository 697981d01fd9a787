//! The conditions of `check.global` in one instance, and the nodes that they get. The worker decides when they run.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use super::news::{Changes, Comparison, Reader};
use super::{call_installed, text};
use crate::codec::benc;
use crate::host::InstanceNumber;
use crate::native;
use crate::vm::raw::fingerprint::{Contents, Fingerprint, fingerprint, hash_of_code};
use crate::vm::raw::layout::Slot;
use crate::vm::{Instance, Return, Stack};

/// The state that an instance exposes, in bencode. Nil is empty; `None`: it has never called `check.expose`.
pub type ExposedState = Option<Rc<[u8]>>;

#[derive(Default)]
struct GlobalChecks {
    /// Registry reference of the function of `splay.check` that calls a condition.
    judge: Cell<i32>,
    /// Names and functions. The registry keeps the functions.
    conditions: RefCell<Vec<(Rc<str>, Slot)>>,
    /// Registry reference of a table that keeps the decoded nodes alive.
    anchors: Cell<i32>,
    /// The nodes of the last evaluation, in ascending order.
    decoded: RefCell<Vec<DecodedNode>>,
    /// The conditions of convergence checks, by their index in `conditions`.
    readers: RefCell<BTreeMap<usize, Reader>>,
}

fn push_node(stack: Stack, number: InstanceNumber, state: Option<&[u8]>) {
    stack.new_table(0, 3);
    let node = stack.top();
    stack.push_int(number.into());
    stack.set_field(node, c"position");
    stack.push_bool(state.is_some());
    stack.set_field(node, c"exposes");
    if state.is_some_and(|bytes| !bytes.is_empty() && benc::decode(stack, bytes).is_ok()) {
        stack.set_field(node, c"state");
    }
    stack.set_top(node);
}

struct DecodedNode {
    number: InstanceNumber,
    state: ExposedState,
    table: Slot,
    /// Shows whether a condition has changed the table.
    contents: Contents,
}

impl DecodedNode {
    /// Decodes a node, and keeps it in the table at `anchors`.
    fn new(stack: Stack, anchors: i32, number: InstanceNumber, state: &ExposedState) -> DecodedNode {
        push_node(stack, number, state.as_deref());
        let table = stack.slot(-1).expect("it is on top");
        stack.raw_set_index(anchors, number as i32);
        // SAFETY: the table is anchored, and decoded data have no cycle.
        DecodedNode { number, state: state.clone(), table, contents: unsafe { Contents::of(table) } }
    }

    fn shows(&self, state: &ExposedState) -> bool {
        let address = |state: &ExposedState| state.as_ref().map(|bytes| bytes.as_ptr());
        // SAFETY: the table is anchored.
        address(&self.state) == address(state) && unsafe { self.contents.are_in(self.table) }
    }
}

impl GlobalChecks {
    /// Pushes a new array of nodes. Only those that have changed are decoded.
    fn push_nodes(&self, stack: Stack, states: &[(InstanceNumber, ExposedState)]) {
        stack.new_table(states.len() as i32, 0);
        stack.stored(self.anchors.get());
        let (anchors, mut decoded) = (stack.top(), self.decoded.take());
        for (index, (number, state)) in states.iter().enumerate() {
            let gone = decoded[index..].iter().take_while(|node| node.number < *number).count();
            if gone > 0 {
                for node in decoded.drain(index..index + gone) {
                    stack.push_nil();
                    stack.raw_set_index(anchors, node.number as i32);
                }
            }
            match decoded.get_mut(index).filter(|node| node.number == *number) {
                Some(node) if node.shows(state) => {}
                Some(node) => *node = DecodedNode::new(stack, anchors, *number, state),
                None => decoded.insert(index, DecodedNode::new(stack, anchors, *number, state)),
            }
            // SAFETY: the registry keeps the conditions and the decoded states.
            unsafe { stack.push_slot(decoded[index].table) };
            stack.raw_set_index(anchors - 1, index as i32 + 1);
        }
        stack.pop(1);
        self.decoded.replace(decoded);
    }
}

impl Instance {
    /// Number of its calls of `check.global`.
    pub(crate) fn global_conditions(&self) -> usize {
        self.context()
            .existing_extension::<GlobalChecks>()
            .map_or(0, |checks| checks.conditions.borrow().len())
    }

    fn global_condition(&self, index: usize) -> (Rc<str>, Slot) {
        self.context().extension::<GlobalChecks>().conditions.borrow()[index].clone()
    }

    pub(crate) fn name_of_condition(&self, index: usize) -> Rc<str> {
        self.global_condition(index).0
    }

    pub(crate) fn fingerprint_of_condition(&self, index: usize) -> Fingerprint {
        let (name, function) = self.global_condition(index);
        let _running = self.context().enter();
        // SAFETY: the registry keeps the function.
        unsafe { fingerprint(self.context(), &name, function) }
    }

    /// Evaluates a condition, with the simulation's true clock. `may_fail`: an error that it raises is no violation.
    pub(crate) fn evaluate_condition(
        &self,
        index: usize,
        states: &[(InstanceNumber, ExposedState)],
        changes: &Changes,
        may_fail: bool,
    ) {
        let (cx, (name, function)) = (self.context(), self.global_condition(index));
        let (_running, checks) = (cx.enter(), cx.extension::<GlobalChecks>());
        let totals = &cx.totals.checks;
        let is_pending =
            totals.convergences.borrow().get(&*name).is_some_and(|timer| timer.due > cx.driver().now());
        let updates = totals.updates.borrow().get(&*name).map_or(0, Vec::len);
        if let Some(reader) = checks.readers.borrow_mut().get_mut(&index)
            && !is_pending
            && reader.still_holds(states, changes, updates)
        {
            return reader.note_holding(changes, updates);
        }
        let push = |stack: Stack| {
            stack.reserve(16);
            stack.push_str(&name);
            // SAFETY: the registry keeps the conditions and the decoded states.
            unsafe { stack.push_slot(function) };
            // Decoding can run a finalizer, which may declare another condition.
            let mut readers = checks.readers.take();
            match readers.get_mut(&index) {
                Some(reader) if is_pending => {
                    stack.new_table(0, 0);
                    let mut count = 0;
                    reader.show_news(states, changes, |number, state| {
                        push_node(stack, number, Some(state));
                        count += 1;
                        stack.raw_set_index(-2, count);
                    });
                }
                _ => checks.push_nodes(stack, states),
            }
            checks.readers.replace(readers);
            stack.push_bool(may_fail);
            4
        };
        totals.is_judging.set(true);
        let holds = call_installed(cx, checks.judge.get(), push, |stack| stack.truth(-1)) == Some(true);
        totals.is_judging.set(false);
        // A replica that is still recovering can violate the check by merely taking too long.
        let is_recovering = |(number, state): &(InstanceNumber, ExposedState)| {
            state.is_none() && totals.replicas.borrow().get(number).is_some_and(Option::is_some)
        };
        if let Some(reader) = checks.readers.borrow_mut().get_mut(&index)
            && holds
            && !states.iter().any(is_recovering)
        {
            reader.note_holding(changes, updates);
        }
    }
}

native! {
    /// `code_of(function) -> text`, which is equal for the closures of one piece of code.
    pub(super) fn code_of(_cx, stack) {
        let function = stack.slot(1).filter(|slot| slot.function().is_some()).ok_or("function expected")?;
        // SAFETY: the function is on the stack.
        stack.push_str(&format!("{:016x}", unsafe { hash_of_code(function) }));
        Ok(Return::Values(1))
    }

    /// `look(judge, name, condition, comparison, field)`: adds a condition over the states of all instances. Without a
    /// [`Comparison`], it sees all of them after every change.
    pub(super) fn look(cx, stack) {
        let checks = cx.extension::<GlobalChecks>();
        stack.check_function(3)?;
        let comparison = match stack.text(4).as_deref() {
            None => None,
            Some("goal") => Some(Comparison::Goal),
            Some("agreement") => Some(Comparison::Agreement),
            Some("updates") => Some(Comparison::Updates),
            Some(other) => return Err(format!("unknown comparison `{other}`").into()),
        };
        if let Some(comparison) = comparison {
            let reader = Reader::new(comparison, stack.text(5));
            checks.readers.borrow_mut().insert(checks.conditions.borrow().len(), reader);
        }
        match comparison {
            None => cx.totals.checks.needs_every_state.set(true),
            Some(Comparison::Updates) => cx.totals.checks.watches_updates.set(true),
            Some(Comparison::Goal | Comparison::Agreement) => {}
        }
        stack.set_top(3);
        let condition = (text(stack, 2)?.into(), stack.slot(3).expect("it is a function"));
        stack.store();
        if checks.judge.get() == 0 {
            stack.new_table(0, 0);
            checks.anchors.set(stack.store());
            stack.push_value(1);
            checks.judge.set(stack.store());
        }
        checks.conditions.borrow_mut().push(condition);
        cx.totals.collects_states.set(true);
        Ok(Return::Values(0))
    }
}
