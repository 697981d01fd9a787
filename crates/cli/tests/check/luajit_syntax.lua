#!/usr/bin/env splay
-- A shebang and LuaJIT's extensions don't hide a mistake, and don't cause false alarms either.
const limit = 4
local total, continue = 0, true
for i = 1, limit do
  if i % 2 == 0 && !(i > 2) || i != i then continue end
  total += math.flor(i)
end
if total == 0 then return continue end
