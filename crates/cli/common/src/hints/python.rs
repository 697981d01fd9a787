//! The Lua equivalents of names from Python.

/// Advice for a global that only exists in Python.
pub fn global(name: &str) -> Option<&'static str> {
    Some(match name {
        "True" | "False" => "Lua writes `true` and `false` in lower case",
        "None" | "null" => "Lua calls it `nil`",
        "len" => "use `#x` for the length of a list or string, and `misc.size(t)` for a dict or set",
        "range" => "to count from 1 to n, write `for i = 1, n do`",
        "enumerate" => "write `for i, x in ipairs(list) do`",
        "zip" => "write `for i = 1, #a do`, and use `a[i]` and `b[i]`",
        "reversed" => "to walk a list backwards, write `for i = #list, 1, -1 do`",
        "str" | "repr" => "use `tostring(x)`; print a table with `require(\"splay.utils\").print_r(t)`",
        "int" | "float" | "round" => "use `tonumber(s)` to parse a string, and `math.floor(x)` to round down",
        "list" | "dict" | "set" | "tuple" | "deque" | "defaultdict" | "Counter" => {
            "a table, `{}`, serves as a list, dict or set"
        }
        "min" | "max" | "abs" | "pow" => {
            "it's in the `math` library: `math.min`, `math.max`, `math.abs`, `math.pow`"
        }
        "sum" | "any" | "all" | "map" | "filter" => "Lua has no such function, so write a loop",
        "sorted" => "`table.sort(list)` sorts a list in place",
        "isinstance" => "compare `type(x)` with a name such as \"number\" or \"table\"",
        "time" | "sleep" => "use `events.sleep(seconds)` to wait, and `misc.time()` to read the clock",
        "random" | "randint" => "use `math.random(1, n)`, or `misc.random_pick(list)` to choose an element",
        "open" => "use `io.open`",
        "exit" | "quit" | "sys" => "use `os.exit(status)` to exit; the program's arguments are in `arg`",
        "import" => "load a module with `local name = require \"name\"`",
        "raise" | "Exception" | "ValueError" => "raise an error with `error(\"message\")`",
        "try" | "except" | "finally" => "catch errors with `local ok, reason = pcall(function() ... end)`",
        "lambda" => "write an anonymous function as `function(x) return x + 1 end`",
        "self" => "only a function that's defined with a colon gets `self`: `function object:method()`",
        "__name__" => "a Lua file simply runs from top to bottom, so leave out this test",
        "f" => "Lua has no f-strings; write `string.format(\"%s of %s\", a, b)`",
        _ => return None,
    })
}

/// Advice for a method or attribute of Python's lists, dicts, sets or strings.
pub fn method(name: &str) -> Option<&'static str> {
    Some(match name {
        "append" | "push" | "insert" => {
            "tables have no methods; append to a list with `table.insert(list, value)`"
        }
        "extend" | "update" => "tables have no methods; `misc.merge(a, b)` returns the two tables combined",
        "pop" | "popleft" => {
            "tables have no methods; use `table.remove(list)`, or `table.remove(list, 1)` for the first element"
        }
        "remove" | "discard" => {
            "tables have no methods; use `table.remove(list, index)` for a list, or `t[key] = nil` for a dict or set"
        }
        "add" => "tables have no methods; add to a set with `set[value] = true`",
        "get" | "setdefault" => "tables have no methods; write `t[key] or default`",
        "keys" | "values" | "items" => "tables have no methods; write `for key, value in pairs(t) do`",
        "sort" => "tables have no methods; use `table.sort(list)`",
        "copy" => "tables have no methods; use `misc.dup(t)`",
        "clear" => "tables have no methods; assign a new table, `{}`",
        "index" | "contains" => {
            "tables have no methods; search a list with a loop, or test a key with `t[key] ~= nil`"
        }
        "length" | "len" | "size" | "count" => return global("len"),
        "join" => "use `table.concat(list, separator)`",
        "split" => "use `misc.split(text, separator)`",
        "strip" => "use `text:match(\"^%s*(.-)%s*$\")`",
        "replace" => "use `text:gsub(pattern, replacement)`",
        "startswith" => "write `text:sub(1, #prefix) == prefix`",
        "endswith" => "write `text:sub(-#suffix) == suffix`",
        "sleep" => return global("sleep"),
        "randint" | "choice" => return global("random"),
        "inf" => "Lua calls it `math.huge`",
        "round" => "write `math.floor(x + 0.5)`",
        _ => return None,
    })
}

/// Advice for a line with a docstring. Depending on what precedes it, Lua either rejects it or reads it as a call.
pub(super) fn triple_quotes(line: &str) -> Option<&'static str> {
    let hint = "write a long comment as `--[[ ... ]]`, and a long string as `[[ ... ]]`";
    (line.contains("\"\"\"") || line.contains("'''")).then_some(hint)
}
