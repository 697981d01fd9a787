//! The order of `pairs` and printed identities depend only on the seed and on what the program has done to its tables.

use std::alloc::{Layout, alloc, dealloc, realloc};
use std::collections::{HashMap, HashSet};
use std::ffi::{CStr, CString, c_void};
use std::hash::{DefaultHasher, Hasher};

use mlua_sys::{LUA_OK, lua_close, lua_pcall, lua_pushnumber, lua_tostring, luaL_loadstring, luaL_openlibs};
use splay_luajit::keys::{splay_keys, splay_new_state, splay_siphash};

unsafe extern "C" fn allocate(_: *mut c_void, block: *mut c_void, old: usize, new: usize) -> *mut c_void {
    let layout = |size| Layout::from_size_align(size, 16).unwrap();
    // SAFETY: LuaJIT passes the size with which it allocated the block.
    unsafe {
        match (block.is_null(), new) {
            (true, 0) => block,
            (true, _) => alloc(layout(new)).cast(),
            (false, 0) => {
                dealloc(block.cast(), layout(old));
                std::ptr::null_mut()
            }
            (false, _) => realloc(block.cast(), layout(old), new).cast(),
        }
    }
}

/// Runs a chunk in a new state, and returns its string.
fn run(seed: Option<u64>, chunk: &str, arguments: &[u32]) -> String {
    let chunk = CString::new(chunk).unwrap();
    // SAFETY: the state is open until the end, and every chunk of this test leaves one string.
    unsafe {
        let state = splay_new_state(allocate, std::ptr::null_mut(), seed.as_ref());
        (*splay_keys(state)).own.instance.set(1);
        luaL_openlibs(state);
        let mut status = luaL_loadstring(state, chunk.as_ptr());
        if status == LUA_OK {
            for argument in arguments {
                lua_pushnumber(state, f64::from(*argument));
            }
            status = lua_pcall(state, arguments.len() as i32, 1, 0);
        }
        let text = CStr::from_ptr(lua_tostring(state, -1)).to_string_lossy().into_owned();
        lua_close(state);
        assert_eq!(status, LUA_OK, "{text} (arguments: {arguments:?})");
        text
    }
}

fn compare_disturbed_runs(programs: std::ops::Range<u32>) {
    let generator = include_str!("table_programs.lua");
    for program in programs {
        let quiet = run(Some(program.into()), generator, &[program, 0]);
        for disturbance in 1..4 {
            let disturbed = run(Some(program.into()), generator, &[program, disturbance]);
            assert!(quiet == disturbed, "program {program} changes with disturbance {disturbance}: {quiet}");
        }
    }
}

#[test]
fn allocations_the_collector_and_the_compiler_change_no_table() {
    compare_disturbed_runs(1..120);
}

/// On other processors, the compiler loses the sign of -0, so simulations don't turn it on by themselves.
#[cfg(target_arch = "x86_64")]
fn compare_compiled_values(programs: std::ops::Range<u32>) {
    for program in programs {
        assert_eq!(run(Some(1), include_str!("value_programs.lua"), &[program]), "same", "program {program}");
    }
}

#[test]
#[cfg(target_arch = "x86_64")]
fn compiled_code_computes_what_the_interpreter_does() {
    compare_compiled_values(1..300);
}

mod long {
    #[test]
    #[cfg(target_arch = "x86_64")]
    #[ignore = "long tier"]
    fn compiled_code_computes_what_the_interpreter_does() {
        super::compare_compiled_values(300..20_000);
    }

    #[test]
    #[ignore = "long tier"]
    fn allocations_the_collector_and_the_compiler_change_no_table() {
        super::compare_disturbed_runs(120..5000);
    }
}

/// A chunk that returns the order of 20 keys. `key` is an expression of `i`.
fn order_of(key: &str) -> String {
    format!(
        "local t, order = {{}}, {{}}
        for i = 1, 20 do t[{key}] = i end
        for _, i in pairs(t) do order[#order + 1] = i end
        return table.concat(order, ' ')"
    )
}

#[test]
fn seeds_sample_different_orders_and_a_state_without_one_has_a_secret() {
    for key in ["'key ' .. i", "{}"] {
        let chunk = order_of(key);
        let seeded: HashSet<String> = (0..10).map(|seed| run(Some(seed), &chunk, &[])).collect();
        let secret: HashSet<String> = (0..10).map(|_| run(None, &chunk, &[])).collect();
        assert_eq!((seeded.len(), secret.len()), (10, 10), "{key}");
    }
}

#[test]
fn a_seed_gives_the_same_order_on_every_machine() {
    assert_eq!(
        run(Some(1), &order_of("'key ' .. i"), &[]),
        "14 2 4 15 16 7 17 19 12 10 9 20 18 6 13 5 11 3 1 8"
    );
    assert_eq!(run(Some(1), &order_of("{}"), &[]), "5 2 19 1 3 16 15 6 9 10 7 20 17 8 18 4 14 12 11 13");
}

#[test]
fn printing_and_compiling_reorder_nothing() {
    let printed =
        "(function(t) loadstring 'return { 1 }, 2LL' return tostring {} and ('%p'):format(t) and t end) {}";
    assert_eq!(run(Some(1), &order_of(printed), &[]), run(Some(1), &order_of("{}"), &[]));
}

#[test]
fn an_object_keeps_its_printed_number_and_no_other_gets_it() {
    let chunk = "local kept, seen = {}, {}
        local first = tostring(kept)
        for i = 1, 1000 do
          local text = tostring {}
          assert(not seen[text], text)
          seen[text] = true
          if i % 10 == 0 then collectgarbage() end
        end
        return table.concat({ first, tostring(kept), ('%p'):format(kept), tostring(function() end) }, ' ')";
    assert_eq!(
        run(Some(1), chunk, &[]),
        "table: 0x01000001 table: 0x01000001 0x01000001 function: 0x010003ea"
    );
}

#[test]
fn an_object_that_was_a_key_can_be_collected() {
    let chunk = "local set, weak = {}, setmetatable({}, { __mode = 'v' })
        local function add_and_remove() local object = {} weak[1], set[object] = object, true set[object] = nil end
        add_and_remove()
        collectgarbage()
        return tostring(weak[1])";
    assert_eq!(run(Some(1), chunk, &[]), "nil");
}

/// A new object often gets the address of a key that has just been collected.
#[test]
fn a_new_object_is_not_mistaken_for_a_dead_key() {
    let chunk = "for _, mode in ipairs { '', 'k', 'v', 'kv' } do
          local t = setmetatable({}, { __mode = mode })
          for i = 1, 2000 do
            local object = {}
            t[object] = i
            assert(({ [object] = true })[object] and t[object] == i, mode)
            if i % 2 == 0 or not mode:find 'k' then t[object] = nil end
            if i % 3 == 0 then collectgarbage() end
          end
        end
        return 'found'";
    assert_eq!(run(Some(1), chunk, &[]), "found");
}

#[test]
fn compiled_code_finds_a_constant_that_becomes_a_key_later() {
    let chunk = "local t, found = {}, 0
        local function object() end
        for i = 1, 100 do t['k' .. i] = true end
        local function look() for _ = 1, 1000 do if t[object] then found = found + 1 end end end
        look()
        t[object] = true
        look()
        return tostring(found)";
    assert_eq!(run(Some(1), chunk, &[]), "1000");
}

#[test]
fn a_string_that_returns_finds_its_old_slot_whether_or_not_it_was_collected() {
    let chunk = "local collects, t, order = ... == 1, {}, {}
        for round = 1, 2000 do
          t['client ' .. math.random(40)] = math.random(2) == 1 and round or nil
          if round % 20 == 0 then
            if collects then collectgarbage() end
            for _, since in pairs(t) do order[#order + 1] = since end
          end
        end
        return table.concat(order, ' ')";
    assert!(run(Some(1), chunk, &[0]) == run(Some(1), chunk, &[1]));
}

#[test]
fn removed_strings_are_freed() {
    let chunk = "local sets = { {}, setmetatable({}, { __mode = 'k' }), setmetatable({}, { __mode = 'v' }) }
        for number, set in ipairs(sets) do
          for i = 1, 100 do set[('x'):rep(10000) .. number .. i] = true end
          for key in pairs(set) do set[key] = nil end
        end
        collectgarbage()
        return tostring(collectgarbage 'count')";
    for seed in [Some(1), None] {
        let kilobytes: f64 = run(seed, chunk, &[]).parse().unwrap();
        assert!(kilobytes < 200.0, "{kilobytes} kB of the 3,000 are left");
    }
}

/// An emptied slot only remembers a hash.
#[test]
fn strings_with_one_hash_find_the_same_slots_whether_or_not_they_were_collected() {
    let seed = 1;
    let key = hash_seed(seed);
    let hash_of = |number: u32| {
        let text = format!("key {number}");
        // SAFETY: the text has this length.
        unsafe { splay_siphash(&key, text.as_ptr(), text.len()) as u32 | 1 << 31 }
    };
    let mut numbers = HashMap::new();
    let (first, second) =
        (0..).find_map(|number| Some((numbers.insert(hash_of(number), number)?, number))).unwrap();
    let chunk = "local collects, first, second = ...
        local t, order, numbers = {}, {}, { first, second, first, second, 1, 2, 3 }
        for round = 1, 3000 do
          t['key ' .. numbers[math.random(7)]] = math.random(3) == 1 and round or nil
          if round % 3 == 0 and collects == 1 then collectgarbage() end
          for _, since in pairs(t) do order[#order + 1] = since end
          if round % 30 == 0 then t = {} end
        end
        return table.concat(order, ' ')";
    assert!(run(Some(seed), chunk, &[0, first, second]) == run(Some(seed), chunk, &[1, first, second]));
}

/// The key with which a state hashes its strings.
fn hash_seed(seed: u64) -> [u64; 2] {
    // SAFETY: the state is open until the end.
    unsafe {
        let state = splay_new_state(allocate, std::ptr::null_mut(), Some(&seed));
        let key = (*splay_keys(state)).seed;
        lua_close(state);
        key
    }
}

/// LuaJIT only gives up on a loop after about 60,000 iterations, which the generated programs don't reach.
#[test]
fn a_walk_that_the_compiler_gives_up_on_still_continues_from_its_slot() {
    let chunk = "if ... == 0 then jit.off() end
        local visits = 0
        for round = 1, 20000 do
          local t, added = { a = 1, b = 2, c = 3, d = 4 }, 0
          for key, value in pairs(t) do
            visits = (visits * 7 + (function() return value end)()) % 1000003
            added = added + 1
            if added < 6 then t[key .. round % 10] = added end
          end
        end
        return tostring(visits)";
    assert_eq!(run(Some(1), chunk, &[0]), run(Some(1), chunk, &[1]));
}

#[test]
fn compiled_code_finds_the_same_border_in_a_list_with_holes() {
    let chunk = "if ... == 0 then jit.off() end
        local lengths = {}
        for i = 1, 300 do
          local t = { 1, nil, nil, 4, nil, nil, nil, i, nil }
          t[8] = nil
          t[4], t[3] = nil, 3
          t[#t + 1] = i
          lengths[i] = #t
        end
        return table.concat(lengths)";
    assert_eq!(run(Some(1), chunk, &[0]), run(Some(1), chunk, &[1]));
}

#[test]
fn keys_are_hashed_with_siphash() {
    let bytes: Vec<u8> = (0..70).map(|byte| byte * 3).collect();
    for length in 0..bytes.len() {
        // The standard library's hasher is SipHash-1-3 with a key of 0.
        let mut reference = DefaultHasher::new();
        reference.write(&bytes[..length]);
        // SAFETY: the slice has that many bytes.
        assert_eq!(unsafe { splay_siphash(&[0, 0], bytes.as_ptr(), length) }, reference.finish(), "{length}");
    }
}
