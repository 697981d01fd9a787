local size = 1 << 40
print(size, "a & b", size ~= 0) -- a | b
