---@meta
-- Describes TLS connections (`splay.tls_core`) by hand.

--- A TLS connection, as returned by `ssl.wrap`. It supports all the methods of a TCP socket, plus
--- the ones below.
---
--- ```lua not run: requires a server with a certificate
--- local c = assert(socket.connect("localhost", 443))
--- c = assert(ssl.wrap(c, { mode = "client", cafile = "ca.pem" }))
--- ```
---@class splay.Tls: splay.Tcp
local Tls = {}

--- Performs the TLS handshake, which must succeed before you can send or receive data.
---
--- `c:dohandshake()  --> true`
--- `c:dohandshake()  --> false, "certificate verify failed (unknown issuer)"`
---
--- Errors: `false, "reason"`, where the reason is "certificate verify failed (REASON)", "tls:
--- REASON" or a network error. With a timeout of 0, it can also be "wantread" or "wantwrite".
---@async
---@return boolean ok
---@return string? reason
function Tls:dohandshake() end

--- Sets the host name that the server's certificate must match. Call this before the handshake.
---
--- `c:sni("localhost")  --> true`
---@param name string
---@return boolean set false if the handshake has already started
function Tls:sni(name) end

--- Returns the protocol version, the cipher, or a table containing both.
---
--- `c:info("protocol")  --> "TLSv1.3"`
---
--- Errors: `nil, "handshake not done"` if the handshake hasn't completed.
---@param field "protocol"|"cipher"|nil which value to return; omit it to get both
---@return string|{protocol: string, cipher: string}|nil value nil before the handshake
---@return string? reason
function Tls:info(field) end

--- Returns the application protocol negotiated through ALPN.
---
--- `c:getalpn()  --> "http/1.1"`
---@return string? protocol
function Tls:getalpn() end

--- Returns one of the peer's certificates in DER format. The first is the peer's own certificate,
--- and the others make up its chain.
---
--- `#c:peercertificate()  --> 512`
---
--- Errors: `nil, "reason"` if there is no certificate at that position.
---@param n integer? position in the chain, default 1
---@return string? der nil if there is no certificate at that position
---@return string? reason
function Tls:peercertificate(n) end

--- Returns what a pending operation is waiting for: "read", "write" or "nothing".
---
---
--- `c:want()  --> "nothing"`
---@return string
function Tls:want() end
