//! The libraries see a standard function that the program has replaced, in both kinds of Lua state.

use crate::support::{Outcome, Workspace};

/// Ways to put `mine` in the place of a standard function, which is the field `NAME` of the table `TABLE`.
const WAYS: &[&str] = &[
    "TABLE.NAME = mine",
    "local library = TABLE library.NAME = mine",
    "_G['TABLE']['NAME'] = mine",
    "require('TABLE').NAME = mine",
    "require 'patch' (mine)",
    "loadstring 'TABLE.NAME = ...' (mine)",
    "local text = 'TABLE.NAME = ...' load(function() local part = text text = nil return part end)(mine)",
];

/// A standard function, and a call of a library that uses it.
const USES: &[(&str, &str, &str)] = &[
    ("table", "sort", "utils.print_r { b = 1, a = 2 }"),
    ("table", "concat", "misc.stringify { 1 }"),
    ("_G", "tostring", "utils.print_r { 1 }"),
    ("_G", "print", "utils.print_r(5)"),
];

fn assert_honoured(workspace: &Workspace, source: &str) {
    workspace.write("app.lua", source);
    let outputs = ["separate", "shared"].map(|states| {
        Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "3", "--lua-states", states])).ended(0).out
    });
    assert_eq!(outputs[0], outputs[1], "{source}");
    assert_eq!(outputs[0].matches("mine was called").count(), 1, "{source}\n{}", outputs[0]);
}

/// Only the second node replaces the function, after every node has loaded and used the library.
#[test]
fn a_late_replacement_only_affects_its_own_instance() {
    let workspace = Workspace::new();
    for (number, way) in WAYS.iter().enumerate() {
        for (table, name, call) in [USES[number % 2], USES[2 + number % 2]] {
            let fill = |text: &str| {
                let text = if table == "_G" { text.replace("TABLE.NAME", name) } else { text.to_owned() };
                text.replace("TABLE", table).replace("NAME", name)
            };
            workspace.write("patch.lua", &fill("return function(mine) TABLE.NAME = mine end"));
            let source = format!(
                "require 'splay.base'
                local utils, say, original, is_called = require 'splay.utils', print, TABLE.NAME, false
                local function mine(...) is_called = true return original(...) end
                events.run(function()
                  {call}
                  events.sleep(1)
                  if job.position == 2 then {way} end
                  events.sleep(1)
                  {call}
                  if is_called then say 'mine was called' end
                end)"
            );
            assert_honoured(&workspace, &fill(&source));
        }
    }
}

/// A shared state puts off loading `splay.base`, whose libraries must still keep the functions of that moment.
#[test]
fn a_library_keeps_the_functions_that_it_found_when_it_was_required() {
    let source = "require 'splay.base'
        local plain_type = type
        function type(value) print 'mine was called' return plain_type(value) end
        misc.dup { { 1 } }
        getmetatable {}
        if job.position == 1 then type(1) end";
    assert_honoured(&Workspace::new(), source);
}

#[test]
fn a_library_that_is_set_up_once_warns_of_a_replacement_that_it_would_have_used() {
    let replace = |name| format!("local original = {name} {name} = function(...) return original(...) end");
    let require = "require 'splay.messages'";
    for (source, warns) in [
        (format!("{} {require}", replace("setmetatable")), true),
        (format!("if job.position == 2 then {} end {require}", replace("setmetatable")), true),
        (format!("{require} {}", replace("setmetatable")), false),
        (format!("{} {require}", replace("os.time")), false),
    ] {
        let workspace = Workspace::with(&source);
        let said =
            Outcome::of(workspace.splay(&["sim", "app.lua", "-n3", "--lua-states=shared"])).ended(0).err;
        assert_eq!(
            said.contains("ignores the program's replacement for `setmetatable`"),
            warns,
            "{source}: {said}"
        );
        assert_eq!(said.contains("warning"), warns, "{source}: {said}");
    }
}
