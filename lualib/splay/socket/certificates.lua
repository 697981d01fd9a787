--- Finds the certificates of servers and clients for `splay.nbd` and `splay.objstore`. They come
--- from the program, or from a folder whose files have the names of libnbd and qemu.
local ssl = require "ssl"

local M = {}

--- Makes the context of a server for `ssl.wrap`. With `cafile`, clients need a certificate.
---@param given table `certificate` and `key`, or `certificate_pem` and `key_pem`; `cafile`
---@return ssl.Context? context nil if a certificate is invalid
---@return string? reason
function M.context(given)
  return ssl.newcontext {
    mode = "server", certificate = given.certificate, key = given.key, cafile = given.cafile,
    certificate_pem = given.certificate_pem, key_pem = given.key_pem,
    verify = given.cafile and { "peer", "fail_if_no_peer_cert" } or "none",
    server_name = "localhost",
  }
end

--- Returns the files of a server in a folder.
---@param folder string
---@param verify boolean? true: clients need a certificate
---@return table
function M.of_server(folder, verify)
  return {
    certificate = folder .. "/server-cert.pem", key = folder .. "/server-key.pem",
    cafile = verify and folder .. "/ca-cert.pem" or nil,
  }
end

--- Returns the files of a client in a folder: its trusted authorities and, if present, its own
--- certificate.
---@param folder string
---@return table
function M.of_client(folder)
  local own = folder .. "/client-cert.pem"
  local file = io.open(own)
  if file then file:close() end
  return {
    cafile = folder .. "/ca-cert.pem", certificate = file and own or nil,
    key = file and folder .. "/client-key.pem" or nil,
  }
end

return M
