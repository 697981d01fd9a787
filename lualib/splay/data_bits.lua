--- Works with bit sets stored in strings, eight bits per byte. Bits are numbered from 0, and bit 0
--- is the least significant bit of the first byte. The functions return nil and an error message if
--- an argument has an invalid value.

local core = require "splay.data_bits_core"

local M = {}

--- Inverts every bit.
---
--- `data_bits.dnot("\0")  --> "\255"`
---@param s string
---@return string
M.dnot = core.dnot

--- Returns the bitwise OR of two strings of the same length.
---
--- `data_bits.dor("\1", "\2")  --> "\3"`
---
--- Errors: `nil, "length of strings is not equal"`.
---@param a string
---@param b string
---@return string?
---@return string?
M.dor = core.dor

--- Returns the bitwise AND of two strings of the same length.
---
--- `data_bits.dand("\3", "\2")  --> "\2"`
---
--- Errors: `nil, "length of strings is not equal"`.
---@param a string
---@param b string
---@return string?
---@return string?
M.dand = core.dand

--- Counts the bits that are set.
---
--- `data_bits.cardinality("\255\1")  --> 9`
---@param s string
---@return integer
M.cardinality = core.cardinality

--- Strips trailing zero bytes from a bit set.
---
--- `data_bits.pack("\1\0\0")  --> "\1"`
---@param s string
---@return string
M.pack = core.pack

--- Pads a bit set with trailing zero bytes, reversing `pack`.
---
--- `data_bits.unpack("\1", 3)  --> "\1\0\0"`
---
--- Errors: `nil, "reason"` if the set doesn't fit in the requested length.
---@param packed string
---@param bytes integer length of the result, in bytes
---@return string?
---@return string?
M.unpack = core.unpack

--- Returns a copy of a bit set with one bit set.
---
--- `data_bits.set_bit("\0", 8)  --> nil, "invalid position"`
---
--- Errors: `nil, "invalid position"`.
---@param s string
---@param position integer bit number, starting at 0
---@return string?
---@return string?
M.set_bit = core.set_bit

--- Returns a copy of a bit set with one bit cleared.
---
--- `data_bits.unset_bit("\3", 0)  --> "\2"`
---
--- Errors: `nil, "invalid position"`.
---@param s string
---@param position integer bit number, starting at 0
---@return string?
---@return string?
M.unset_bit = core.unset_bit

--- Returns the value of a bit, 0 or 1.
---
--- `data_bits.get_bit("\2", 1)  --> 1`
---
--- Errors: `nil, "invalid position"`.
---@param s string
---@param position integer bit number, starting at 0
---@return 0|1|nil
---@return string?
M.get_bit = core.get_bit

--- Parses a bit set from a string that gives the total number of bits, followed by the positions of
--- the bits that are set.
---
--- `data_bits.from_string("16 0 9")  --> "\1\2"`
---
--- Errors: `nil, "reason"` if the text is invalid.
---@param text string
---@return string?
---@return string?
M.from_string = core.from_string

return M
