--- Serves a script of nbdkit for the command `splay nbd`. The command reads the output lines. It
--- handles files, processes and exit statuses.

local nbd = require "splay.nbd"
local events = require "splay.events"
local host53 = require("splay.nbd_core").host53
local outlines = require "splay.nbd.outline"
local scripts = require "splay.nbd.script"

local M = {}

-- Begins the line with the port for the command. No output of a script begins like this.
local READY = "\0ready "

-- How long to wait for callbacks when the server stops, and how often to check on them.
local CLOSE_SECONDS, CLOSE_INTERVAL = 8, 0.005

local function complain(text) io.stderr:write("splay nbd: " .. text .. "\n") end

local function give_up(status, text)
  complain(text)
  os.exit(status)
end

-- The exit status for an error of `nbd.load`, as in `splay nbd --help`.
local function status_of(reason)
  return reason:find("^could not parse ") and 4 or 1
end

-- Returns the file that a call loads, if the call names it.
local function loaded_file(outline, call)
  local function name_of(node) return node and node.symbol and node.symbol.name end
  local loader, argument = name_of(call.callee), call.arguments[1]
  if loader == "pcall" or loader == "xpcall" then
    loader, argument = name_of(argument), call.arguments[#call.arguments]
  end
  if name_of(argument) then argument = argument.symbol[1] end
  local name = argument and argument.text
  if loader == "dofile" or loader == "loadfile" then return name end
  if loader ~= "require" or not name then return nil end
  -- The script may add any of its strings to `package.path`.
  local templates = ""
  for _, text in ipairs(outline.texts) do
    if text:find "%?.*%.lua" then templates = templates .. text .. ";" end
  end
  return host53("find", name, templates)
end

-- Outlines a script together with the files that it loads, because they share their globals.
local function outline_with_modules(source, script)
  local outline, is_added = outlines.new(), { [script] = true }
  outlines.add(outline, scripts.without_header(source))
  -- The list grows as files are added.
  for _, call in ipairs(outline.calls) do
    local file = loaded_file(outline, call)
    local module = file and not is_added[file] and scripts.read(file)
    if module then
      is_added[file] = true
      outlines.add(outline, scripts.without_header(module))
    end
  end
  return outline
end

-- Loads a script on the interpreter that `--lua` names.
local function load_script(script, parameters, options)
  local source, unreadable = scripts.read(script)
  if not source then give_up(3, unreadable) end
  local interpreter =
    options.lua == "luajit" and require "splay.nbd.luajit" or require "splay.nbd.lua53"
  local outline = outline_with_modules(source, script)
  local plugin, reason =
    scripts.load(interpreter, source, script, parameters, options.dump, outline)
  if not plugin then give_up(status_of(reason), reason) end
  return plugin, interpreter
end

local function dump(plugin, interpreter)
  local print = interpreter.print
  print("name=lua")
  print("lua_version=" .. interpreter.version)
  print("thread_model=" .. (plugin.parallel and "parallel" or "serialize_all_requests"))
  local names = {}
  for name, f in pairs(plugin) do
    if type(f) == "function" and name ~= "dump_plugin" then names[#names + 1] = name end
  end
  table.sort(names)
  for _, name in ipairs(names) do print("has_" .. name .. "=1") end
  if plugin.dump_plugin then plugin.dump_plugin() end
end

local DESCRIBED = {
  open = { "readonly" },
  pread = { false, "count", "offset" }, pwrite = { false, "count", "offset" },
  trim = { false, "count", "offset" }, cache = { false, "count", "offset" },
  zero = { false, "count", "offset", "may_trim" }, extents = { false, "count", "offset" },
}

local function logged(name, f)
  if type(f) ~= "function" then return f end
  return function(...)
    local line = "debug: " .. name
    for i, argument in ipairs(DESCRIBED[name] or {}) do
      local value = select(i, ...)
      if argument == "count" and type(value) == "string" then value = #value end
      if argument then line = line .. " " .. argument .. "=" .. tostring(value) end
    end
    complain(line)
    return f(...)
  end
end

-- Returns the same callbacks, which log each call first.
local function told(plugin)
  return setmetatable({}, { __index = function(_, name) return logged(name, plugin[name]) end })
end

---@type splay.nbd.Server?
local server

--- Disconnects the clients, lets the script close their handles, and ends the process.
---@async
function M.stop()
  if not server then os.exit(0) end
  server:close()
  for _ = 1, CLOSE_SECONDS / CLOSE_INTERVAL do
    if server.connections == 0 then os.exit(0) end
    events.sleep(CLOSE_INTERVAL)
  end
  give_up(130, ("a callback was still waiting after %d s"):format(CLOSE_SECONDS))
end

--- Serves until the process ends. If it cannot serve, it ends the process with the command's
--- status.
---@async
---@param arguments string[] address, ip, options (names or `name=value`, separated by commas),
--- folder of certificates, script, and the parameters of the script
function M.run(arguments)
  local address, ip, folder, script = arguments[1], arguments[2], arguments[4], arguments[5]
  local options = {}
  for word in arguments[3]:gmatch("[^,]+") do
    local name, value = word:match("^(.-)=(.*)$")
    options[name or word] = value or true
  end
  local parameters = {}
  for i = 6, #arguments do parameters[i - 5] = arguments[i] end
  events.run(function()
    local plugin, interpreter = load_script(script, parameters, options)
    if options.dump then
      dump(plugin, interpreter)
      os.exit(0)
    end
    plugin.close = plugin.close or interpreter.close
    local settings = {
      readonly = options.readonly, parallel = tonumber(options.parallel), log = complain,
      ip = ip ~= "" and ip or nil,
    }
    if options.tls then
      settings.tls = require("splay.socket.certificates").of_server(folder, options.verify)
      settings.tls.required = options.tls == "require"
    end
    local reason
    server, reason = nbd.serve(address, options.verbose and told(plugin) or plugin, settings)
    if not server then
      give_up(reason:find("%.pem") and 3 or 5, ("cannot serve at %s: %s"):format(address, reason))
    end
    print(READY .. (server.port or 0))
  end)
end

return M
