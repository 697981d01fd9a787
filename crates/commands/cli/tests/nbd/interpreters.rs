//! Tests that `splay nbd` runs a script on LuaJIT only if the script needs it.

use super::CALLBACKS;
use crate::support::{Outcome, Workspace};

/// Loads a script, whose second line is `source`.
fn load(source: &str) -> Outcome {
    let workspace = Workspace::new();
    workspace.write("sleeper.lua", "return require 'splay.events'");
    workspace.write("json.lua", "return 1 // 1");
    workspace.write("wide.lua", "return 1ULL");
    workspace.write("polyfill.lua", "unpack = table.unpack return { old = not math.type }");
    workspace.write(
        "tools.lua",
        "local M = {} function M.new(x) return x end function M.old(x) return bit.bnot(x) end return M",
    );
    workspace.write("disk.lua", &format!("{CALLBACKS}{source}"));
    Outcome::of(workspace.splay(&["nbd", "--dump-plugin", "disk.lua"]))
}

#[test]
fn unguarded_uses_need_luajit() {
    for (source, reason) in [
        ("require 'splay.base'", "disk.lua:2 needs SPLAY's libraries"),
        ("function flush() require('sleeper').sleep(1) end", "sleeper.lua:1 needs SPLAY's libraries"),
        ("function flush(h) require('splay.' .. h.name) end", "SPLAY's libraries"),
        ("local ffi = require 'ffi'", "`require \"ffi\"`"),
        ("local bit = bit or require 'bit'", "`require \"bit\"`"),
        ("require(('SLEEPER'):lower())", "requires splay.events"),
        ("x = 1ULL", "LuaJIT's syntax"),
        ("function flush() require 'wide' end", "LuaJIT's syntax"),
        ("x = table.getn {}", "`table.getn`"),
        ("local unpack = unpack function flush() unpack {} end", "`unpack`"),
        (
            "function trim(h, count) if count > 0 then\nreturn bit.band(1, 3) end end",
            "disk.lua:3 needs `bit`",
        ),
        ("function trim(h, count) if count > math.maxinteger then return end bit.bnot(1) end", "`bit`"),
        ("function trim(h) if not pcall(io.open, h) then return end bit.bnot(1) end", "`bit`"),
        ("if jit then jit.on() end function flush() bit.bnot(1) end", "`bit`"),
        ("if jit then bit = require 'bit' end function flush() bit.bnot(1) end", "`bit`"),
        ("local ok, ffi = pcall(require, 'ffi') function flush() ffi.new 'int' end", "`require \"ffi\"`"),
        ("local function a() return bit.bnot(1) end local b = a function flush() b() end", "`bit`"),
        ("local steps = { a = function() bit.bnot(1) end } function flush(h) steps[h]() end", "`bit`"),
        ("local C = {} function C:a() bit.bnot(1) end function flush(h) h:a() end", "`bit`"),
        ("local tools = require 'tools' function flush() tools.old(1) end", "tools.lua:1 needs `bit`"),
        (
            "local on = false function config() on = true end function flush() if on then unpack {} end end",
            "`unpack`",
        ),
        ("function flush() assert(pcall(function() bit.bnot(1) end)) end", "`bit`"),
        ("assert(jit, 'no LuaJIT')", "`jit`"),
        ("if not pcall(require, 'ffi') then error 'no FFI' end", "`require \"ffi\"`"),
        ("if _VERSION ~= 'Lua 5.1' then error 'too new' end", "Lua 5.1"),
    ] {
        let outcome = load(source).ended(0);
        assert!(outcome.out.contains("=LuaJIT") && outcome.err.contains(reason), "{source}: {outcome:#?}");
    }
}

/// `compare.py` tries many more combinations of tests and fallbacks.
#[test]
fn fallbacks_strings_and_unused_code_stay_on_lua53() {
    for source in [
        "local unpack = table.unpack or unpack function flush() unpack {} end",
        "local unpack = unpack or table.unpack function flush() unpack {} end",
        "unpack = unpack or table.unpack function flush() unpack {} end",
        "local setfenv = setfenv function flush() if setfenv then setfenv(loadstring '', {}) end end",
        "local old = setfenv ~= nil setfenv = setfenv or print if old then loadstring '' end",
        "local bit = bit32 if not bit then bit = require 'bit' end function flush() bit.bnot(1) end",
        "local ok, bit = pcall(require, 'bit32') if not ok then bit = require 'bit' end",
        "local ok, events = pcall(require, 'splay.events') function flush() if ok then events.sleep(1) end end",
        "local ffi pcall(function() ffi = require 'ffi' end) function flush() if ffi then ffi.new 'int' end end",
        "local steps = { ['Lua 5.1'] = function() unpack {} end, ['Lua 5.3'] = print } steps[_VERSION]()",
        "if require('polyfill').old then setfenv(1, {}) end function flush() unpack {} end",
        "local tools = require 'tools' function flush() tools.new(1) end",
        "local USE_FFI = false if USE_FFI then require 'ffi' end",
        "if jit then require 'wide' end",
        "local _, minor = _VERSION:match '(%d)%.(%d)' function flush() if minor < '2' then unpack {} end end",
        "function flush() if not pcall(string.packsize, 'i') then bit.bnot(1) end end",
        "function flush() if string.format('%s', 1.0) == '1' then unpack {} end end",
        "function flush() if jit then goto old end do return end ::old:: unpack {} end",
        "for bit = 0, 7 do x = bit end -- require 'ffi'",
        "log, module = 'splay.log', 'splay.events' function flush() load 'bit.bnot(1)' end",
        "require 'json'",
    ] {
        let outcome = load(source).ended(0);
        let only_notes = outcome.err.lines().all(|line| line.contains(MOVED));
        assert!(outcome.out.contains("lua_version=5.3") && only_notes, "{source}: {outcome:#?}");
    }
}

const MOVED: &str = "note: running on Lua 5.3, but SPLAY 0.6.0 chose LuaJIT";

#[test]
fn a_script_that_has_moved_to_lua53_gets_a_note() {
    for (source, has_moved) in [
        ("local ok, log = pcall(require, 'splay.log')", true),
        ("local function unused() return loadstring '' end", true),
        ("local ok, bit = pcall(require, 'bit32') if not ok then bit = require 'bit' end", true),
        ("local tools = require 'tools' function flush() tools.new(1) end", true),
        ("local unpack = table.unpack or unpack function flush() unpack {} end", false),
        ("if _VERSION == 'Lua 5.1' then loadstring '' end", false),
        ("local name = 'splay.example.org'", false),
        ("", false),
    ] {
        let outcome = load(source).ended(0);
        assert!(outcome.out.contains("lua_version=5.3"), "{source}: {outcome:#?}");
        assert_eq!(outcome.err.contains(MOVED), has_moved, "{source}: {outcome:#?}");
    }
}

#[test]
fn a_failed_attempt_on_lua53_overwrites_nothing() {
    let workspace = Workspace::new();
    let source = "image = io.open('image', 'w') image:write(_VERSION) require(('FFI'):lower()) image:close()";
    workspace.write("disk.lua", &format!("{CALLBACKS}{source}"));
    Outcome::of(workspace.splay(&["nbd", "--dump-plugin", "disk.lua"])).ended(0);
    assert_eq!(workspace.read("image"), "Lua 5.1");
}

#[test]
fn the_option_overrides_the_scan() {
    let workspace = Workspace::new();
    workspace.write("disk.lua", &format!("{CALLBACKS}require 'splay.events'"));
    let forced = Outcome::of(workspace.splay(&["nbd", "--lua", "5.3", "disk.lua"])).ended(1);
    assert!(forced.err.contains("--lua luajit"), "{forced:#?}");
}
