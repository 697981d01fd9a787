--- Provides LTN12 filters for base64, quoted-printable, line endings, line wrapping and SMTP
--- dot-stuffing.
---
--- The module also exposes the native low-level filters `b64`, `unb64`, `qp`, `unqp`, `wrp`,
--- `qpwrp`, `eol` and `dot`. A low-level filter takes whatever was left over from the previous
--- call, plus a new chunk. It returns its output and the remainder to pass to the next call.
--- Omitting the chunk marks the end of the input, so `mime.b64(s)` encodes a whole string.
---
--- `mime.b64("hello")      --> "aGVsbG8="`
--- `mime.b64("hello", "")  --> "aGVs", "lo"`
local core = require "splay.mime_core"
local cycle = require("ltn12").filter.cycle

---@class mime
local M = {
  _VERSION = "MIME 1.0.3",
  --- The filter constructors that `encode` uses, indexed by name.
  ---
  --- `mime.encodet.base64()("hello!")  --> "aGVsbG8h"`
  ---@type table<string, fun(mode: string?): ltn12.Filter>
  encodet = {},
  --- The filter constructors that `decode` uses, indexed by name.
  ---
  --- `mime.decodet.base64()("aGVsbG8h")  --> "hello!"`
  ---@type table<string, fun(): ltn12.Filter>
  decodet = {},
  --- The filter constructors that `wrap` uses, indexed by name.
  ---
  --- `mime.wrapt.text(3)("abcdef")  --> "abc\r\ndef"`
  ---@type table<string, fun(length: integer?): ltn12.Filter>
  wrapt = {},
}

--- Encodes bytes as base64.
---
--- `mime.b64("hello")  --> "aGVsbG8="`
---@param left string? input left over from the previous call
---@param chunk string? the next chunk, or nil at the end of the input
---@return string? text
---@return string? left leftover input to pass to the next call
M.b64 = core.b64

--- Decodes base64.
---
--- `mime.unb64("aGVsbG8=")  --> "hello"`
---@param left string? input left over from the previous call
---@param chunk string? the next chunk, or nil at the end of the input
---@return string? bytes
---@return string? left leftover input to pass to the next call
M.unb64 = core.unb64

--- Encodes bytes as quoted-printable.
---
--- `mime.qp("\233")  --> "=E9"`
---@param left string? input left over from the previous call
---@param chunk string? the next chunk, or nil at the end of the input
---@param marker string? the line ending to output (default CRLF)
---@return string? text
---@return string? left leftover input to pass to the next call
M.qp = core.qp

--- Decodes quoted-printable.
---
--- `mime.unqp("=E9")  --> "\233"`
---@param left string? input left over from the previous call
---@param chunk string? the next chunk, or nil at the end of the input
---@return string? bytes
---@return string? left leftover input to pass to the next call
M.unqp = core.unqp

--- Wraps text to a maximum line length.
---
--- `mime.wrp(3, "abcdef", 3)  --> "abc\r\ndef", 0`
---@param left integer the number of characters that still fit on the current line
---@param chunk string? the next chunk, or nil at the end of the input
---@param length integer? characters per line (default 76)
---@return string? text
---@return integer left
M.wrp = core.wrp

--- Wraps quoted-printable text without splitting any escape sequence.
---
--- `mime.qpwrp(5, "a=E9", 5)  --> "a=E9", 1`
---@param left integer the number of characters that still fit on the current line
---@param chunk string? the next chunk, or nil at the end of the input
---@param length integer? characters per line (default 76)
---@return string? text
---@return integer left
M.qpwrp = core.qpwrp

--- Converts any platform's line endings to `marker`.
---
--- `mime.eol(0, "a\rb", "\n")  --> "a\nb", 0`
---@param last integer the previous chunk's last character if it could be part of a line ending,
--- otherwise 0
---@param chunk string? the next chunk, or nil at the end of the input
---@param marker string? the line ending to output (default CRLF)
---@return string? text
---@return integer last
M.eol = core.eol

--- Doubles any dot at the start of a line (SMTP dot-stuffing).
---
--- `mime.dot(2, ".\r\n")  --> "..\r\n", 2`
---@param state integer 2 on the first call; after that, the state returned by the previous call
---@param chunk string? the next chunk, or nil at the end of the input
---@return string? text
---@return integer state
M.dot = core.dot

local encodet, decodet, wrapt = M.encodet, M.decodet, M.wrapt

-- Returns a function that calls the entry of a table with the name in its first argument.
local function choose(entries)
  return function(name, a, b)
    if type(name) ~= "string" then name, a, b = "default", name, a end
    local make = entries[name]
    if not make then error("unknown key (" .. tostring(name) .. ")", 2) end
    return make(a, b)
  end
end

encodet["base64"] = function() return cycle(core.b64, "") end
encodet["quoted-printable"] = function(mode)
  return cycle(core.qp, "", mode == "binary" and "=0D=0A" or "\r\n")
end

decodet["base64"] = function() return cycle(core.unb64, "") end
decodet["quoted-printable"] = function() return cycle(core.unqp, "") end

wrapt["text"] = function(length)
  length = length or 76
  return cycle(core.wrp, length, length)
end
wrapt["base64"] = wrapt["text"]
wrapt["default"] = wrapt["text"]
wrapt["quoted-printable"] = function(length)
  length = length or 76
  return cycle(core.qpwrp, length, length)
end

--- Creates a filter that encodes data as "base64" or "quoted-printable". `mode` applies only to
--- quoted-printable: "text" preserves line endings, while "binary" encodes them.
---
--- `mime.encode("base64")("hello!")  --> "aGVsbG8h"`
---
--- Errors: raises "unknown key (NAME)" if the name isn't recognized.
---@param name "base64"|"quoted-printable"
---@param mode "text"|"binary"|nil
---@return ltn12.Filter
M.encode = choose(encodet)

--- Creates a filter that decodes "base64" or "quoted-printable" data.
---
--- `mime.decode("base64")("aGVsbG8h")  --> "hello!"`
---
--- Errors: raises "unknown key (NAME)" if the name isn't recognized.
---@param name "base64"|"quoted-printable"
---@return ltn12.Filter
M.decode = choose(decodet)

--- Creates a filter that wraps "text", "base64" or "quoted-printable" data into lines.
---
--- `mime.wrap("text", 3)("abcdef")  --> "abc\r\ndef"`
---
--- Errors: raises "unknown key (NAME)" if the name isn't recognized.
---@param name string? the kind of data (default "text")
---@param length integer? characters per line (default 76)
---@return ltn12.Filter
M.wrap = choose(wrapt)

--- Creates a filter that converts any platform's line endings to `marker`.
---
--- `mime.normalize("\n")("a\r\nb\rc")  --> "a\nb\nc"`
---@param marker string? the line ending to output (default CRLF)
---@return ltn12.Filter
function M.normalize(marker) return cycle(core.eol, 0, marker) end

--- Creates a filter that doubles any dot at the start of a line, as SMTP requires (dot-stuffing).
---
--- `mime.stuff()(".\r\n")  --> "..\r\n"`
---@return ltn12.Filter
function M.stuff() return cycle(core.dot, 2) end

return M
