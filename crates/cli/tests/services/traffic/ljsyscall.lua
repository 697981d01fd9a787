-- Both sides of a udp_stream test, written in ljsyscall's style. The client shortens each datagram
-- and writes the time into it. The server compares that with the kernel's timestamp.
local ffi = require "ffi"
local t = S.t

local checked = collect(0)

local function fails(text, f)
  local ok, err = pcall(f)
  assert(not ok and err:find(text, 1, true), err)
end

fails("S.nanosleep is not available", function() return S.nanosleep end)
fails("S.c.SO.NOTHING is not available", function() return S.c.SO.NOTHING end)
fails("S.types.t.msghdr is not available", function() return t.msghdr end)

client_sendmsg(function(fd, msg, flags)
  local iov = msg.msg_iov[0]
  fails("'iov_len' must be a number from 0 to 1000", function() iov.iov_len = 1001 end)
  fails("'iov_base' is read-only", function() iov.iov_base = "other" end)
  iov.iov_len = 100
  ffi.cast("double *", iov.iov_base)[0] = S.clock_gettime("realtime").time
  assert(sendmsg(fd, msg, flags) == 100)
  return ffi.new("int64_t", 100)
end)

server_socket(function(fd)
  assert(setsockopt(fd, "socket", "timestampns", ffi.new("int[1]", 1), 4))
  assert(getsockopt(fd, SOL_SOCKET, SO_TIMESTAMPNS, ffi.new "int[1]", 4) == 1)
  assert(setsockopt(fd, SOL_IP, IP_RECVTTL, true))
  -- This filter keeps the 8-byte header and 60 bytes of each datagram.
  local program = t.sock_fprog1 { { 1, t.sock_filters(1, { t.sock_filter("RET,K", 68) }) } }
  assert(setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, program, ffi.sizeof(program)))
end)

server_recvmsg(function(fd, msg, flags)
  local sent = ffi.new "double[1]"
  assert(recv(fd, sent, 8, MSG_PEEK) == 8)
  assert(recvmsg(fd, msg, flags) == 60)
  local position, stamp = msg:cmsg_firsthdr()
  assert(stamp.cmsg_type == SCM_TIMESTAMPNS and stamp:datalen() == 16)
  assert(math.abs(tonumber(ffi.cast("int64_t *", stamp.cmsg_data)[0]) - sent[0]) < 60)
  local _, ttl = msg:cmsg_nxthdr(position, stamp)
  assert(ttl.cmsg_type == IP_TTL)
  checked = checked + 1
  return 60
end)

run()
print("checked " .. checked[1])
