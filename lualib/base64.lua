--- Encodes and decodes base64.

local core = require "splay.base64_core"

local M = {}

--- Encodes bytes as base64.
---
--- `base64.encode("hello")  --> "aGVsbG8="`
---@param bytes string
---@return string text
M.encode = core.encode

--- Decodes a base64 string. Spaces and line breaks are ignored, and padding is optional.
---
--- `base64.decode("aGVsbG8=")  --> "hello"`
---
--- Errors: returns nothing if `text` isn't valid base64.
---@param text string
---@return string? bytes nothing if `text` isn't valid base64
M.decode = core.decode

return M
