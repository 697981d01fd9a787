//! Habits of programs that a simulation has to put up with, such as appending to tables and calling shell commands.

use super::{says, splay};
use crate::support::Workspace;

#[test]
fn a_table_grows_although_the_program_tests_for_it() {
    let workspace = Workspace::with(
        "local is_new = not io.open 't.csv'
         local file = io.open('t.csv', 'a')
         file:write(is_new and 'head ' or '', arg[1])
         file:close()",
    );
    for row in 1..=3 {
        splay(&workspace, &format!("sim app.lua -- {row}")).ended(0);
    }
    assert_eq!(workspace.read("t.csv"), "head 123");
    for read in [
        "io.open('t.csv'):read()",
        "io.open('t.csv'):lines()",
        "io.input(io.open 't.csv')",
        "io.lines 't.csv'",
    ] {
        workspace.write("app.lua", &format!("{read} io.open('t.csv', 'a'):write 'state'"));
        splay(&workspace, "sim app.lua").ended(0);
        assert_eq!(workspace.read("t.csv"), "head 123", "{read}");
    }
}

#[test]
fn a_shell_command_finds_what_the_program_has_written() {
    let workspace = Workspace::with(
        r"local file = io.open('data.txt', 'w')
          file:write 'c\na\n'
          file:close()
          print((io.popen('sort data.txt given.*'):read('*a'):gsub('\n', '')))
          os.execute 'sort data.txt >>sorted.txt'
          os.execute 'cat data.* >/dev/null 2>&1'",
    );
    workspace.write("given.txt", "b\n");
    assert_eq!(splay(&workspace, "sim app.lua").ended(0).lines(), ["abc"]);
    says(splay(&workspace, "sim app.lua"), 0, "sees data.txt as it was before the run");
    assert_eq!(workspace.read("sorted.txt"), "a\nc\na\nc\n");
}

#[test]
fn an_object_store_does_not_carry_over_to_the_next_simulation() {
    let workspace = Workspace::with(
        "local store = assert(require('splay.objstore').open { directory = 'objects' })
         store:append('log', 'x')
         print(store:read 'log')",
    );
    for (line, expected) in [("sim", "x"), ("sim", "x"), ("run", "x"), ("sim", "xx"), ("sim", "xx")] {
        assert_eq!(splay(&workspace, &format!("{line} app.lua")).ended(0).lines(), [expected]);
    }
}

#[test]
fn only_a_group_that_never_has_a_state_is_left_out() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local check, state = require 'splay.check', job.position <= tonumber(arg[1]) and 1 or nil
         check.expose(function() return state end)
         check.converges('agree', 5)
         events.run(function()
           events.sleep(1)
           if arg[2] and job.position > 3 then state = nil end
           events.sleep(9)
         end)",
    );
    let with = |words| splay(&workspace, &format!("sim app.lua --groups replicas=3,clients=2 -- {words}"));
    says(with("3"), 0, "leaves out the group `clients`");
    says(with("2"), 1, "nil at node 3");
    says(with("4"), 1, "nil at node 5");
    says(with("5 forget"), 1, "nil at node 4");
}
