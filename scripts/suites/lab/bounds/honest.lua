-- The program of the user val: ten lines and one result file.
require "splay.base"
events.run(function()
  for n = 1, 10 do
    print("line " .. n)
    events.sleep(0.2)
  end
  local file = assert(io.open("results/done.txt", "w"))
  assert(file:write(("v"):rep(10000)))
  assert(file:close())
end)
