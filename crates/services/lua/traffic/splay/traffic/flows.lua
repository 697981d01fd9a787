--- Runs traffic tests over the sockets of the instance, each flow in a thread, for simulated
--- networks. The control connection is that of the native engine, so that one side can use either
--- engine.
---
--- Flows start and finish at different times, so adding up their individual rates can exceed the
--- link's capacity. A rate is therefore the total of all flows, divided by one common period.
---
--- The module `splay.traffic` loads this one.
local socket = require "socket.core"
local events = require "splay.events"
local now, warn = require("splay.misc_core").now, require("splay.layer_core").warn

local M = {}

local SECRET = "neper control port secret\0"
local MAGIC = string.char(0, 0, 0, 42)

--- Rate of datagrams without the setting `rate`, in bits per second. Sending takes no time in a
--- simulated network, so that a sender without a rate would never wait.
local DATAGRAM_RATE = 100e6

--- How long `drain` waits. The client's call for the results times out after 30 s.
local DRAIN_SECONDS = 25

local function bind(settings, port)
  local listener = assert(socket.tcp())
  listener:setoption("reuseaddr", true)
  assert(listener:bind(settings.host or "*", port))
  assert(listener:listen(128))
  return listener
end

--- Counters of one side.
local function counter(settings)
  return { settings = settings, received = 0, sent = 0, transactions = 0, timeouts = 0,
    latencies = {}, in_period = { bytes = 0, transactions = 0 } }
end

--- Extends the measured period to the present, starting it if necessary.
local function extend_period(count)
  count.last = now()
  count.first = count.first or count.last
end

--- Adds traffic to the period. Without a connection, the first datagram only starts the period,
--- because n datagrams span n - 1 intervals.
local function measure(count, bytes, transactions)
  local total = count.in_period
  if count.first then
    total.bytes, total.transactions = total.bytes + bytes, total.transactions + transactions
  end
  extend_period(count)
end

local function counted(count, bytes, transactions)
  count.received = count.received + bytes
  count.transactions = count.transactions + transactions
  measure(count, bytes, transactions)
end

local function rate(count, field)
  if count.first == count.last then return 0 end
  return count.in_period[field] / (count.last - count.first)
end

--- Returns the results under the names of the native engine.
local function figures(count)
  local settings = count.settings
  local made = { sent_bytes = count.sent, received_bytes = count.received,
    total_run_time = settings.length or 1 }
  if settings.workload:find("stream") then
    if not settings.client or settings.workload == "udp_stream" then
      made.throughput_Mbps = rate(count, "bytes") * 8 / 1e6
    end
    return made
  end
  made.num_transactions, made.throughput = count.transactions, rate(count, "transactions")
  if settings.workload == "udp_rr" and settings.client then made.timeouts = count.timeouts end
  local list = count.latencies
  if #list > 0 then
    table.sort(list)
    local sum, squares = 0, 0
    for _, value in ipairs(list) do sum = sum + value end
    local mean = sum / #list
    for _, value in ipairs(list) do squares = squares + (value - mean) ^ 2 end
    made.latency_min, made.latency_max, made.latency_mean = list[1], list[#list], mean
    made.latency_stddev = math.sqrt(squares / #list)
    for _, percentile in ipairs(settings.percentiles or {}) do
      local rank = math.max(1, math.ceil(percentile / 100 * #list))
      made["latency_p" .. tostring(percentile)] = list[rank]
    end
  end
  return made
end

-- A server's flows -----------------------------------------------------------------------------

local function serve_stream(count, connection)
  local size = count.settings.buffer_size or 16384
  -- Waits for a single byte, because a slow flow may not fill a buffer before the test is over.
  while connection:receive(1) do
    connection:settimeout(0)
    local data, _, partial = connection:receive(size - 1)
    connection:settimeout(nil)
    counted(count, 1 + #(data or partial or ""), 0)
  end
end

local function serve_requests(count, connection)
  local settings = count.settings
  local response = ("\0"):rep(settings.response_size or 1)
  connection:setoption("tcp-nodelay", true)
  while true do
    local data = connection:receive(settings.request_size or 1)
    if not data then break end
    counted(count, #data, 1)
    if not connection:send(response) then break end
    count.sent = count.sent + #response
  end
end

local function serve_datagrams(count, from)
  local response = ("\0"):rep(count.settings.response_size or 1)
  local answers = count.settings.workload == "udp_rr"
  while true do
    local data, ip, port = from:receivefrom()
    if not data then return end
    counted(count, #data, 1)
    if answers and from:sendto(response, ip, port) then count.sent = count.sent + #response end
  end
end

--- Accepts connections until the listener closes, each in a thread.
local function accept(listener, threads, serve)
  while true do
    local connection = listener:accept()
    if not connection then return end
    threads[#threads + 1] = events.thread(function() serve(connection) end)
  end
end

--- Serves control connections until all clients have finished, or the time to connect is over.
local function control(settings, listener)
  local wanted, come, finished, over = settings.clients or 1, 0, 0, {}
  local threads = {}
  threads[1] = events.thread(function()
    accept(listener, threads, function(guest)
      if come >= wanted or guest:receive(#SECRET) ~= SECRET then return guest:close() end
      come = come + 1
      guest:send(MAGIC)
      guest:receive(#MAGIC)
      guest:close()
      finished = finished + 1
      if finished == wanted then events.fire(over) end
    end)
  end)
  local patience, ok = settings.patience or 30, true
  if patience > 0 then
    ok = events.wait(over, patience)
    -- Connected clients get more time to finish.
    if not ok and come == wanted then
      ok = finished == wanted or events.wait(over, (settings.length or 1) + 600)
    end
  else
    events.wait(over)
  end
  for _, thread in ipairs(threads) do events.kill(thread) end
  return ok
end

--- Waits until a stream's packets have left the network's queues, where they would distort the next
--- test. Writing to a closed connection makes the client reset it, behind its last packet.
local function drain(count, connections)
  local began = now()
  local gap = math.max(0.1, math.min(1, 5 / rate(count, "transactions")))
  while now() < began + DRAIN_SECONDS do
    local is_busy = count.transactions > 0 and now() - count.last < gap
    for _, connection in ipairs(connections) do
      if connection and connection:send("\0") then is_busy = true end
    end
    -- Each acknowledgement has caused another reset, which is under a tenth of a segment's size.
    if not is_busy then return events.sleep((now() - began) / 10) end
    events.sleep(0.1)
  end
  warn "a traffic test left packets in a queue, which can distort the next test; shorten --queue"
end

--- Runs the server of one test.
function M.serve(settings)
  local count, threads, sockets, connections = counter(settings), {}, {}, {}
  local workload = settings.workload
  local port = settings.port or 12867
  -- A connection counts towards the period for as long as it's open, even if it has stalled.
  local function close(index)
    if not connections[index] then return end
    extend_period(count)
    connections[index]:close()
    connections[index] = false
  end
  local ok, err = pcall(function()
    sockets[1] = bind(settings, settings.control_port or 12866)
    if workload:find("^udp") then
      local from = assert(socket.udp())
      sockets[2] = from
      assert(from:setsockname(settings.host or "*", port))
      threads[1] = events.thread(function() serve_datagrams(count, from) end)
      return
    end
    sockets[2] = bind(settings, port)
    local serve = workload == "tcp_stream" and serve_stream or serve_requests
    threads[1] = events.thread(function()
      accept(sockets[2], threads, function(connection)
        local index = #connections + 1
        connections[index] = connection
        extend_period(count)
        serve(count, connection)
        close(index)
      end)
    end)
  end)
  local done = ok and control(settings, sockets[1])
  for _, connection in ipairs(connections) do
    if connection then extend_period(count) end
  end
  local results = figures(count)
  if done and settings.drains and workload:find "stream" then drain(count, connections) end
  for _, thread in ipairs(threads) do events.kill(thread) end
  for index = 1, #connections do close(index) end
  for _, one in ipairs(sockets) do one:close() end
  if not ok then return nil, (tostring(err):gsub("^.-:%d+: ", "")) end
  if not done then return nil, "control connection with 1 client(s): not there in time" end
  return results
end

-- A client's flows -----------------------------------------------------------------------------

local function connect(settings)
  local connection = assert(socket.tcp())
  connection:settimeout(10)
  local ok, err = connection:connect(settings.host, settings.port or 12867)
  if not ok then
    connection:close()
    return nil, "connect " .. settings.host .. ": " .. err
  end
  connection:settimeout(nil)
  connection:setoption("tcp-nodelay", true)
  return connection
end

--- Tells whether a flow continues: its time is not over, and the program has not stopped it.
local function goes_on(settings, ends)
  return now() < ends and not (settings.control and settings.control.stopped)
end

local function pause(settings, bytes, default)
  local speed = settings.rate or default
  if speed then events.sleep(bytes * 8 / speed) end
end

local flows = {}

function flows.tcp_stream(count, settings, ends)
  local connection, err = connect(settings)
  if not connection then return err end
  local data = ("\0"):rep(settings.buffer_size or 16384)
  while goes_on(settings, ends) do
    local sent, reason, part = connection:send(data)
    count.sent = count.sent + (sent or part or 0)
    if not sent then
      connection:close()
      return "write: " .. reason
    end
    pause(settings, #data)
  end
  connection:close()
end

--- Runs transactions one after the other. `once` runs one and returns the bytes received, or nil
--- and a reason.
local function transactions(count, ends, once)
  extend_period(count)
  while goes_on(count.settings, ends) do
    local began = now()
    local bytes, err = once()
    if not bytes then return err end
    if bytes > 0 then
      counted(count, bytes, 1)
      count.latencies[#count.latencies + 1] = count.last - began
    end
  end
  extend_period(count)
end

local function exchange(count, settings, connection)
  local request = ("\0"):rep(settings.request_size or 1)
  local sent, err = connection:send(request)
  if not sent then return nil, "write: " .. err end
  count.sent = count.sent + #request
  local data, reason = connection:receive(settings.response_size or 1)
  if not data then return nil, "read: " .. reason end
  return #data
end

function flows.tcp_rr(count, settings, ends)
  local connection, err = connect(settings)
  if not connection then return err end
  local failed = transactions(count, ends, function()
    return exchange(count, settings, connection)
  end)
  connection:close()
  return failed
end

function flows.tcp_crr(count, settings, ends)
  return transactions(count, ends, function()
    local connection, err = connect(settings)
    if not connection then return nil, err end
    local bytes, reason = exchange(count, settings, connection)
    -- A reset closes the connection. Otherwise each one would keep its port for a minute.
    connection:setoption("linger", { on = true, timeout = 0 })
    connection:close()
    return bytes, reason
  end)
end

local function udp(settings)
  local to = assert(socket.udp())
  local ok, err = to:setpeername(settings.host, settings.port or 12867)
  if not ok then return nil, err end
  return to
end

function flows.udp_stream(count, settings, ends, number)
  local to, err = udp(settings)
  if not to then return err end
  local data = ("\0"):rep(settings.buffer_size or 1400)
  -- Flows take turns. Bursts would inflate the rate between the first datagram and the last.
  pause(settings, #data * (number - 1) / (settings.flows or 1), DATAGRAM_RATE)
  while goes_on(settings, ends) do
    if to:send(data) then
      count.sent = count.sent + #data
      -- The result of this side is the amount sent.
      measure(count, #data, 0)
    end
    pause(settings, #data, DATAGRAM_RATE)
  end
  to:close()
end

function flows.udp_rr(count, settings, ends)
  local to, err = udp(settings)
  if not to then return err end
  -- A request without an answer after 1 s counts as lost.
  to:settimeout(1)
  local request = ("\0"):rep(settings.request_size or 1)
  local failed = transactions(count, ends, function()
    to:send(request)
    count.sent = count.sent + #request
    local data = to:receive()
    if data then return #data end
    count.timeouts = count.timeouts + 1
    return 0
  end)
  to:close()
  return failed
end

--- Connects to the control port of the server, and repeats failed attempts for a while.
local function control_connection(settings)
  local port = settings.control_port or 12866
  local peer = ("control connection with %s:%d: "):format(settings.host, port)
  local patience = settings.patience or 30
  local give_up = now() + (patience > 0 and patience or 30)
  while true do
    local connection = assert(socket.tcp())
    connection:settimeout(10)
    local ok, err = connection:connect(settings.host, port)
    if ok then
      connection:send(SECRET)
      local magic = connection:receive(#MAGIC)
      if magic == MAGIC then return connection end
      connection:close()
      return nil, peer .. (magic and "magic mismatch" or "the server hung up")
    end
    connection:close()
    if now() >= give_up then return nil, peer .. err end
    events.sleep(0.1)
  end
end

--- Runs a test as its client.
function M.run(settings)
  local flow = flows[settings.workload]
  if not flow then return nil, ("workload: there is no `%s`"):format(settings.workload) end
  local connection, err = control_connection(settings)
  if not connection then return nil, err end
  local count, threads, failed = counter(settings), {}, nil
  local running, over = settings.flows or 1, {}
  local ends = now() + (settings.length or 1)
  for n = 1, running do
    threads[n] = events.thread(function()
      local reason = flow(count, settings, ends, n)
      failed, running = failed or reason, running - 1
      if running == 0 then events.fire(over) end
    end)
  end
  events.wait(over)
  connection:send(MAGIC)
  connection:close()
  if failed then return nil, failed end
  return figures(count)
end

return M
