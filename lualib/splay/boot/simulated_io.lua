--- Connects the files of a simulated instance to its disk. The runtime loads this file once, before
--- the program. Most of the functions are in `splay.boot.simulated_files`, because few instances
--- of a large simulation use files.
local require, type, io, os = require, type, io, os
local open, input, output, lines = io.open, io.input, io.output, io.lines
local plain_loadfile, plain_dofile = loadfile, dofile
local base = require "splay.base_core"
local own, globals = base.own, base.globals

local function loaded()
  local own = own()
  own.files = own.files or require "splay.boot.simulated_files"(own.io or globals().io, {
    open = open, input = input, output = output, lines = lines,
    loadfile = plain_loadfile, dofile = plain_dofile,
  })
  return own.files
end

function io.open(...) return loaded().open(...) end
function io.lines(...) return loaded().lines(...) end
function os.remove(name) return loaded().remove(name) end
function os.rename(old, new) return loaded().rename(old, new) end
function loadfile(...) return loaded().loadfile(...) end
function dofile(...) return loaded().dofile(...) end

-- The names of the C library are random. The simulated disk keeps these files private.
function os.tmpname()
  local own, job = own(), globals().job
  own.named = (own.named or 0) + 1
  return ("/tmp/splay-sim-%d-%d"):format(job and job.position or 0, own.named)
end

function io.input(file)
  if file then file = loaded().opened(file, "r") end
  return input(file)
end

function io.output(file)
  if type(file) == "string" then file = loaded().opened(file, "w") end
  return output(file)
end

-- A sandboxed program can change all globals, but not what was loaded before it.
if require("splay.base_core").mode == "sandboxed" then loaded() end

return true
