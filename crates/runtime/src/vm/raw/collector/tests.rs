//! Compares the collector's cycles with those that LuaJIT runs by itself.

use super::*;
use crate::vm::instance::open_heap;
use crate::vm::raw::layout::Object;
use crate::vm::raw::stack::Stack;

/// `change` replaces values of all kinds at random, and at times collects by itself. `check` verifies all that are left.
const PROGRAM: &[u8] = br#"
local values, weak = {}, setmetatable({}, { __mode = "v" })
local made, finalised = 0, 0
local makers = {
  function(n) local t = { n = n, { "text " .. n } }; return function() return t[1][1]:sub(6) + t.n - n end end,
  function(n) return coroutine.wrap(function() local t = { n }; while true do coroutine.yield(t[1]) end end) end,
  function(n) local long = {}; for i = 1, 300 do long[i] = { n } end; return function() return long[300][1] end end,
  function(n) return loadstring("return " .. n) end,
  function(n)
    local proxy = newproxy(true)
    made = made + 1
    getmetatable(proxy).__gc = function() finalised = finalised + 1 end
    return function() return proxy and n end
  end,
}
function change()
  for _ = 1, math.random(4) do
    local n = math.random(400)
    values[n] = makers[math.random(#makers)](n)
    weak[n] = { n }
  end
  if math.random(700) == 1 then collectgarbage() end
end
function check()
  local proxies = 0
  for n, value in pairs(values) do
    assert(value() == n)
    if debug.getupvalue(value, 1) == "proxy" then proxies = proxies + 1 end
  end
  assert(next(weak) == nil, "garbage is left")
  assert(made - finalised == proxies, "finalisers are left")
end
"#;

#[test]
#[ignore = "full tier: slow"]
fn a_cycle_frees_all_garbage_and_nothing_else() {
    let heap = open_heap(false, Some(1)).unwrap();
    // SAFETY: the heap outlives both.
    let (stack, collector) = unsafe { (Stack::from_raw(heap.state()), Collector::new(heap.state(), 40)) };
    let call = |name| {
        stack.global(name);
        assert!(stack.protected_call(0, 0, 0), "{:?}", stack.text(-1));
    };
    assert!(stack.load(PROGRAM, c"=program"));
    stack.call(0, 0);

    let (mut cycles, mut most_segments) = (0, 0);
    for _ in 0..6000 {
        call(c"change");
        let before = heap.used();
        assert_eq!(collector.state().used_bytes, before);
        collector.collect_if_due();
        assert_segments_cover_the_list(&collector);
        if heap.used() < before {
            cycles += 1;
            most_segments = most_segments.max(collector.segments.borrow().firsts().len());
            call(c"check");
        }
    }
    assert!(cycles > 30 && most_segments > 200, "{cycles} cycles, {most_segments} segments");
}

/// Each segment begins at an object of the list, in its order. Others would lead the sweep into freed memory.
fn assert_segments_cover_the_list(collector: &Collector) {
    if collector.state().swept_chains != NO_CYCLE {
        return;
    }
    let segments = collector.segments.borrow();
    // SAFETY: no Lua code runs meanwhile.
    let next = |object: &*const Object| Some(unsafe { object.as_ref() }?.next);
    let mut list = std::iter::successors(Some(collector.state().newest), next);
    assert!(segments.firsts().iter().rev().all(|first| list.any(|object| object == *first)));
}
