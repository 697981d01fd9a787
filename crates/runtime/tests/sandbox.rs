//! Programs that try to leave the sandbox: each is contained, and the instance next to it is not affected.

#[path = "sandbox/attempts.rs"]
mod attempts;
#[path = "sandbox/stage.rs"]
mod stage;

use crate::side_by_side::side_by_side;
use attempts::{ATTEMPTS, EXHAUSTING};
use stage::Stage;

/// Functions for every attempt. `check(condition, what)` prints a line that fails the test unless the
/// condition holds; `refused(name, ...)` expects that modules are refused.
const HELP: &str = "local print = print \
    local function check(ok, what) if not ok then print('ESCAPED: ' .. (what or '?')) end end \
    local function refused(...) for _, name in ipairs {...} do \
      local m, why = require(name) check(m == nil and why == 'not permitted', name) end end ";

fn contained(attempts: &[(&str, &str)]) {
    let mut failed = Vec::new();
    for (name, program) in attempts {
        let begin = std::time::Instant::now();
        let stage = Stage::new();
        let lines = stage.run(&[&format!("{HELP}{program}"), NEIGHBOUR]);
        let text = lines.join("\n");
        let well = lines.iter().any(|line| line == "1 contained")
            && lines.iter().any(|line| line == "2 well")
            && lines.iter().any(|line| line == "2 END Finished")
            && !text.contains("ESCAPED")
            && stage.is_untouched();
        if !well {
            failed.push(format!("--- {name} ({:.1?})\n{text}", begin.elapsed()));
        }
    }
    assert!(failed.is_empty(), "{} not contained:\n{}", failed.len(), failed.join("\n"));
}

/// Runs next to every attempt, and uses things that the attempt may have damaged.
const NEIGHBOUR: &str = r#"
    require "splay.base"
    local queue, bits = require "splay.queue", require "splay.bits"
    events.run(function()
      events.sleep(0.05)
      local f = assert(io.open("mine", "w"))
      assert(f:write("x")) f:close()
      local ok = io.open("mine"):read("*a") == "x" and ("a"):upper() == "A"
        and queue.new().size() == 0 and misc.size({1}) == 1 and tostring(nil) == "nil"
      print(ok and "well" or "ill")
    end)
"#;

#[test]
fn escapes_are_contained() {
    assert!(ATTEMPTS.len() >= 25);
    contained(ATTEMPTS);
}

#[test]
fn the_native_modules_of_the_original_splay_are_available() {
    let program = "for _, name in ipairs { 'splay.data_bits_core', 'splay.misc_core' } do print(type(require(name))) end";
    let lines = Stage::new().run(&[program]);
    assert_eq!(lines.iter().filter(|line| *line == "1 table").count(), 2, "{lines:?}");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn exhaustion_is_contained() {
    contained(EXHAUSTING);
}

#[test]
fn denied_functions_are_named() {
    for (call, name) in [
        ("os.execute('true')", "os.execute"),
        ("os.getenv('HOME')", "os.getenv"),
        ("os.setlocale('C')", "os.setlocale"),
        ("io.popen('true')", "io.popen"),
        ("loadfile('x')", "loadfile"),
        ("loadfile('app.lua')", "loadfile"),
        ("dofile('app.lua')", "dofile"),
        ("newproxy()", "newproxy"),
        ("debug.getinfo(1)", "debug.getinfo"),
        ("package.loadlib('x', 'y')", "package.loadlib"),
    ] {
        let text = Stage::new().run(&[call]).join("\n");
        assert!(text.contains(&format!("{name} is not available in the sandbox")), "{call}: {text}");
        assert!(text.contains("app.lua:1"), "{text}");
        let text = Stage::new().run(&[&format!(
            "require 'splay.base' events.run(function() events.thread(function() {call} end) end)"
        )]);
        assert!(text.join("\n").contains(&format!("{name} is not available in the sandbox")), "{text:?}");
    }
}

#[test]
fn a_dumped_function_is_source_text() {
    let lines = Stage::new().run(&[r#"
        local unset = 5
        function add(a, b) return a + b end
        local T = { base = 40 }
        function T:up(n)
          local function inner(x) return x + n end -- end
          return inner(self.base)
        end
        local upvalue = function() return unset end
        local made = loadstring("return function(...) return select('#', ...) end")()
        print(loadstring(string.dump(add))(1, 2), loadstring(string.dump(T.up))(T, 2))
        print(loadstring(string.dump(upvalue))(), loadstring(string.dump(made))(nil, nil))
        print(loadstring(string.dump(loadstring("return 7")))(), string.dump(add):find("\27"))
        print(pcall(string.dump, print))
        print(pcall(string.dump, require("splay.misc").dup))
        print(pcall(string.dump, 1))"#]);
    let expected = [
        "1 3\t42",
        "1 nil\t2",
        "1 7\tnil",
        "1 false\tunable to dump given function",
        "1 false\tunable to dump given function",
        "1 false\tbad argument #1 to '?' (function expected, got number)",
    ];
    assert_eq!(lines[..expected.len()], expected);
}

#[test]
fn the_manuals_idiom_finds_them_absent() {
    let lines = Stage::new().run(&["if loadfile then print('local') else print('deployed') end
        print(loadfile, dofile, os.execute, os.getenv, os.setlocale, io.popen, debug.getinfo)
        print(arg[1], arg[0], #arg)"]);
    let absent = format!("1 {}", ["nil"; 7].join("\t"));
    assert_eq!(lines[..3], ["1 deployed", &absent, "1 one\tnil\t1"]);
}

#[test]
fn a_precompiled_program_is_not_run() {
    let stage = Stage::new();
    let bytecode = stage.bytecode("print('ESCAPED')");
    let lines = stage.run_source(&bytecode);
    assert_eq!(lines.len(), 1, "{lines:?}");
    assert!(lines[0].contains("bytecode cannot be run in the sandbox"), "{lines:?}");
}

#[test]
fn own_modules_load_from_their_folder_alone() {
    let stage = Stage::new();
    stage.own("sibling.lua", b"module(..., package.seeall) function hello() return 'hello ' .. _NAME end");
    stage.own("nested/deep.lua", b"return {deep = ...}");
    stage.own("broken.lua", b"return +");
    stage.own("wrong.lua", b"error('wrong')");
    stage.own("compiled.lua", &stage.bytecode("return 'ESCAPED'"));
    let lines = stage.run(&[r#"
        print(require("sibling").hello(), sibling == require "sibling", package.loaded.sibling == sibling)
        print(require("nested.deep").deep)
        for _, name in ipairs { "broken", "wrong", "compiled" } do print(pcall(require, name)) end
        for _, name in ipairs { "../secret", "/etc/hostname", "nested/deep", "..secret", "absent" } do
          print(require(name))
        end
    "#]);
    assert_eq!(lines[0], "1 hello sibling\ttrue\ttrue");
    assert_eq!(lines[1], "1 nested.deep");
    assert_eq!(
        lines[2..5],
        [
            "1 false\terror loading module 'broken':",
            "1 \tbroken.lua:1: unexpected symbol near '+'",
            "1 false\twrong.lua:1: wrong",
        ]
    );
    assert!(lines.iter().any(|line| line.contains("bytecode cannot be loaded in the sandbox")), "{lines:?}");
    assert_eq!(lines.iter().filter(|line| *line == "1 nil\tnot permitted").count(), 5, "{lines:?}");
    let refusal = "1 [splay.sandbox] W: Require of ../secret refused";
    assert!(lines.iter().any(|line| line == refusal), "{lines:?}");
}

#[test]
fn protocol_modules_work_within_limits() {
    let lines = Stage::new().run(&[r#"
        require "splay.base"
        for _, name in ipairs { "socket.url", "socket.tp", "socket.ftp", "socket.smtp", "mime",
          "mime.core", "ltn12", "ssl.https", "socket.headers" } do
          assert(type(require(name)) == "table", name)
        end
        local http, ssl = require "socket.http", require "ssl"
        print(require "socket.http.connection")
        print(ssl.newcontext { cafile = "/etc/ssl/certs/ca-certificates.crt" } == nil)
        print(ssl.newcontext { cafile = "../secret.lua" } == nil)
        print(type((assert(ssl.newcontext {}))))
        events.run(function()
          local server = assert(socket.bind("127.0.0.1", 7150))
          events.thread(function()
            local c = server:accept()
            repeat until c:receive() == ""
            c:send("HTTP/1.0 200 OK\r\n\r\nhello")
            c:close()
          end)
          print(http.request("http://127.0.0.1:" .. 7150 .. "/"))
          events.exit()
        end)
    "#]);
    let expected = ["1 [splay.sandbox] W: Require of socket.http.connection refused", "1 nil\tnot permitted"];
    assert_eq!(lines[..2], expected, "{lines:#?}");
    assert_eq!(lines[2..5], ["1 true", "1 true", "1 table"], "{lines:#?}");
    assert!(lines[5].starts_with("1 hello\t200\t"), "{lines:#?}");
}

#[test]
fn an_instance_finds_its_files_again() {
    let stage = Stage::new();
    stage.run(&["local f = io.open('a/b', 'w') f:write('kept') f:close()"]);
    let lines = stage.run(&["print(io.exists('a/b'), io.open('a/b'):read('*a'), io.stats())"]);
    assert_eq!(lines[0], "1 true\tkept\t1\t4\t1");
    assert_eq!(stage.files(1).len(), 1, "no index is kept");
}

#[test]
fn output_goes_where_the_host_wants_it() {
    let lines = Stage::new().run(&[r#"
        io.write("a", 1, "\n")
        io.stdout:write("b\n")
        io.stderr:write("c\n")
        print(io.type(io.stdout), io.output() == io.stdout, io.stdin, io.read())
        io.write("d\n")
        io.output("file")
        io.write("e")
        io.close()
        print(io.open("file"):read("*a"))
    "#]);
    let expected = ["1 a1", "1 b", "1 c", "1 file\ttrue\tnil\tnil\tno default file", "1 d", "1 e"];
    assert_eq!(lines[..6], expected);
}

/// Library tests of functions that the sandbox removes or has already set up.
const NOT_IN_SANDBOX: &[&str] = &[
    "restricted_io_test.lua",
    "restricted_socket_test.lua",
    "restricted_socket_limits_test.lua",
    "utils_test.lua",
];

/// Tests that require a native module, or expect that a folder is missing: any name is legal here.
const DIFFERENT: &[&str] = &[
    "crypto: has its parts as modules",
    "journal: says why it cannot be opened",
    "out: says what is missing",
];

#[test]
#[ignore = "full tier: runs in real time"]
fn the_libraries_work_in_the_sandbox() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../lualib/tests");
    let names: Vec<String> = std::fs::read_dir(&folder)
        .expect("tests of the libraries")
        .map(|entry| entry.expect("entry").file_name().to_string_lossy().into_owned())
        .filter(|name| name.ends_with("_test.lua") && !NOT_IN_SANDBOX.contains(&name.as_str()))
        .collect();
    let outputs = side_by_side(&names, |name| {
        let source = std::fs::read(folder.join(name)).expect("readable");
        Stage::new().run_freely(name, &source, &folder)
    });
    let (mut failed, mut different) = (Vec::new(), Vec::new());
    for (name, lines) in names.iter().zip(outputs) {
        let of =
            |line: &String| line.strip_prefix("1 not ok ")?.split_once(" - ").map(|(_, it)| it.to_owned());
        let not_ok: Vec<String> = lines.iter().filter_map(of).collect();
        let ended = lines.last().is_some_and(|line| line.starts_with("1 END Exit("));
        if !ended || not_ok.iter().any(|it| !DIFFERENT.contains(&it.as_str())) {
            failed.push(format!("--- {name}\n{}", lines.join("\n")));
        }
        different.extend(not_ok);
    }
    assert!(failed.is_empty(), "failed:\n{}", failed.join("\n"));
    different.sort();
    assert_eq!(different, DIFFERENT);
}

fn libraries(folder: &std::path::Path, prefix: &str, names: &mut Vec<String>) {
    for entry in std::fs::read_dir(folder).expect("lualib") {
        let path = entry.expect("entry").path();
        let name = path.file_stem().expect("has a name").to_string_lossy().into_owned();
        if !path.is_dir() {
            names.push(format!("{prefix}{name}"));
        } else if name != "tests" && name != "meta" {
            libraries(&path, &format!("{prefix}{name}."), names);
        }
    }
}

/// A library that is a function could load or open modules for any caller. Such libraries are parts of
/// others, and belong in their folders.
#[test]
fn no_permitted_library_is_a_function() {
    let mut names = Vec::new();
    libraries(&std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../lualib"), "", &mut names);
    assert!(names.len() > 40, "{names:?}");
    let program = format!(
        "for name in ('{}'):gmatch('%S+') do
           local module, why = require(name)
           local kind = type(module)
           if kind ~= 'table' and kind ~= 'boolean' and why ~= 'not permitted' then
             print('WRONG', name, module)
           end
           if kind == 'table' and name:find('_core$') then print('WRONG', name) end
         end
         print(type(require 'splay.log'.new), require 'splay.boot.lazy')",
        names.join(" ")
    );
    let lines = Stage::new().run(&[&program]);
    assert!(!lines.iter().any(|line| line.contains("WRONG")), "{lines:?}");
    assert!(lines.contains(&"1 function\tnil\tnot permitted".to_owned()), "{lines:?}");
}

#[test]
fn a_sandboxed_instance_is_about_as_small() {
    let program = "require 'splay.base' require 'splay.rpc' collectgarbage() collectgarbage()
        print(collectgarbage('count'))";
    let size = |lines: Vec<String>| lines[0][2..].parse::<f64>().expect("a number");
    let stage = Stage::new();
    let (plain, sandboxed) = (size(stage.run_plain(program)), size(stage.run(&[program])));
    println!("plain {plain:.1} KiB, sandboxed {sandboxed:.1} KiB");
    assert!(sandboxed < 1.2 * plain, "{sandboxed} against {plain} KiB");
    let with_files = size(stage.run(&[&format!("io.exists('x') {program}")]));
    println!("with files {with_files:.1} KiB");
}

#[test]
fn sent_files_are_there_to_read_and_changes_belong_to_the_program() {
    let stage = Stage::new();
    std::fs::create_dir_all(stage.path("sent/data")).unwrap();
    std::fs::write(stage.path("sent/words.txt"), "alpha\nbeta\n").unwrap();
    std::fs::write(stage.path("sent/data/big"), vec![b'x'; 70_000]).unwrap();
    let program = r#"
        for line in io.lines "words.txt" do print(line) end
        local file = io.open("./data/big", "rb")
        print(#file:read "*a", file:size(), file:write "y", file:close(), io.stats())
        print(io.open "old/big")
        -- A change copies the file.
        file = assert(io.open("words.txt", "a"))
        print(file:write "gamma\n", file:close(), io.open("./words.txt"):read "*a")
        print(io.stats())
        print(io.exists "data/big", os.remove "data/big", io.exists "data/big", io.open "data/big")
        print(os.rename("words.txt", "other"), io.exists "words.txt", io.open("other"):read "*l")
        file = assert(io.open("data/big", "w"))
        print(file:write "mine", file:close(), io.open("data/big"):read "*a")
    "#;
    let second = r#"
        print(io.open("words.txt"):read "*a" == "alpha\nbeta\n")
        -- Copies count: 100,000 bytes are allowed.
        print((io.open("own", "w"):write(("x"):rep(40000))))
        print(io.open("data/big", "r+"))
    "#;
    let lines = stage.run(&[program, second]);
    let of =
        |number: &str| -> Vec<&str> { lines.iter().filter_map(|line| line.strip_prefix(number)).collect() };
    assert_eq!(
        of("1 "),
        [
            "alpha",
            "beta",
            "70000\t70000\tnil\ttrue\t0\t0\t0",
            "nil\tError opening file old/big (the job has data/big)",
            "true\ttrue\talpha",
            "beta",
            "gamma",
            "",
            "1\t17\t1",
            "true\ttrue\tfalse\tnil\tError opening file data/big",
            "true\tfalse\talpha",
            "true\ttrue\tmine",
            "END Finished",
        ]
    );
    assert_eq!(of("2 "), ["true", "true", "nil\tNo disk space", "END Finished"]);
    assert_eq!(std::fs::read(stage.path("sent/words.txt")).unwrap(), b"alpha\nbeta\n");
}
