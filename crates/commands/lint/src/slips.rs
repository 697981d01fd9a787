//! Finds slips that leave a program running with a wrong result: a field or string that is misspelt in one place, a missing key
//! that is compared with `false`, missing parentheses, an unrounded majority, and swapped arguments.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use splay_model::similarity::most_similar;

use crate::calls::{remote_function, remote_name};
use crate::tree::{Call, Expr, ExprKind, Item, Op, StatKind, each_expr, each_index, each_stat};
use crate::types::FUNCTION;
use crate::{Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    if !view.is_whole_program() {
        return;
    }
    misspelt_assignments(view, findings);
    unrounded_majorities(view, findings);
    let mut strings: BTreeMap<String, usize> = BTreeMap::new();
    each_expr(&view.chunk.body, |expr| {
        if let ExprKind::Text(text) = &expr.kind {
            *strings.entry(text.clone()).or_default() += 1;
        }
    });
    each_expr(&view.chunk.body, |expr| match &expr.kind {
        ExprKind::Binary(Op::Equality, left, right) => {
            findings.extend(capitalized(&strings, right).or_else(|| false_for_missing(view, left, right)));
            findings.extend(unconverted_argument(view, left).or_else(|| unconverted_argument(view, right)));
        }
        ExprKind::Binary(Op::Or, _, default) => findings.extend(missing_parentheses(default)),
        ExprKind::Call(call) => findings.extend(swapped_arguments(view, call)),
        _ => {}
    });
}

/// Finds `t.cuont = ...` in a program that reads `t.count`, but never a field called `cuont`.
fn misspelt_assignments(view: &View<'_>, findings: &mut Vec<Finding>) {
    let mut reads = BTreeSet::new();
    each_index(&view.chunk.body, |table, key, is_target| {
        reads.extend(key.text().filter(|_| !is_target).map(|name| (view.text_of(table), name.to_owned())));
    });
    each_index(&view.chunk.body, |table, key, is_target| {
        let Some(name) = key.text().filter(|name| is_target && reads.iter().all(|(_, read)| read != name))
        else {
            return;
        };
        // A class may define methods that this program has no use for.
        let mut stored = view.types.tables(view.types.of(table)).filter_map(|table| table.fields.get(name));
        if stored.any(|value| value.is(FUNCTION)) {
            return;
        }
        let table = view.text_of(table);
        let fields = reads.iter().filter(|(other, _)| table.is_some() && *other == table);
        if let Some(meant) = most_similar(name, fields.map(|(_, field)| field.as_str())) {
            let message = format!("this creates a field `{name}`, which is never read");
            let hint = format!("did you mean `{meant}`?");
            findings.push(Finding::new(key.at, FindingKind::UnknownField, message, hint).suspicious());
        }
    });
}

/// Finds `n / 2 + 1`, unless it's passed to a function such as `math.floor`.
fn unrounded_majorities(view: &View<'_>, findings: &mut Vec<Finding>) {
    let mut arguments: HashSet<*const Expr> = HashSet::new();
    each_expr(&view.chunk.body, |expr| match &expr.kind {
        ExprKind::Call(call) => arguments.extend(call.arguments.iter().map(std::ptr::from_ref)),
        ExprKind::Binary(Op::Add, half, one) if !arguments.contains(&std::ptr::from_ref(expr)) => {
            let is_half = matches!(&half.bare().kind, ExprKind::Binary(Op::Divide, _, two) if two.number() == Some(2.0));
            if is_half && one.number() == Some(1.0) {
                let message = "`/` doesn't round, so for 5 nodes this is 3.5 rather than 3";
                let hint = "write `math.floor(n / 2) + 1`";
                findings.push(Finding::new(expr.at, FindingKind::Fraction, message, hint));
            }
        }
        _ => {}
    });
}

/// Finds an operand of `==` that was set to `arg[1] or 3`, and so is only a number if the argument is left out.
fn unconverted_argument(view: &View<'_>, operand: &Expr) -> Option<Finding> {
    let ExprKind::Binary(Op::Or, argument, default) = &view.names.value(operand).kind else { return None };
    let ExprKind::Index(list, _) = &argument.kind else { return None };
    let message = "a command-line argument is a string, which never equals a number";
    (list.global() == Some("arg") && default.number().is_some()).then(|| {
        Finding::new(argument.at, FindingKind::NeverEqual, message, "convert it with `tonumber`").suspicious()
    })
}

/// Finds `count or 0 + 1`.
fn missing_parentheses(default: &Expr) -> Option<Finding> {
    let ExprKind::Binary(Op::Add | Op::Concat, left, _) = &default.kind else { return None };
    let message = "`or` binds less tightly than `+` and `..`, so this only changes the default";
    (left.number() == Some(0.0) || left.text() == Some("")).then(|| {
        Finding::new(left.at, FindingKind::Precedence, message, "add parentheses: `(count or 0) + 1`")
            .certain_if(left.number().is_some())
    })
}

/// Finds `role == "Leader"` in a program that writes "leader" everywhere else.
fn capitalized(strings: &BTreeMap<String, usize>, literal: &Expr) -> Option<Finding> {
    let text = literal.text().filter(|text| text.len() > 2 && strings.get(*text) == Some(&1))?;
    let other = strings.keys().find(|other| *other != text && other.eq_ignore_ascii_case(text))?;
    let message = format!("strings are case-sensitive, and \"{text}\" appears nowhere else");
    Some(
        Finding::new(literal.at, FindingKind::NeverEqual, message, format!("did you mean \"{other}\"?"))
            .suspicious(),
    )
}

/// Finds `seen[id] == false` for a set, which only holds `true`.
fn false_for_missing(view: &View<'_>, lookup: &Expr, literal: &Expr) -> Option<Finding> {
    let (ExprKind::Index(set, _), ExprKind::Bool(false)) = (&lookup.kind, &literal.kind) else { return None };
    let tables = view.types.of(set);
    let mut is_set = matches!(&view.names.value(set).kind, ExprKind::Table(items) if items.is_empty())
        && view.types.is_table(tables, |table| !table.is_open && !table.is_list());
    each_stat(&view.chunk.body, |stat| {
        let StatKind::Assign(targets, values) = &stat.kind else { return };
        for (index, target) in targets.iter().enumerate() {
            if matches!(&target.kind, ExprKind::Index(table, _) if view.types.of(table).shares_table_with(tables))
            {
                is_set &= values
                    .get(index)
                    .is_some_and(|value| matches!(value.kind, ExprKind::Bool(true) | ExprKind::Nil));
            }
        }
    });
    let message = format!("{} never holds `false`; a missing key gives nil", view.subject(set));
    is_set.then(|| Finding::new(literal.at, FindingKind::NeverEqual, message, "write `not set[key]`"))
}

/// Finds `{ "put", value, key }` for a remote `put(key, value)`. Short names, as in `gcd(b, a)`, are often swapped on purpose.
fn swapped_arguments(view: &View<'_>, call: &Call) -> Option<Finding> {
    let name = remote_name(view, call)?;
    let ExprKind::Table(items) = &call.arguments.get(1)?.kind else { return None };
    let function = remote_function(view, call)?;
    let given = items
        .iter()
        .skip(1)
        .filter_map(Item::positional)
        .map(|value| view.text_of(value).unwrap_or_default());
    let pairs: Vec<(String, String)> =
        function.parameters.iter().map(|one| view.chunk.locals[*one].name.clone()).zip(given).collect();
    let (first, second) = pairs.iter().find(|(one, other)| {
        one != other && one.len() > 1 && pairs.contains(&(other.clone(), one.clone()))
    })?;
    let message = format!("`{}` expects `{first}` and `{second}` in the opposite order", name.text()?);
    Some(
        Finding::new(
            name.at,
            FindingKind::Arguments,
            message,
            "arguments are matched by position, not by name",
        )
        .suspicious(),
    )
}
