--- `require` and `dofile` in Lua: a file that they run can wait, as it can in a program of its own.
--- LuaJIT's are native functions, inside which nothing can wait. Run once, before the program.

local libraries, core, G = require, require "splay.base_core", _G
local own, embedded, own_modules = core.own, core.embedded, core.own_modules
local loadfile, error, type, find = loadfile, error, type, string.find
own().package, own().loaded = package, package.loaded

-- Marks a module in `package.loaded` while its file runs. `module` replaces any non-table.
local function LOADING() end

-- Modules that `splay.boot.published` completes for the program.
local COMPLETED = " crypto json socket socket.core splay.benc splay.bits splay.json splay.llenc"
  .. " splay.luasocket splay.out splay.restricted_io splay.restricted_socket splay.socket_events"
  .. " splay.utils "

-- Lua's `require`.
function G.require(name)
  local own = own()
  local loaded = own.loaded
  local module = loaded[name]
  if module == LOADING then
    error("loop or previous error loading module '" .. name .. "'", 2)
  elseif not module then
    local tried, i, loader = "", 0, nil
    -- In a large simulation, an instance has no table `package` before it needs one.
    local is_default = not own.package
    if is_default then loader = core.known_module(name) or embedded(name) end
    while type(loader) ~= "function" do
      i = i + 1
      local searcher = core.package().loaders[i]
      if not searcher then
        loader = core.shipped(name, is_default)
          or error("module '" .. name .. core.not_found(name, tried), 2)
      elseif is_default then
        loader = searcher(name, true)
      else
        loader = searcher(name)
      end
      if type(loader) == "string" then tried = tried .. loader end
    end
    loaded[name] = LOADING
    own_modules()
    module = loader(name)
    if module == nil then module = loaded[name] end
    if module == LOADING then module = true end
    loaded[name] = module
  end
  if find(COMPLETED, " " .. name .. " ", 1, true) then
    libraries "splay.boot.published"(name, module)
  end
  return module
end

-- Lua's `dofile`.
function G.dofile(name)
  local chunk, reason = loadfile(name)
  if not chunk then error(reason, 0) end
  return chunk()
end

return true
