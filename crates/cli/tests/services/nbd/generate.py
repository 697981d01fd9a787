"""Writes random nbdkit scripts that mix portable idioms, helpers with arbitrary names and ways to store a disk."""

import random
import string

BLOCK_BYTES = 512
BLOCKS = 64

# Names that mean something to SPLAY or LuaJIT, but not to nbdkit.
LOADED_NAMES = [
    "block_size",
    "cache",
    "extents",
    "can_cache",
    "can_extents",
    "can_multi_conn",
    "can_fast_zero",
    "parallel",
    "description",
    "job",
    "module",
    "arg",
    "events",
]

# Each test is true on Lua 5.3 if its flag is, after its preparation has run.
TESTS = [
    ("", "setfenv", False),
    ("", "jit", False),
    ("", "rawget(_G, 'jit')", False),
    ("", "_G['loadstring'] ~= nil", False),
    ("", "type(unpack) == 'function'", False),
    ("", "_VERSION == 'Lua 5.1'", False),
    ("", "_VERSION < 'Lua 5.2'", False),
    ("", "package.loaded.ffi", False),
    ("", "table.unpack", True),
    ("", "math.type", True),
    ("", "_ENV", True),
    ("", "load('return 1 // 1')", True),
    ("", "tostring(2 / 2) == '1.0'", True),
    ("", "tonumber(_VERSION:match '%d+$') >= 3", True),
    ("local FLAG = pcall(require, 'ffi')", "FLAG", False),
    ("local FLAG = pcall(function() return require('ffi').abi 'le' end)", "FLAG", False),
    ("local FLAG = tostring(print):match 'builtin' ~= nil", "FLAG", False),
    ("local FLAG = setfenv", "FLAG", False),
    ("FLAG = _VERSION ~= 'Lua 5.1'", "FLAG", True),
    ("local FLAG = { old = not table.pack }", "FLAG.old", False),
    ("local FLAG = false if getfenv then FLAG = true end", "FLAG", False),
    ("local function FLAG() return _VERSION == 'Lua 5.1' end", "FLAG()", False),
    ("local function FLAG(name) return _G[name] ~= nil end", "FLAG 'bit'", False),
]

# Each expression fails on Lua 5.3.
OLD_CODE = [
    "bit.bxor(x, 5)",
    "unpack { x }",
    "setfenv(loadstring 'return 1', {})()",
    "require('ffi').cast('int', x)",
    "require('bit').band(x, 7)",
    "table.getn { x }",
    "require('splay.events').sleep(0)",
]

# Each defines the function STEP, which computes NEW if MODERN holds, and OLD otherwise.
FALLBACKS = [
    "local function STEP(x) if MODERN then return NEW else return OLD end end",
    "local function STEP(x) if MODERN then return NEW end return OLD end",
    "local function STEP(x) if x < 0 then return 0 elseif not MODERN then return OLD end return NEW end",
    "local function STEP(x) return MODERN and NEW or OLD end",
    "if MODERN then function STEP(x) return NEW end else function STEP(x) return OLD end end",
    "local function STEP(x) return OLD end if MODERN then STEP = function(x) return NEW end end",
    "local function old(x) return OLD end local function new(x) return NEW end local STEP = MODERN and new or old",
    (
        "local old, new = { f = function(x) return OLD end }, { f = function(x) return NEW end }\n"
        "local chosen = MODERN and new or old local function STEP(x) return chosen.f(x) end"
    ),
    (
        "local function pick(is_new, x) if is_new then return NEW end return OLD end\n"
        "local function STEP(x) return pick(MODERN, x) end"
    ),
    "local function STEP(x) local ok, y = pcall(function() return OLD end) if ok then return y end return NEW end",
    "local function unused(x) return OLD end local function STEP(x) return NEW + #'splay.log' + #[[OLD]] end",
]

# Each defines the global NAME, and has an expression that uses it. The count of calls shows in the disk's contents.
HELPERS = [
    ("function NAME() calls = calls + 1 return 4096 end", "NAME()"),
    ("function NAME() calls = calls + 1 return true end", "(NAME() and 1)"),
    ("function NAME(n) calls = calls + 1 return n * 2 end", "NAME(x)"),
    ("function NAME(key, value) calls = calls + 1 return key + value end", "NAME(x, 3)"),
    ("function NAME(a, b, c) calls = calls + 1 return { { a, b, c } } end", "#NAME(x, 1, 2)"),
    ("function NAME(...) calls = calls + 1 return select('#', ...) end", "select(2, pcall(NAME, x))"),
    ("NAME = 'four'", "#NAME"),
    ("NAME = 0", "NAME"),
    ("NAME = { 7 }", "NAME[1]"),
]

# Each defines `get` and `put`. The first two only keep their data if the server shuts down cleanly.
STORES = [
    """local image = io.open("image", "r+b") or assert(io.open("image", "w+b"))
local function get(offset) image:seek("set", offset) return image:read(512) end
local function put(offset, data) image:seek("set", offset) assert(image:write(data)) end""",
    """local blocks, journal = {}, assert(io.open("journal", "a+b"))
journal:seek "set"
for record in journal:lines(520) do blocks[string.unpack("i8", record)] = record:sub(9) end
local pending = setmetatable({}, { __gc = function(list) journal:write(table.concat(list)) end })
local function get(offset) return blocks[offset] end
local function put(offset, data) blocks[offset], pending[#pending + 1] = data, string.pack("i8", offset) .. data end""",
    """local function get(offset)
  local file = io.open("block-" .. offset / 512, "rb")
  return file and file:read "a", file and file:close()
end
local function put(offset, data) assert(io.open("block-" .. offset / 512, "wb")):write(data):close() end""",
]

# Ways to define `open` and `pwrite`, given the function `write`.
DEFINITIONS = [
    "function open() return {} end pwrite = write",
    "function open(...) assert(select('#', ...) == 1) return {} end pwrite = write",
    "function open(readonly) pwrite = write return {} end",
    "function open(readonly, size) return { size = size or 1 } end assert(open(true, 2)) pwrite = write",
    "setmetatable(_G, { __index = { pwrite = write, open = function() return {} end } })",
]

CALLBACKS = f"""
function get_size(h) return {BLOCKS * BLOCK_BYTES} * (h.size or 1) end
function pread(h, count, offset)
  if offset == 0 then return compute(count) .. " " .. 10 / 2 .. " " .. calls .. (" "):rep(count) end
  return get(offset) or ("\\0"):rep(count)
end
local function write(h, data, offset) put(offset, data) end"""


def fallback(draw: random.Random, number: int) -> tuple[str, str]:
    preparation, test, is_modern = draw.choice(TESTS)
    text = f"{preparation}\n{draw.choice(FALLBACKS)}"
    text = text.replace("MODERN", f"({test})" if is_modern else f"(not ({test}))")
    text = text.replace("OLD", draw.choice(OLD_CODE)).replace("NEW", f"(x * {draw.randrange(2**62)} | 1)")
    return text.replace("FLAG", f"flag{number}").replace("STEP", f"step{number}"), f"step{number}(x)"


def script(draw: random.Random) -> str:
    """Returns a script. Its first block reports what the helpers compute, and the other blocks store data."""
    parts = [fallback(draw, number) for number in range(draw.randint(1, 6))]
    names = draw.sample(LOADED_NAMES, draw.randint(0, 5)) + ["".join(draw.choices(string.ascii_lowercase, k=12))]
    for name in names:
        definition, use = draw.choice(HELPERS)
        parts.append((definition.replace("NAME", name), use.replace("NAME", name)))
    draw.shuffle(parts)
    steps = "".join(f"  x = (x ~ {use}) & math.maxinteger\n" for _, use in parts)
    compute = f"local function compute(x)\n{steps}  return x\nend"
    definitions = [definition for definition, _ in parts]
    return "\n".join(
        ["local calls = 0", *definitions, compute, draw.choice(STORES), CALLBACKS, draw.choice(DEFINITIONS)]
    )
