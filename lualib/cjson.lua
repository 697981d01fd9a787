--- Encodes and decodes JSON through the lua-cjson 2.1 API.
---
--- Each copy of the module has its own settings, and `cjson.new()` creates a new copy. Call a
--- configuration function without arguments to read the current setting, or with an argument to
--- change the setting and return its new value.

---@class cjson
---@field null lightuserdata the Lua value that stands for JSON null
---@field _NAME string
---@field _VERSION string
local M = require("splay.cjson_core").new()

--- Encodes a value as JSON. A table whose keys are all positive integers becomes an array. Any
--- other table, including `{}`, becomes an object.
---
--- `cjson.encode({ 1, "two", cjson.null })  --> '[1,"two",null]'`
---
--- Errors: raises "Cannot serialise ..." if JSON can't represent the value. `cjson.safe` returns
--- nil and the error message instead.
---@param value any
---@return string
M.encode = M.encode

--- Decodes a JSON string.
---
--- `cjson.decode('{"a":[1,2]}')  --> { a = { 1, 2 } }`
---
--- Errors: raises "Expected ... but found ... at character N". `cjson.safe` returns nil and the
--- error message instead.
---@param text string
---@return any
M.decode = M.decode

--- Creates an independent copy of the module with the default settings.
---
--- ```lua
--- local strict = cjson.new()
--- strict.encode_max_depth(2)
--- strict.encode({ { { } } })  --> error excessive depth
--- ```
---@return cjson
M.new = M.new

--- Sets how `encode` handles sparse arrays. An array counts as sparse if its highest index is
--- greater than `safe` and also greater than `ratio` times the number of elements. If `convert` is
--- true, `encode` writes a sparse array as an object; otherwise, it raises an "excessively sparse"
--- error. A `ratio` of 0 disables the check.
---
--- `cjson.encode_sparse_array(true)  --> true, 2, 10`
---@param convert? boolean if true, encode sparse arrays as objects
---@param ratio? integer maximum ratio of the highest index to the number of elements
---@param safe? integer an array is never considered sparse unless its highest index exceeds this
--- value
---@return boolean
---@return integer
---@return integer
M.encode_sparse_array = M.encode_sparse_array

--- Sets the maximum nesting depth that `encode` accepts.
---
--- `cjson.encode_max_depth()  --> 1000`
---@param depth? integer
---@return integer
M.encode_max_depth = M.encode_max_depth

--- Sets the maximum nesting depth that `decode` accepts.
---
--- `cjson.decode_max_depth(20)  --> 20`
---@param depth? integer
---@return integer
M.decode_max_depth = M.decode_max_depth

--- Sets how many significant digits `encode` writes for numbers, up to 17.
---
--- `cjson.encode_number_precision()  --> 14`
---@param digits? integer
---@return integer
M.encode_number_precision = M.encode_number_precision

--- Has no effect, because the module always reuses its encoding buffer.
---
--- `cjson.encode_keep_buffer()  --> true`
---@param keep? boolean
---@return boolean
M.encode_keep_buffer = M.encode_keep_buffer

--- Sets how `encode` handles NaN and infinity. With false it raises an error, with true it writes
--- them out, and with "null" it writes null in their place.
---
--- `cjson.encode_invalid_numbers("null")  --> "null"`
---@param setting? boolean|"null"
---@return boolean|"null"
M.encode_invalid_numbers = M.encode_invalid_numbers

--- Sets whether `decode` accepts NaN, infinity and hexadecimal numbers.
---
--- `cjson.decode_invalid_numbers()  --> true`
---@param accept? boolean
---@return boolean
M.decode_invalid_numbers = M.decode_invalid_numbers

return M
