-- What rushit's manual and its example scripts name, each as they spell it.

local function each(names, check)
  for name in names:gmatch("%S+") do assert(_G[name] ~= nil and check(name), name) end
end

each("read recv recvfrom recvmsg write send sendto sendmsg setsockopt getsockopt", function(name)
  return type(S[name]) == "function" and _G[name] == S[name]
end)

each([[
  AF_INET AF_INET6 SOCK_STREAM SOL_SOCKET SOL_IP SO_TYPE SO_PRIORITY SO_RXQ_OVFL SO_REUSEPORT
  SO_TIMESTAMPING SO_BINDTODEVICE SO_ATTACH_REUSEPORT_CBPF SCM_TIMESTAMPING IP_RECVERR IPPROTO_TCP
  SOF_TIMESTAMPING_SOFTWARE SOF_TIMESTAMPING_TX_ACK SOF_TIMESTAMPING_OPT_TSONLY MSG_PEEK
  MSG_ERRQUEUE TCP_INFO BPF_LD
]], function(name)
  local group, rest = name:match("^(%u+%d?)_(.+)$")
  return S.c[group][rest] == _G[name]
end)

each("sockaddr_in sockaddr_in6 in_addr sock_filter", function(name)
  return S.types.t[name] == _G[name]
end)
each("uint32_ptr scm_timestamping_ptr", function(name)
  return S.types.pt[name:gsub("_ptr$", "")] == _G[name]
end)

-- splay: allow(unknown-module)
assert(require "syscall" == S and bit.bor(1, 2) == 3 and table.maxn { 1 } == 1)
assert(client_socket and server_socket)
is_client() is_server() tid_iter()
os.exit(0)
