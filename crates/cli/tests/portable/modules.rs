use super::{says, splay};
use crate::support::Workspace;

const ENGINES: [&str; 5] = ["sim", "sim --lua-states shared", "sim --sandbox", "run", "run --sandbox"];

#[test]
fn the_program_gets_its_own_module_and_the_libraries_keep_theirs() {
    for order in [
        "own, library = require 'cjson', require 'json'.encode {1}",
        "library, own = require 'json'.encode {1}, require 'cjson'",
    ] {
        let workspace = Workspace::with(&format!(
            "local {order}\nprint(own.mine .. library .. require 'json'.encode {{2}})"
        ));
        workspace.write("cjson.lua", "return { mine = 'mine' }");
        for engine in ENGINES {
            assert_eq!(
                splay(&workspace, &format!("{engine} app.lua -n 2")).ended(0).lines(),
                ["mine[1][2]"; 2],
                "{engine}"
            );
        }
        says(splay(&workspace, "check app.lua"), 0, "nothing found");
    }
}

/// A project with two rocks. The first chooses one of its parts at run time, and the program's own module hides the second.
fn project_with_rocks() -> Workspace {
    let workspace = Workspace::with("print(require 'shapes'.area(6) .. require 'unit')");
    let rocks = "lua_modules/share/lua/5.1";
    std::fs::create_dir_all(workspace.path().join(rocks).join("shapes")).unwrap();
    workspace.write(&format!("{rocks}/shapes/init.lua"), "return { area = require(... .. '.square') }");
    workspace.write(&format!("{rocks}/shapes/square.lua"), "return function(side) return side * side end");
    workspace.write(&format!("{rocks}/unit.lua"), "return misspelt.name");
    workspace.write("unit.lua", "return ' acres'");
    workspace
}

#[test]
fn modules_that_luarocks_has_installed_in_the_project_are_found() {
    let workspace = project_with_rocks();
    for engine in ENGINES {
        assert_eq!(
            splay(&workspace, &format!("{engine} app.lua -n 2")).ended(0).lines(),
            ["36 acres"; 2],
            "{engine}"
        );
    }
    says(splay(&workspace, "lua app.lua"), 0, "36 acres");
    says(splay(&workspace, "check"), 0, "2 files: nothing found");

    splay(&workspace, "sim app.lua --record a.rec").ended(0);
    let elsewhere = Workspace::new();
    std::fs::copy(workspace.path().join("a.rec"), elsewhere.path().join("a.rec")).unwrap();
    says(splay(&elsewhere, "replay a.rec"), 0, "as recorded");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_takes_the_installed_modules_along() {
    let workspace = project_with_rocks();
    let script = "splay submit app.lua -n 1 --wait --results out; cat out/app/latest/program.sha256";
    let out = crate::support::testbed::inside(&workspace, 1, script).ended(0).out;
    assert!(out.contains("36 acres") && out.contains("lua_modules/share/lua/5.1/shapes/square.lua"), "{out}");
}

#[test]
fn a_program_can_have_the_name_of_a_library_that_it_uses() {
    let workspace = Workspace::new();
    workspace.write("base64.lua", "print(require 'base64'.encode 'abc')");
    for engine in ENGINES {
        says(splay(&workspace, &format!("{engine} base64.lua")), 0, "YWJj");
    }
}

#[test]
fn a_copy_of_luasocket_is_ignored_with_a_note() {
    let workspace = Workspace::with("print(require 'socket'.gettime())");
    workspace.write("socket.lua", "error 'loaded'");
    says(splay(&workspace, "sim app.lua"), 0, "socket.lua is ignored");
}

#[test]
fn the_sandbox_loads_text_as_luajit_does() {
    let workspace = Workspace::with(
        "x = 'global'
         local function reader(...) local parts = { ... } return function() return table.remove(parts, 1) end end
         for _, text in ipairs { 'return x', 'return +', 'error(x)', '' } do
           for _, mode in ipairs { 't', 'b', 'bt', false } do
             for _, environment in ipairs { false, { x = 'own', error = error } } do
               for _, source in ipairs { text, reader(text:sub(1, 3), text:sub(4)) } do
                 local chunk, reason = load(source, '=text', mode or nil, environment or nil)
                 print(reason, pcall(chunk))
               end
             end
           end
         end
         require 'splay.utils'.print_r { header = #string.dump(load '') >= 12 }",
    );
    let [plain, sandboxed] =
        ["sim app.lua", "sim app.lua --sandbox"].map(|line| splay(&workspace, line).ended(0).out);
    assert_eq!(sandboxed, plain);
    assert_eq!(plain.lines().count(), 65);
    workspace.write("app.lua", r"print(load('\27LJ', 'x', 'bt')) require 'pl.pretty'");
    says(splay(&workspace, "sim app.lua --sandbox"), 0, "bytecode cannot be loaded");
    says(splay(&workspace, "sim app.lua --sandbox"), 0, "copy pl/pretty.lua to the program's folder");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_job_takes_the_same_modules_and_flags_as_a_run() {
    let workspace = Workspace::with(
        "require 'splay.base'\nprint(require 'json')\nevents.run(function() events.sleep(60) end)",
    );
    workspace.write("json.lua", "return load 'return 6 * 707'()");
    let script = "splay submit app.lua -n 1 --wait --for 1s --memory 10MB --grace 0s
                  echo max_time = 1 >limit.toml
                  splay submit app.lua -n 1 --wait --config limit.toml --memory 10MB --grace 0s || echo status $?";
    let out = crate::support::testbed::inside(&workspace, 1, script).ended(0).out;
    assert!(out.contains(" 4242") && out.contains("status 10"), "{out}");
}
