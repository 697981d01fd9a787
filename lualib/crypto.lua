--- Computes digests and keyed digests (HMAC), and returns random bytes, with the interface of
--- luacrypto.
---
--- The digest types are "md5", "sha1", "sha224", "sha256", "sha384", "sha512" and "ripemd160".
--- Digests are hexadecimal, unless `raw` is true.
---
--- Since: 0.1

--- `local d = crypto.evp.new("md5")`
--- `d:update("a"):digest("bc")  --> "900150983cd24fb0d6963f7d28e17f72"`
---@class crypto.digest
---@field update fun(self: crypto.digest, bytes: string): crypto.digest adds bytes to the digest
---@field digest fun(self: crypto.digest, bytes?: string, raw?: boolean): string adds bytes and
--- returns the digest of all bytes so far; the program can add more afterwards
---@field clone fun(self: crypto.digest): crypto.digest copies the object with its state
---@field reset fun(self: crypto.digest) removes all bytes

---@class crypto
local M = require "splay.crypto_core"

--- Functions for digests.
---@class crypto.evp
M.evp = M.evp

--- Creates an object that computes a digest step by step.
---
--- `crypto.evp.new("md5"):digest("abc")  --> "900150983cd24fb0d6963f7d28e17f72"`
---
--- Errors: raises an error for an unknown type.
---@param type string digest type
---@return crypto.digest
M.evp.new = M.evp.new

--- Returns the digest of a string.
---
--- `crypto.evp.digest("sha1", "abc")  --> "a9993e364706816aba3e25717850c26c9cd0d89d"`
---
--- Errors: raises an error for an unknown type.
---@param type string digest type
---@param bytes string
---@param raw? boolean true: return bytes, not hexadecimal digits
---@return string digest
M.evp.digest = M.evp.digest

--- Returns the digest of a string: the name that luacrypto 0.3 has for `crypto.evp.digest`.
---
--- `crypto.digest("sha1", "abc")  --> "a9993e364706816aba3e25717850c26c9cd0d89d"`
---
--- Errors: raises an error for an unknown type.
---
--- Since: 0.2
---@param type string digest type
---@param bytes string
---@param raw? boolean true: return bytes, not hexadecimal digits
---@return string digest
M.digest = M.evp.digest

--- Functions for keyed digests (HMAC). Only programs with the key can compute them.
---@class crypto.hmac
M.hmac = M.hmac

--- Creates an object that computes a keyed digest step by step.
---
--- `#crypto.hmac.new("md5", "Jefe"):digest("abc")  --> 32`
---
--- Errors: raises an error for an unknown type.
---@param type string digest type
---@param key string
---@return crypto.digest
M.hmac.new = M.hmac.new

--- Returns the keyed digest of a string.
---
--- ```lua
--- crypto.hmac.digest("md5", "what do ya want for nothing?", "Jefe")
---   --> "750c783e6ab0b503eaa86e310a5db738"
--- ```
---
--- Errors: raises an error for an unknown type.
---@param type string digest type
---@param bytes string
---@param key string
---@param raw? boolean true: return bytes, not hexadecimal digits
---@return string digest
M.hmac.digest = M.hmac.digest

--- Functions for random bytes. A simulation repeats them.
---@class crypto.rand
M.rand = M.rand

--- Returns random bytes.
---
--- `#crypto.rand.bytes(16)  --> 16`
---@param n integer number of bytes
---@return string bytes
M.rand.bytes = M.rand.bytes

--- Returns random bytes, like `bytes`.
---
--- `#crypto.rand.pseudo_bytes(16)  --> 16`
---@param n integer number of bytes
---@return string bytes
M.rand.pseudo_bytes = M.rand.pseudo_bytes

--- Has no effect, because the source of random bytes needs no seed.
---
--- `crypto.rand.add("some bytes")`
---@param bytes string
M.rand.add = M.rand.add

--- Has no effect, because the source of random bytes needs no seed.
---
--- `crypto.rand.seed("some bytes")`
---@param bytes string
M.rand.seed = M.rand.seed

--- Tells whether the source of random bytes is ready. It always is.
---
--- `crypto.rand.status()  --> true`
---@return boolean
M.rand.status = M.rand.status

--- Has no effect, because the module allocates nothing.
---
--- `crypto.rand.cleanup()`
---@return nil
M.rand.cleanup = M.rand.cleanup

return M
