-- Fits a linear model with 1,000 weights by gradient descent.
local weights, inputs = {}, {}
for i = 1, 1000 do weights[i], inputs[i] = 0, math.sin(i) end

for _ = 1, 50000 do
  local output = 0
  for i = 1, #weights do output = output + weights[i] * inputs[i] end
  local step = 1e-4 * (1 - output)
  for i = 1, #weights do weights[i] = weights[i] + step * inputs[i] end
end
print(weights[1])
