--- Provides message digests, HMACs and random bytes through the luacrypto API.
---
--- The supported digest types are "md5", "sha1", "sha224", "sha256", "sha384", "sha512" and
--- "ripemd160". Digests are returned in hexadecimal unless `raw` is true.

--- `local d = crypto.evp.new("md5")`
--- `d:update("a"):digest("bc")  --> "900150983cd24fb0d6963f7d28e17f72"`
---@class crypto.digest
---@field update fun(self: crypto.digest, bytes: string): crypto.digest adds `bytes` to the input
---@field digest fun(self: crypto.digest, bytes?: string, raw?: boolean): string adds `bytes` and
--- returns the digest of all the input so far; you can keep adding input afterwards
---@field clone fun(self: crypto.digest): crypto.digest returns a copy with the same state
---@field reset fun(self: crypto.digest) discards all the input so far

---@class crypto
local M = require "splay.crypto_core"

--- Message digest functions.
---@class crypto.evp
M.evp = M.evp

--- Creates an object for computing a digest incrementally.
---
--- `crypto.evp.new("md5"):digest("abc")  --> "900150983cd24fb0d6963f7d28e17f72"`
---
--- Errors: raises an error if the digest type is unknown.
---@param type string digest type
---@return crypto.digest
M.evp.new = M.evp.new

--- Returns the digest of a string.
---
--- `crypto.evp.digest("sha1", "abc")  --> "a9993e364706816aba3e25717850c26c9cd0d89d"`
---
--- Errors: raises an error if the digest type is unknown.
---@param type string digest type
---@param bytes string
---@param raw? boolean if true, return raw bytes instead of hexadecimal
---@return string digest
M.evp.digest = M.evp.digest

--- Returns the digest of a string. This is luacrypto 0.3's name for `crypto.evp.digest`.
---
--- `crypto.digest("sha1", "abc")  --> "a9993e364706816aba3e25717850c26c9cd0d89d"`
---
--- Errors: raises an error if the digest type is unknown.
---@param type string digest type
---@param bytes string
---@param raw? boolean if true, return raw bytes instead of hexadecimal
---@return string digest
M.digest = M.evp.digest

--- Functions for keyed digests (HMACs), which can only be computed by someone who knows the key.
---@class crypto.hmac
M.hmac = M.hmac

--- Creates an object for computing an HMAC incrementally.
---
--- `#crypto.hmac.new("md5", "Jefe"):digest("abc")  --> 32`
---
--- Errors: raises an error if the digest type is unknown.
---@param type string digest type
---@param key string
---@return crypto.digest
M.hmac.new = M.hmac.new

--- Returns the HMAC of a string.
---
--- ```lua
--- crypto.hmac.digest("md5", "what do ya want for nothing?", "Jefe")
---   --> "750c783e6ab0b503eaa86e310a5db738"
--- ```
---
--- Errors: raises an error if the digest type is unknown.
---@param type string digest type
---@param bytes string
---@param key string
---@param raw? boolean if true, return raw bytes instead of hexadecimal
---@return string digest
M.hmac.digest = M.hmac.digest

--- Functions for generating random bytes. In a simulation, the bytes are reproducible.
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

--- Does nothing, because the random number generator doesn't need seeding.
---
--- `crypto.rand.add("some bytes")`
---@param bytes string
M.rand.add = M.rand.add

--- Does nothing, because the random number generator doesn't need seeding.
---
--- `crypto.rand.seed("some bytes")`
---@param bytes string
M.rand.seed = M.rand.seed

--- Returns whether the random number generator is ready, which it always is.
---
--- `crypto.rand.status()  --> true`
---@return boolean
M.rand.status = M.rand.status

--- Does nothing, because the module has no resources to free.
---
--- `crypto.rand.cleanup()`
---@return nil
M.rand.cleanup = M.rand.cleanup

return M
