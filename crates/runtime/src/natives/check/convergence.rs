//! The deadlines of convergence checks, and the updates of `check.set` and `check.counter`. The worker keeps both, so every
//! instance sees the same ones. Only simulations call these functions.

use super::{deadline, must_progress, seconds, text};
use crate::codec::benc;
use crate::host::{CheckKind, CheckStage};
use crate::native;
use crate::vm::Return;
use crate::vm::inspection::data_flow::EffectKind;

native! {
    /// `converge_within(name, seconds)`: the nodes have at least this time, from now on.
    pub(super) fn converge_within(cx, stack) {
        let (name, within) = (text(stack, 1)?, seconds(stack, 2)?);
        let time = deadline(cx, within);
        let mut all = cx.totals.checks.convergences.borrow_mut();
        let convergence = all.entry(name.clone()).or_default();
        convergence.due = convergence.due.max(time);
        convergence.within = convergence.within.max(within);
        convergence.has_come = false;
        cx.report_stage(name, CheckKind::Converges, CheckStage::Pending);
        Ok(Return::Values(0))
    }

    /// `allowed_time(name) -> seconds`: the time that the nodes had, once it is over. Until then it returns nothing.
    pub(super) fn allowed_time(cx, stack) {
        let convergence = cx.totals.checks.convergences.borrow().get(&text(stack, 1)?).copied();
        let now = cx.driver().now();
        let Some(over) = convergence.filter(|convergence| convergence.due <= now) else {
            return Ok(Return::Values(0));
        };
        stack.push_number(over.within.as_secs_f64());
        Ok(Return::Values(1))
    }

    /// `is_vacuous(name, has_nodes)`: the check is due and holds, but only because it has too few nodes to compare, or else
    /// because no update was acknowledged.
    pub(super) fn is_vacuous(cx, stack) {
        let stage = if stack.truth(2) { CheckStage::WithoutSuccess } else { CheckStage::Stateless };
        cx.report_stage(text(stack, 1)?, CheckKind::Converges, stage);
        Ok(Return::Values(0))
    }

    /// `is_in_core(position) -> boolean`: true for all nodes, unless the run has permanent faults. The default is this node.
    pub(super) fn is_in_core(cx, stack) {
        stack.push_bool(must_progress(cx, stack.number(1).map_or(cx.number(), |node| node as u32)));
        Ok(Return::Values(1))
    }

    /// `add_update(name, step) -> index`: appends a value to the list of a check.
    pub(super) fn add_update(cx, stack) {
        if cx.is_muted() {
            return Ok(Return::Values(0));
        }
        let (name, mut step) = (text(stack, 1)?, Vec::new());
        benc::encode(stack, 2, &mut step).map_err(|error| error.to_string())?;
        cx.totals.checks.clients.borrow_mut().insert(cx.number());
        let mut updates = cx.totals.checks.updates.borrow_mut();
        let steps = updates.entry(name.clone()).or_default();
        cx.trace_effect(|| EffectKind::Update { check: name, number: steps.len() + 1, step: step.clone() });
        steps.push(step);
        stack.push_number(steps.len() as f64);
        Ok(Return::Values(1))
    }

    /// `update(name, index) -> step`: a value of that list. Beyond its end it returns nothing.
    pub(super) fn update(cx, stack) {
        let (name, index) = (text(stack, 1)?, stack.check_number(2)? as usize);
        let step = cx.totals.checks.updates.borrow().get(&name).and_then(|steps| steps.get(index.wrapping_sub(1)).cloned());
        let Some(step) = step else { return Ok(Return::Values(0)) };
        benc::decode(stack, &step).map_err(|error| error.to_string())?;
        Ok(Return::Values(1))
    }
}
