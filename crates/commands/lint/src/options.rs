//! Finds places where a program is at odds with its command line: a delay that seems to be in milliseconds, and an argument that
//! is read as a number but isn't one.

use crate::names::Names;
use crate::tree::{Chunk, Expr, ExprKind, Op, Position, each_expr};

/// Nobody means a smaller number as milliseconds, and a larger one stands for "forever".
const LIKELY_MILLISECONDS: std::ops::RangeInclusive<f64> = 100.0..=60_000.0;

/// The functions whose first argument is a delay.
const TIMERS: [&str; 3] = ["splay.events.sleep", "splay.events.periodic", "splay.messages.every"];

/// Without a time limit, only a period or a timeout is suspect, and only if it's a round number of milliseconds but not of minutes.
fn is_too_long(timer: &str, seconds: f64, limit_seconds: Option<f64>) -> bool {
    let is_odd_period = timer != "splay.events.sleep" && seconds % 500.0 == 0.0 && seconds % 60.0 != 0.0;
    LIKELY_MILLISECONDS.contains(&seconds) && limit_seconds.map_or(is_odd_period, |limit| seconds > limit)
}

/// The delay in a call to a timer or in `misc.time() - start > delay`, and the name of that library function.
fn delay_of<'a>(names: &Names, expr: &'a Expr) -> Option<(String, &'a Expr)> {
    if let ExprKind::Binary(Op::Order, elapsed, delay) = &expr.kind
        && let ExprKind::Binary(Op::Arithmetic, now, start) = &elapsed.bare().kind
    {
        let clock = names.called_library_name(names.value(now).call()?)?;
        return (clock == "splay.misc.time" && start.number().is_none()).then_some((clock, delay));
    }
    let call = expr.call()?;
    let timer = names.called_library_name(call).filter(|name| TIMERS.contains(&name.as_str()))?;
    Some((timer, call.arguments.first()?))
}

fn why_not_a_number(index: usize, arguments: &[String]) -> Option<String> {
    let Some(offset) = index.checked_sub(1) else {
        return Some(
            "`arg[0]` is the program's name, not a number; the first argument is `arg[1]`".to_owned(),
        );
    };
    let word = arguments.get(offset).filter(|word| word.contains('='))?;
    Some(format!("`arg[{index}]` is \"{word}\", not a number; `cli.parameters` reads NAME=VALUE"))
}

pub fn first_conflict(
    chunk: &Chunk,
    names: &Names,
    limit_seconds: Option<f64>,
    arguments: &[String],
) -> Option<(Position, String)> {
    let mut first = None;
    each_expr(&chunk.body, |expr| {
        if let Some((timer, delay)) = delay_of(names, expr)
            && let Some(seconds) = names.value(delay).number()
            && is_too_long(&timer, seconds, limit_seconds)
        {
            let text =
                format!("a delay of {seconds} seconds may outlast the run; delays aren't in milliseconds");
            first.get_or_insert((expr.at, text));
        }
    });
    each_expr(&chunk.body, |expr| {
        let Some(call) = expr.call() else { return };
        let (Some(name), Some(operand)) = (names.called_library_name(call), call.arguments.first()) else {
            return;
        };
        // As in `arg and arg[1]`, or `arg[1] or 3`.
        let operand = match &operand.kind {
            ExprKind::Binary(Op::And, _, inner) | ExprKind::Binary(Op::Or, inner, _) => inner,
            _ => operand,
        };
        if name == "tonumber"
            && let ExprKind::Index(list, index) = &operand.kind
            && list.global() == Some("arg")
            && let Some(text) = index.number().and_then(|index| why_not_a_number(index as usize, arguments))
        {
            first.get_or_insert((expr.at, text));
        }
    });
    first
}
