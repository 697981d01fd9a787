//! `splay.groups_core`: the members of groups, by the rule that the engines apply. A program can have a `job` of its own, so
//! the functions get the text of `SPLAY_GROUPS` and the number of nodes.

use splay_model::groups::Groups;

use super::function_table;
use super::job::position_of;
use crate::native;
use crate::vm::{NativeModule, Return, Stack};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.groups_core",
    open: |_, stack| {
        function_table(
            stack,
            &[(c"of", of), (c"size", size), (c"positions", positions), (c"position", position)],
        )
    },
};

fn text(stack: Stack, index: i32) -> String {
    String::from_utf8_lossy(&stack.bytes(index).unwrap_or_default()).into_owned()
}

fn groups(stack: Stack) -> Groups {
    Groups::of_variable(&text(stack, 1), stack.number(2).unwrap_or_default() as u32)
}

native! {
    /// `of(text, nodes, position) -> name, index`, or nil
    fn of(_cx, stack) {
        let groups = groups(stack);
        let Some((name, index)) = groups.member((stack.check_number(3)? as u32).max(1)) else {
            stack.push_nil();
            return Ok(Return::Values(1));
        };
        stack.push_str(name);
        stack.push_int((index + 1).into());
        Ok(Return::Values(2))
    }

    /// `size(text, nodes, name) -> integer`
    fn size(_cx, stack) {
        let (groups, name) = (groups(stack), text(stack, 3));
        stack.push_int(groups.sizes().find(|(group, _)| group.name() == name).map_or(0, |(_, size)| size.into()));
        Ok(Return::Values(1))
    }

    /// `positions(text, nodes, name) -> array`
    fn positions(_cx, stack) {
        let (groups, name) = (groups(stack), text(stack, 3));
        stack.new_table(0, 0);
        for (index, position) in (1..).zip(groups.positions(&name).into_iter().flatten()) {
            stack.push_int(position.into());
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    /// `position(node) -> integer`; nothing if the job has no such node, or is one of the program's own
    fn position(cx, stack) {
        let Some(position) = position_of(cx, stack) else { return Ok(Return::Values(0)) };
        stack.push_int(position.into());
        Ok(Return::Values(1))
    }
}
