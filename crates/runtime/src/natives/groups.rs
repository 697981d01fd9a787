//! `splay.groups_core`: the members of groups, by the rule that the engines apply. A program can have a `job` of its own, so
//! the functions get the text of `SPLAY_GROUPS` and the number of nodes. Sites only come from the engine.

use splay_model::groups::Groups;
use splay_model::topology::Sites;

use super::function_table;
use super::job::{live_lists, position_of};
use crate::native;
use crate::vm::{Ctx, NativeModule, Return, Stack};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.groups_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"of", of),
                (c"size", size),
                (c"positions", positions),
                (c"position", position),
                (c"member", member),
                (c"site", site),
                (c"is_site", is_site),
                (c"includes", includes),
                (c"is_live", is_live),
                (c"returns", returns),
                (c"check_has_own_node", check_has_own_node),
            ],
        )
    },
};

fn text(stack: Stack, index: i32) -> String {
    String::from_utf8_lossy(&stack.bytes(index).unwrap_or_default()).into_owned()
}

fn groups(stack: Stack) -> Groups {
    Groups::of_variable(&text(stack, 1), stack.number(2).unwrap_or_default() as u32)
}

fn sites(cx: &Ctx) -> Option<&Sites> {
    cx.job.as_ref().map(|job| job.lists.sites())
}

fn groups_with_sites(cx: &Ctx, stack: Stack) -> Groups {
    groups(stack).with_sites(sites(cx).cloned().unwrap_or_default())
}

native! {
    /// `check_has_own_node()` raises an error inside a set-up function.
    fn check_has_own_node(cx, _stack) {
        super::setup::check_has_own_node(cx)?;
        Ok(Return::Values(0))
    }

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
    fn positions(cx, stack) {
        let (groups, name) = (groups_with_sites(cx, stack), text(stack, 3));
        let is_known = groups.has(&name) || name.contains('@') || groups.sites().members(&name).is_some();
        stack.new_table(0, 0);
        for (index, position) in (1..).zip(is_known.then(|| groups.members(&name)).into_iter().flatten().flatten()) {
            stack.push_int(position.into());
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    /// `member(text, nodes, name, index) -> position`; nothing if the group has no such member
    fn member(_cx, stack) {
        let index = stack.check_number(4)? as u32;
        let Some(position) = groups(stack).position(&text(stack, 3), index) else { return Ok(Return::Values(0)) };
        stack.push_int(position.into());
        Ok(Return::Values(1))
    }

    /// `includes(text, nodes, name, position) -> boolean`, or nil and why the name selects nothing
    fn includes(cx, stack) {
        let position = (stack.check_number(4)? as u32).max(1);
        match groups_with_sites(cx, stack).includes(&text(stack, 3), position) {
            Ok(is_included) => {
                stack.push_bool(is_included);
                Ok(Return::Values(1))
            }
            Err(problem) => {
                stack.push_nil();
                stack.push_str(&problem);
                Ok(Return::Values(2))
            }
        }
    }

    /// `is_live(position) -> boolean`, by the churn schedule. A program that makes its own job has no churn.
    fn is_live(cx, stack) {
        let position = stack.check_number(1)? as u32;
        stack.push_bool(live_lists(cx).is_none_or(|lists| lists.is_live(position)));
        Ok(Return::Values(1))
    }

    /// `returns() -> number`: how often this node has come back after being offline.
    fn returns(cx, stack) {
        let count = cx.job.as_ref().and_then(|job| cx.totals.returns.borrow().get(&job.position).copied());
        stack.push_int(count.unwrap_or(0).into());
        Ok(Return::Values(1))
    }

    /// `site(position) -> name`, or nil
    fn site(cx, stack) {
        let position = stack.check_number(1)? as u32;
        match sites(cx).and_then(|sites| sites.of(position)) {
            Some(name) => stack.push_str(name),
            None => stack.push_nil(),
        }
        Ok(Return::Values(1))
    }

    /// `is_site(name) -> boolean`, for a name that is no group
    fn is_site(cx, stack) {
        let name = text(stack, 1);
        let is_site = sites(cx).is_some_and(|sites| sites.members(&name).is_some());
        stack.push_bool(is_site);
        Ok(Return::Values(1))
    }

    /// `position(node) -> integer`; nothing if the job has no such node, or is one of the program's own
    fn position(cx, stack) {
        let Some(position) = position_of(cx, stack) else { return Ok(Return::Values(0)) };
        stack.push_int(position.into());
        Ok(Return::Values(1))
    }
}
