//! Finds loops that don't visit what their author expects.

use crate::conditions::is_used_as_data;
use crate::keys::literal_key;
use crate::names::path;
use crate::tree::{Expr, ExprKind, Local, Op, Stat, StatKind, each_expr, each_index, each_stat};
use crate::types::{ANY_NUMBER, BOOLEAN, TEXT, Table};
use crate::{Finding, FindingKind, View};

/// Names which show that the author expects an index.
const INDEX_NAMES: [&str; 9] = ["i", "j", "k", "id", "idx", "index", "key", "pos", "position"];

const STARTS_AT_ZERO: &str = "this index starts at 0, but lists start at 1";

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    let mut guesses = Vec::new();
    each_stat(&view.chunk.body, |stat| match &stat.kind {
        StatKind::For(counter, bounds, body) => {
            let [start, limit] = &bounds[..] else { return };
            findings.extend(missing_step(start, limit));
            guesses.extend(extra_round(start, limit, *counter, body));
            match &limit.kind {
                ExprKind::Length(list) => guesses.extend(removal(view, list, *counter, body)),
                _ => guesses.extend(bounds_of_range(start, limit, *counter, body)),
            }
        }
        StatKind::While(condition, body) => guesses.extend(counts_from_zero(view, condition, body)),
        StatKind::ForIn(variables, values, body) => match view.names.iteration(values) {
            Some((iterator, table)) => {
                let is_list =
                    iterator == "ipairs" || view.types.is_table(view.types.of(table), Table::is_list);
                if is_list {
                    guesses.extend(index_as_element(view, stat, table, variables, body));
                    guesses.extend(removal(view, table, variables[0], body));
                } else {
                    guesses.extend(sum_of_keys(view, stat, table, variables, body));
                }
                if iterator == "pairs" {
                    guesses.extend(flag_as_member(view, stat, table, variables, body));
                }
                key_as_field(view, table, variables[0], body, findings);
            }
            None => findings.extend(missing_iterator(view, &values[0])),
        },
        _ => {}
    });
    findings.extend(guesses.into_iter().map(Finding::suspicious));
}

fn missing_step(start: &Expr, limit: &Expr) -> Option<Finding> {
    let limit_number = limit.number()?;
    let counts_down =
        start.number().map_or(limit_number <= 1.0 && !matches!(start.kind, ExprKind::Unary(_)), |start| {
            start > limit_number
        });
    let message = "this loop counts up, even though it starts above its limit, so it doesn't run";
    counts_down.then(|| {
        Finding::new(
            limit.at,
            FindingKind::ForLoop,
            message,
            "to count down, add a step: `for i = n, 1, -1 do`",
        )
        .certain_if(matches!(start.kind, ExprKind::Number(_) | ExprKind::Length(_)))
    })
}

/// Finds `for _ = 0, n` as a way to repeat something. A limit such as `n - 1` or 99 shows that the author has counted.
fn extra_round(start: &Expr, limit: &Expr, counter: Local, body: &[Stat]) -> Option<Finding> {
    let mut is_deliberate = matches!(limit.bare().kind, ExprKind::Binary(..))
        || limit.number().is_some_and(|limit| limit % 10.0 == 9.0);
    each_expr(body, |expr| is_deliberate |= expr.is_local(counter));
    let message = "a `for` loop includes both of its bounds, so a loop from 0 to n runs n + 1 times";
    (start.number() == Some(0.0) && !is_deliberate).then(|| {
        Finding::new(start.at, FindingKind::ForLoop, message, "to repeat something n times, start at 1")
    })
}

/// Finds `for i = 0, #list - 1` and `for i = 1, #list + 1`, the two ways to carry over the bounds of Python's `range`.
fn bounds_of_range(start: &Expr, limit: &Expr, counter: Local, body: &[Stat]) -> Option<Finding> {
    let ExprKind::Binary(op, left, right) = &limit.kind else { return None };
    let ExprKind::Length(list) = &left.kind else { return None };
    let (list, mut read_at, mut is_guarded) = (path(list)?, None, false);
    each_expr(body, |expr| match &expr.kind {
        ExprKind::Index(object, key) if key.is_local(counter) && path(object).as_ref() == Some(&list) => {
            read_at.get_or_insert(key.at);
        }
        ExprKind::Binary(Op::Equality | Op::Order, left, right) => {
            is_guarded |= left.is_local(counter) || matches!(right.kind, ExprKind::Nil);
        }
        _ => {}
    });
    let read_at = read_at.filter(|_| !is_guarded && right.number() == Some(1.0))?;
    match op {
        Op::Add => {
            let message = "a `for` loop includes its limit, so this one runs past the end of the list";
            Some(Finding::new(limit.at, FindingKind::ForLoop, message, "leave out the `+ 1`"))
        }
        Op::Arithmetic if start.number() == Some(0.0) => {
            Some(Finding::new(read_at, FindingKind::ListIndex, STARTS_AT_ZERO, "write `for i = 1, #list do`"))
        }
        _ => None,
    }
}

/// Finds `while i < #list do`, where `i` starts at 0 and is used as an index before it's incremented.
fn counts_from_zero(view: &View<'_>, condition: &Expr, body: &[Stat]) -> Option<Finding> {
    let ExprKind::Binary(Op::Order, counter, limit) = &condition.kind else { return None };
    let (ExprKind::Local(counter), ExprKind::Length(list)) = (&counter.kind, &limit.kind) else {
        return None;
    };
    let (list, mut read_at) = (path(list)?, None);
    let is_increment =
        |stat: &Stat| matches!(&stat.kind, StatKind::Assign(targets, _) if targets[0].is_local(*counter));
    each_index(&body[..body.iter().position(is_increment)?], |object, key, _| {
        if key.is_local(*counter) && path(object).as_ref() == Some(&list) {
            read_at.get_or_insert(key.at);
        }
    });
    let at = read_at.filter(|_| view.names.first_value(*counter).and_then(Expr::number) == Some(0.0))?;
    Some(Finding::new(at, FindingKind::ListIndex, STARTS_AT_ZERO, "start at 1, and loop `while i <= #list`"))
}

fn missing_iterator(view: &View<'_>, iterator: &Expr) -> Option<Finding> {
    let value = view.types.of(iterator);
    let hint = if view.types.is_table(value, |table| !table.is_open) {
        "loop over a list with `for _, x in ipairs(list) do`, or over a dict with `for key, value in pairs(t) do`"
    } else if value.is(ANY_NUMBER) {
        "to count from 1 to n, write `for i = 1, n do`"
    } else if value.is(TEXT) {
        "loop over a string's characters with `for c in text:gmatch(\".\") do`"
    } else {
        return None;
    };
    let message = format!("`for ... in` needs an iterator, and {} isn't one", view.subject(iterator));
    Some(Finding::new(iterator.at, FindingKind::ForLoop, message, hint))
}

/// Finds `for x in ipairs(list)` and `for a, b in ipairs(pairs)`, where the first variable is used as if it were data.
fn index_as_element(
    view: &View<'_>,
    stat: &Stat,
    list: &Expr,
    variables: &[Local],
    body: &[Stat],
) -> Option<Finding> {
    let name = &view.chunk.locals[variables[0]].name;
    let (mut is_used, mut is_index) =
        (false, name.to_lowercase().split('_').any(|part| INDEX_NAMES.contains(&part)));
    each_expr(body, |expr| is_used |= expr.is_local(variables[0]));
    each_index(body, |_, key, _| is_index |= key.is_local(variables[0]) && list.call().is_none());
    let hint = match *variables {
        [_] => format!("the element comes second: `for _, {name} in ipairs(list) do`"),
        [_, element]
            if view
                .types
                .is_table(view.types.of(list), |list| view.types.is_table(list.entries, Table::is_list)) =>
        {
            // The element is either used as a list, or it only gets passed on.
            each_index(body, |object, _, _| is_index |= object.is_local(element));
            each_expr(body, |expr| {
                is_index |= match &expr.kind {
                    ExprKind::Length(inner) => inner.is_local(element),
                    ExprKind::Call(call) => {
                        let is_output =
                            matches!(view.names.builtin(&call.callee).as_deref(), Some("print" | "tostring"));
                        !is_output && call.arguments.iter().any(|argument| argument.is_local(element))
                    }
                    _ => false,
                };
            });
            "a loop doesn't unpack its elements; write `for _, pair in ipairs(list) do local a, b = unpack(pair)`".to_owned()
        }
        _ => return None,
    };
    let message = format!("`{name}` gets the indices 1, 2, 3 and so on, not the list's elements");
    (is_used && !is_index).then(|| Finding::new(stat.at, FindingKind::ForLoop, message, hint))
}

/// Finds `for count in pairs(counts) do total = total + count end`.
fn sum_of_keys(
    view: &View<'_>,
    stat: &Stat,
    table: &Expr,
    variables: &[Local],
    body: &[Stat],
) -> Option<Finding> {
    let ([key], [Stat { kind: StatKind::Assign(_, values), .. }]) = (variables, body) else { return None };
    let is_sum = matches!(&values[0].kind, ExprKind::Binary(Op::Add, _, term) if term.is_local(*key));
    let name = &view.chunk.locals[*key].name;
    let holds_numbers = view.types.is_table(view.types.of(table), |table| table.values().may_be(ANY_NUMBER));
    let hint = format!("the value comes second: `for _, {name} in pairs(t) do`");
    (is_sum && holds_numbers && !INDEX_NAMES.contains(&name.as_str())).then(|| {
        Finding::new(stat.at, FindingKind::ForLoop, "this adds up the table's keys, not its values", hint)
    })
}

/// Finds `for _, member in pairs(set)`.
fn flag_as_member(
    view: &View<'_>,
    stat: &Stat,
    set: &Expr,
    variables: &[Local],
    body: &[Stat],
) -> Option<Finding> {
    let [key, value] = *variables else { return None };
    let is_set =
        view.types.is_table(view.types.of(set), |table| !table.is_open && table.values().is(BOOLEAN));
    if view.chunk.locals[key].name != "_" || !is_set || !is_used_as_data(view, body, value) {
        return None;
    }
    let name = &view.chunk.locals[value].name;
    let message = format!("`{name}` only gets booleans, because a set's members are its keys");
    Some(Finding::new(stat.at, FindingKind::ForLoop, message, format!("write `for {name} in pairs(set) do`")))
}

/// Finds `table.remove(list, i)` in a loop that then moves on to the next index.
fn removal(view: &View<'_>, list: &Expr, index: Local, body: &[Stat]) -> Option<Finding> {
    let (list, mut removed_at, mut can_leave) = (path(list)?, None, false);
    each_stat(body, |stat| {
        can_leave |= matches!(stat.kind, StatKind::Break | StatKind::Return(_) | StatKind::Goto)
    });
    each_expr(body, |expr| {
        if let ExprKind::Call(call) = &expr.kind
            && let [table, key] = &call.arguments[..]
            && key.is_local(index)
            && path(table).as_ref() == Some(&list)
            && view.names.called_library_name(call).as_deref() == Some("table.remove")
        {
            removed_at = Some(expr.at);
        }
    });
    let message = "`table.remove` shifts the remaining elements down, so the loop skips the next one";
    let hint = "loop backwards with `for i = #list, 1, -1 do`, or `break` after removing";
    removed_at.filter(|_| !can_leave).map(|at| Finding::new(at, FindingKind::ForLoop, message, hint))
}

/// Finds `t.key` inside `for key in pairs(t)`.
fn key_as_field(view: &View<'_>, table: &Expr, variable: Local, body: &[Stat], findings: &mut Vec<Finding>) {
    let (name, table) = (&view.chunk.locals[variable].name, path(table));
    each_index(body, |object, key, _| {
        if key.text() == Some(name) && table.is_some() && path(object) == table {
            findings.push(literal_key(view, object, key, name));
        }
    });
}
