//! A library's internal tables don't change the order of the program's tables.

use crate::support::{Outcome, Workspace};

/// Debugging code that uses no object as a key itself. `requests` are the objects that the program is about to use as keys.
const DEBUGGING: &[&str] = &[
    "local file = io.open('log', 'w') file:write 'x' file:close() io.open('log'):read '*a'",
    "require('splay.out').file 'log' 'a line'",
    "misc.dup(requests)",
    "misc.equals(requests, misc.dup(requests))",
    "misc.stringify(requests)",
    "local set = misc.set() set:insert(requests[3]) set:push(requests[4], 1)",
    "require('splay.utils').print_r(requests)",
    "local lock = events.lock() lock:lock() lock:unlock()",
    "events.synchronize(function() end)",
    "check.converges('same', 100)",
    "check.converges('goal', 100, function() return true end)",
    "require('splay.dht').closest({ { id = 1 }, { id = 2 } }, 1, 1, math.max)",
    "newproxy(true)",
];

fn order(debugging: &str, options: &[&str]) -> String {
    let workspace = Workspace::with(&format!(
        "require 'splay.base'
        local check = require 'splay.check'
        events.run(function()
          local requests, pending, order = {{}}, {{}}, {{}}
          for i = 1, 20 do requests[i] = {{ {{ i }} }} end
          do {debugging} end
          for i, request in ipairs(requests) do pending[request] = i end
          for _, i in pairs(pending) do order[#order + 1] = i end
          print('order ' .. table.concat(order, ','))
          os.exit()
        end)"
    ));
    let outcome = Outcome::of(workspace.splay(&[&["sim", "app.lua", "-n", "1"], options].concat()));
    let (_, order) = outcome.out.split_once("order ").unwrap_or_else(|| panic!("{debugging}: {outcome:#?}"));
    order.lines().next().unwrap().to_owned()
}

#[test]
fn debugging_with_the_libraries_reorders_nothing() {
    let plain = order("", &[]);
    assert_ne!(order("local _ = { [{}] = true }", &[]), plain, "the program's own keys do matter");
    for debugging in DEBUGGING {
        assert_eq!(order(debugging, &[]), plain, "{debugging}");
    }
    let all: Vec<String> = DEBUGGING.iter().map(|code| format!("do {code} end")).collect();
    assert_eq!(order(&all.join("\n"), &["--lua-states", "shared"]), plain);
    assert_eq!(order(&all[..3].join("\n"), &["--sandbox"]), order("", &["--sandbox"]));
}
