-- Signed echo broadcast: node 1 broadcasts a value, and no two nodes may deliver different ones.
require "splay.base"
local messages, signatures = require "splay.messages", require "splay.signatures"
local check = require "splay.check"

local quorum = tonumber(arg and arg[1]) or math.floor(job.total / 2) + 1
local proposal = math.random(1000) -- only node 1's proposal is used
local echoes, echoed, delivered = {}, nil, nil

local function send_to_all(...)
  for _, node in ipairs(messages.nodes()) do messages.send(node, ...) end
end

local function is_certified(value, certificate)
  local signers = 0
  for position, signature in pairs(certificate) do
    if signatures.verify(position, value, signature) then signers = signers + 1 end
  end
  return signers >= quorum
end

-- Each node signs only the first value it receives.
function messages.on.propose(sender, value)
  if sender.position ~= 1 then return end
  echoed = echoed or value
  if value == echoed then messages.send(sender, "echo", signatures.sign(value)) end
end

function messages.on.echo(sender, signature)
  if signatures.verify(sender, proposal, signature) then echoes[sender.position] = signature end
end

function messages.on.final(_, value, certificate)
  if not delivered and is_certified(value, certificate) then delivered = value end
end

check.assume_no("crash restart", "nodes keep their echoes in memory")
check.expose(function() return { delivered = delivered } end)
check.global("all deliver the same value", function(nodes)
  local first
  for _, node in ipairs(nodes) do
    local value = node.state and node.state.delivered
    if value and first and value ~= first then return false, first .. " and " .. value end
    first = first or value
  end
  return true
end)

events.run(function()
  while job.position == 1 do
    events.sleep(0.5)
    if misc.size(echoes) < quorum then
      send_to_all("propose", proposal)
    else
      send_to_all("final", proposal, echoes)
    end
  end
end)
