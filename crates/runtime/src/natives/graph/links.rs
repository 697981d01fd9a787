//! Makes graphs from the links of programs: it finds the node that each link leads to.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use splay_model::view::Peer;

use super::{Graph, index_of, push_numbers};
use crate::codec::message;
use crate::native;
use crate::natives::rpc::observe::begin_observation;
use crate::vm::inspection::links::{Links, Numbers, peer};
use crate::vm::inspection::observation::Observed;
use crate::vm::{Ctx, LuaType, Return, Stack};

/// The index of each node of a list, by host and port.
type Indices = BTreeMap<(String, u16), u32>;

/// Most nodes of a graph: as many as a simulation has addresses.
const MAX_NODES: usize = 1 << 24;

/// Reads the links on top of the stack as indices below `count`. `find` returns `None` for a node outside the graph.
fn read_targets(
    stack: Stack,
    count: usize,
    find: impl Fn(Peer) -> Result<Option<u32>, String>,
) -> Result<Vec<u32>, String> {
    let table = stack.top();
    if !stack.truth(table) {
        return Ok(Vec::new());
    }
    if stack.kind(table) != LuaType::Table {
        return Err(format!("table of nodes expected, got {}", stack.type_name(table)));
    }
    let Links { nodes, positions, error } = Links::read(stack, table, Numbers::Positions);
    if let Some(error) = error {
        return Err(error);
    }
    let by_position = positions.into_iter().map(|position| {
        index_of(position, count).ok_or_else(|| format!("{position} is not a position from 1 to {count}"))
    });
    by_position.chain(nodes.into_iter().filter_map(|link| find(link.to).transpose())).collect()
}

/// The greatest key of a table by position, which can have gaps.
fn last_position(stack: Stack, table: i32, what: &str) -> Result<usize, String> {
    let mut last = 0;
    stack.push_nil();
    while stack.next(table) {
        stack.pop(1);
        let key = (stack.kind(-1) == LuaType::Number).then(|| stack.number(-1)).flatten();
        let index = key.and_then(|key| index_of(key, MAX_NODES));
        last = last.max(1 + index.ok_or_else(|| format!("the keys of `{what}` must be positions from 1"))?);
    }
    Ok(last as usize)
}

fn read_list(stack: Stack, list: i32) -> Result<Indices, String> {
    let mut indices = Indices::new();
    for position in 1..=last_position(stack, list, "list")? as u32 {
        stack.raw_get_index(list, position as i32);
        let node =
            peer(stack, stack.top()).map_err(|error| format!("element {position} of `list`: {error}"))?;
        stack.pop(1);
        if let Some(earlier) = indices.insert((node.ip, node.port), position - 1) {
            return Err(format!("elements {} and {position} of `list` are the same node", earlier + 1));
        }
    }
    Ok(indices)
}

/// Encodes the links on top of the stack as the positions of instances of the job.
fn encode_targets(cx: &Ctx, stack: Stack) -> Observed {
    // A test is a single instance without a job.
    let lists = cx.job.as_ref().map(|job| &job.lists);
    let find = |node: Peer| {
        let address = node.ip.parse().ok().map(|ip| SocketAddr::new(ip, node.port));
        Ok(address.and_then(|address| lists?.position(address)).map(|position| position - 1))
    };
    let targets = read_targets(stack, lists.map_or(1, |lists| lists.total() as usize), find)?;
    Ok(message::encode_numbers(targets.into_iter().map(|index| index + 1)))
}

native! {
    /// `pack(links[, list]) -> graph, indegrees`
    pub(super) fn pack(_cx, stack) {
        stack.check_table(1)?;
        stack.reserve(16);
        let mut count = last_position(stack, 1, "links")?;
        let mut list = None;
        if !stack.is_nil(2) {
            stack.check_table(2)?;
            let nodes = list.insert(read_list(stack, 2)?).len();
            if count > nodes {
                return Err(format!("`links` has {count} nodes, and `list` only {nodes}").into());
            }
            count = nodes;
        }
        let find = |node: Peer| match &list {
            Some(list) => Ok(list.get(&(node.ip, node.port)).copied()),
            None => Err(format!("the link to {}:{} needs the argument `list`", node.ip, node.port)),
        };
        let (mut links, mut indegrees) = (Vec::new(), vec![0; count]);
        for from in 0..count as u32 {
            stack.raw_get_index(1, from as i32 + 1);
            let mut targets =
                read_targets(stack, count, find).map_err(|error| format!("links of node {}: {error}", from + 1))?;
            stack.pop(1);
            targets.sort_unstable();
            targets.dedup();
            for to in targets.into_iter().filter(|to| *to != from) {
                indegrees[to as usize] += 1;
                links.push((from, to));
            }
        }
        stack.push_bytes(&Graph::new(count as u32, links.into_iter()).to_bytes());
        push_numbers(stack, indegrees.into_iter());
        Ok(Return::Values(2))
    }

    /// `look(call)`: as that of `splay.observer`, for a call that returns links. Each answer is an array of positions.
    pub(super) fn look(cx, stack) {
        begin_observation(cx, stack, encode_targets)
    }
}
