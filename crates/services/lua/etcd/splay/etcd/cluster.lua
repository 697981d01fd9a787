--- Discovers a cluster's members and fails over between them. This file is part of `splay.etcd`.
---
--- A write that reached a member may have taken effect even if no response arrives, and repeating
--- a watch elsewhere could skip a change. The client therefore repeats only plain reads, and
--- requests that it couldn't send at all. After any other failure it reports the error, and sends
--- its next request to another member.
local transport = require "splay.etcd.transport"

local M = {}

--- Maximum number of redirects to follow for one request.
local MOST_REDIRECTIONS = 5

--- Where to ask for the members: etcd's client port, etcd 0.4's peer port, and etcd's peer port.
local MEMBER_LISTS = {
  { "keys", "/v2/members" }, { "admin", "/v2/admin/machines" }, { "admin", "/members" },
}

local function add_endpoints(list, urls)
  for _, address in ipairs(type(urls) == "table" and urls or { urls }) do
    list[#list + 1] = type(address) == "string" and transport.endpoint(address) or nil
  end
end

--- Asks for the cluster's members, and stores their endpoints in `cli.others`.
---@async
---@param cli table
---@return boolean known
---@return string? reason
function M.discover(cli)
  local reason
  local unreachable = {}
  for _, source in ipairs(MEMBER_LISTS) do
    local where = cli[source[1]]
    local answer
    if not unreachable[where.address] then
      answer, reason = transport.once(where, {
        method = "GET", target = source[2], timeout = cli.timeout, headers = cli.headers,
      })
    end
    if not answer then
      unreachable[where.address] = true
    elseif answer.status ~= 200 or type(answer.body) ~= "table" then
      reason = "status " .. answer.status
    else
      local members = answer.body.members or answer.body
      -- A lone server often advertises localhost, which is another machine for a remote client.
      if #members == 1 and source[1] == "keys" then members = {} end
      cli.others = { keys = {}, admin = {} }
      for _, member in ipairs(members) do
        add_endpoints(cli.others.keys, member.clientURLs or member.clientURL)
        add_endpoints(cli.others.admin, member.peerURLs or member.peerURL)
      end
      return true
    end
  end
  return false, reason
end

-- Returns the first untried member after `failed`. Going round in order reaches a healthy member
-- even if each request only gets one attempt.
local function next_member(members, failed, tried)
  local start = 0
  for i, member in ipairs(members) do
    if member.address == failed.address then start = i end
  end
  for step = 0, #members - 1 do
    local member = members[(start + step) % #members + 1]
    if not tried[member.address] then
      member.authorization = member.authorization or failed.authorization
      return member
    end
  end
end

--- Sends a request to the client's current member, and to other members if that's safe.
---@async
---@param cli table
---@param which "keys"|"admin"
---@param ask table a request, as for `transport.once`
---@return table? answer nil if the request fails
---@return string? reason
function M.send(cli, which, ask)
  local is_watch = ask.target:find("[?&]wait=true")
  local is_read = ask.method == "GET" and not is_watch
  local first = cli[which]
  local where, tried, redirects = first, {}, 0
  while true do
    tried[where.address] = true
    local answer, reason, connected = transport.once(where, ask)
    local location = answer and answer.status == 307 and answer.header.location
    local following
    if location and redirects < MOST_REDIRECTIONS then
      redirects = redirects + 1
      following = transport.endpoint(location)
    elseif answer and answer.status < 500 then
      if where ~= first then cli[which], answer.failover = where, where.address end
    elseif not (is_watch and connected and reason == "timeout") then
      following = next_member(cli.others and cli.others[which] or {}, where, tried)
      if following and (answer or connected) and not is_read then
        -- Another thread may have found a healthy member in the meantime.
        if cli[which] == first then cli[which] = following end
        following = nil
      end
    end
    if not following then return answer, reason end
    where = following
  end
end

return M
