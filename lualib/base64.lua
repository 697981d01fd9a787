--- Encodes and decodes base64.
---
--- Since: 0.1

local core = require "splay.base64_core"

local M = {}

--- Encodes bytes as base64.
---
--- `base64.encode("hello")  --> "aGVsbG8="`
---@param bytes string
---@return string text
M.encode = core.encode

--- Decodes a base64 text. The function ignores spaces, line ends and missing padding.
---
--- `base64.decode("aGVsbG8=")  --> "hello"`
---
--- Errors: returns no value if the text is not base64.
---@param text string
---@return string? bytes no value if the text is not base64
M.decode = core.decode

return M
