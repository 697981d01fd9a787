//! Reads nodes and links in every form that `view.links` can have. Pictures, the trace viewer and `splay.graph` share this
//! reader. It runs no Lua code.

use splay_model::view::{Link, Peer, RingId};

use crate::vm::raw::stack::{LuaType, Stack};

/// Longest label, in characters.
const MAX_LABEL_CHARS: usize = 120;

/// The meaning of a number in the place of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Numbers {
    Refused,
    Positions,
}

/// The links in a table.
#[derive(Debug, Default)]
pub(crate) struct Links {
    pub nodes: Vec<Link>,
    /// See [`Numbers::Positions`].
    pub positions: Vec<f64>,
    /// The reason why the first wrong entry is no link.
    pub error: Option<String>,
}

impl Links {
    /// Reads the table at an absolute index.
    pub(crate) fn read(stack: Stack, table: i32, numbers: Numbers) -> Links {
        Links::of_values(stack, table, &|index| Links::of_entry(stack, index, numbers))
    }

    /// Collects the links that `read` finds in the values of a table, in the order of its keys. Keys that are no
    /// numbers come last, in the order of the nodes' addresses, because their own order differs from run to run.
    fn of_values(stack: Stack, table: i32, read: &dyn Fn(i32) -> Links) -> Links {
        let (mut all, mut by_key) = (Links::default(), Vec::new());
        let key = stack.top() + 1;
        stack.push_nil();
        while stack.next(table) {
            let order = match stack.kind(key) {
                LuaType::Number => stack.number(key).unwrap_or(f64::INFINITY),
                _ => f64::INFINITY,
            };
            // `nil` and `false` stand for no link, as in `{ successor, predecessor or false }`.
            if stack.truth(key + 1) {
                let Links { nodes, positions, error } = read(key + 1);
                by_key.push((order, nodes));
                all.positions.extend(positions);
                all.error = all.error.or(error);
            }
            stack.pop(1);
        }
        let first = |links: &[Link]| links.first().map(|link| (link.to.ip.clone(), link.to.port));
        by_key.sort_by(|(a, one), (b, other)| a.total_cmp(b).then_with(|| first(one).cmp(&first(other))));
        all.nodes = by_key.into_iter().flat_map(|(_, links)| links).collect();
        all
    }

    /// An entry is a node, or a table with one node or an array of them in `to`. `{ to = nil, kind = "finger" }` has no link.
    fn of_entry(stack: Stack, index: i32, numbers: Numbers) -> Links {
        let one = |index, label: Option<String>, kind: Option<String>| {
            if numbers == Numbers::Positions && stack.kind(index) == LuaType::Number {
                return Links { positions: Vec::from_iter(stack.number(index)), ..Links::default() };
            }
            match peer(stack, index) {
                Ok(to) => Links { nodes: vec![Link { to, label, kind }], ..Links::default() },
                Err(message) => Links { error: Some(message), ..Links::default() },
            }
        };
        if stack.kind(index) != LuaType::Table || has_address(stack, index) {
            return one(index, None, None);
        }
        let top = stack.top();
        ["to", "label", "kind"].into_iter().for_each(|name| raw_field(stack, index, name));
        let (target, label, kind) = (top + 1, words(stack, top + 2), words(stack, top + 3));
        let found = if !stack.truth(target) {
            let is_unknown = label.is_none() && kind.is_none();
            let error = is_unknown.then(|| "a link is a node, or a table with nodes in `to`".to_owned());
            Links { error, ..Links::default() }
        } else if stack.kind(target) == LuaType::Table && !has_address(stack, target) {
            Links::of_values(stack, target, &|index| one(index, label.clone(), kind.clone()))
        } else {
            one(target, label, kind)
        };
        stack.set_top(top);
        found
    }
}

pub(in crate::vm) fn ring_id(stack: Stack, index: i32) -> Result<RingId, String> {
    match stack.kind(index) {
        LuaType::Number => match stack.number(index) {
            Some(id) if id.is_finite() && id >= 0.0 => Ok(RingId::Number(id)),
            id => Err(format!("{} is not a ring position", id.unwrap_or_default())),
        },
        LuaType::String => {
            let text = stack.text(index).unwrap_or_default();
            let digits = text.strip_prefix("0x").unwrap_or(&text);
            if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
                Ok(RingId::Digits(text))
            } else {
                Err(format!("{text:?} is neither a decimal nor a hexadecimal number"))
            }
        }
        _ => Err(format!("number or text of digits expected, got {}", stack.type_name(index))),
    }
}

/// A node: a node value, a table with `ip` and `port`, or the text `ip:port`.
pub(crate) fn peer(stack: Stack, index: i32) -> Result<Peer, String> {
    let (ip, port, id) = match stack.kind(index) {
        LuaType::String => {
            let text = stack.text(index).unwrap_or_default();
            let (ip, port) = text.rsplit_once(':').ok_or(format!("{text:?} is not `ip:port`"))?;
            (ip.to_owned(), port.parse().ok(), None)
        }
        _ if stack.has_node_fields(index) => {
            let top = stack.top();
            ["ip", "port", "id"].into_iter().for_each(|name| raw_field(stack, index, name));
            let ip = (stack.kind(top + 1) == LuaType::String).then(|| stack.text(top + 1)).flatten();
            let port = stack.number(top + 2);
            let id = ring_id(stack, top + 3).ok();
            stack.set_top(top);
            (ip.ok_or("a node needs an `ip`")?, port, id)
        }
        _ => return Err(format!("node expected, got {}", stack.type_name(index))),
    };
    match port {
        Some(port) if (1.0..=65535.0).contains(&port) => Ok(Peer { ip, port: port as u16, id }),
        _ => Err(format!("node {ip} needs a `port`")),
    }
}

/// Reads a string or number as text of limited length.
pub(in crate::vm) fn words(stack: Stack, index: i32) -> Option<String> {
    match stack.kind(index) {
        LuaType::Number => stack.number(index).map(|number| number.to_string()),
        LuaType::String => stack.text(index).map(|text| text.chars().take(MAX_LABEL_CHARS).collect()),
        _ => None,
    }
}

/// Pushes a field of a table without metamethods, or of a node value.
pub(in crate::vm) fn raw_field(stack: Stack, table: i32, name: &str) {
    if let Some(address) = stack.node(table) {
        return stack.push_node_field(address, name.as_bytes());
    }
    stack.push_str(name);
    stack.raw_get(table);
}

pub(in crate::vm) fn has_address(stack: Stack, table: i32) -> bool {
    raw_field(stack, table, "ip");
    let has = !stack.is_nil(-1);
    stack.pop(1);
    has
}
