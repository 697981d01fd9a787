-- Counts the requests that take more than a millisecond.
local sent, slow = 0, collect(0)

client_sendmsg(function(sockfd, msg, flags)
  sent = clock_gettime(CLOCK_MONOTONIC).time
  return sendmsg(sockfd, msg, flags)
end)

client_recvmsg(function(sockfd, msg, flags)
  if clock_gettime(CLOCK_MONOTONIC).time - sent > 0.001 then slow = slow + 1 end
  return recvmsg(sockfd, msg, flags)
end)

run()
print("slow requests: " .. slow[1])
