--- Sends email over SMTP. A message can contain headers, text and attachments, and is generated on
--- the fly as it's sent.
---
--- ```lua
--- net.server(20027, function(s)
---   s:send("220 ready\r\n")
---   for line in function() return s:receive() end do
---     if line == "DATA" then
---       s:send("354 go on\r\n")
---       repeat line = s:receive() until not line or line == "."
---     end
---     s:send((line == "AUTH LOGIN" and "334 name" or "250 ok") .. "\r\n")
---   end
--- end)
--- smtp.send{
---   from = "<me@localhost>", rcpt = "<you@localhost>", server = "127.0.0.1", port = 20027,
---   source = smtp.message{ headers = { subject = "hello" }, body = "Hello!\r\n" },
--- }  --> 1
--- ```
local socket = require "socket"
local ltn12 = require "ltn12"
local mime = require "mime"
local tp = require "socket.tp"
local canonic = require("socket.headers").canonic

---@class socket.smtp
local M = {
  --- The timeout for each network operation, in seconds (default 60).
  TIMEOUT = 60,
  --- The server to use when an email has no `server` field (default "localhost").
  SERVER = "localhost",
  --- The port to use when an email has no `port` field (default 25).
  PORT = 25,
  --- The name that the client gives in its greeting (default "localhost").
  DOMAIN = "localhost",
  --- The time zone offset written in the `Date` header (default "-0000").
  ZONE = "-0000",
}

--- ```lua
--- net.server(20026, function(s)
---   s:send("220 ready\r\n")
---   for line in function() return s:receive() end do
---     if line == "DATA" then
---       s:send("354 go on\r\n")
---       repeat line = s:receive() until not line or line == "."
---     end
---     s:send((line == "AUTH LOGIN" and "334 name" or "250 ok") .. "\r\n")
---   end
--- end)
--- local s = smtp.open("127.0.0.1", 20026)
--- ```
---@class socket.smtp.Connection
---@field tp socket.tp.Connection the underlying connection
---@field try fun(...): ... # like `socket.try`, but closes the connection before raising an error
local Connection = {}
Connection.__index = Connection

--- Waits for the server's greeting, sends EHLO, and returns the extensions that the server
--- supports.
---
--- `s:greet()  --> "250 ok"`
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
---@param domain string? the name that the client gives in its greeting (default `smtp.DOMAIN`)
---@return string extensions
function Connection:greet(domain)
  self.try(self.tp:check("2.."))
  return self:hello(domain)
end

--- Sends EHLO and returns the extensions that the server supports. Call it again after upgrading
--- the connection to TLS.
---
--- `s.tp:check(220)`
--- `s:hello("me")  --> "250 ok"`
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
---@param domain string? the name that the client gives in its greeting (default `smtp.DOMAIN`)
---@return string extensions
function Connection:hello(domain)
  self.try(self.tp:command("EHLO", domain or M.DOMAIN))
  return (socket.skip(1, self.try(self.tp:check("2.."))))
end

--- Upgrades the connection to TLS with STARTTLS.
---
--- ```lua not run: requires a server with a certificate
--- s:starttls({ mode = "client", cafile = "ca.pem" })
--- ```
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
---@param parameters ssl.Parameters
function Connection:starttls(parameters)
  self.try(self.tp:command("STARTTLS"))
  self.try(self.tp:check("2.."))
  return self.try(self.tp:secure(parameters))
end

--- Starts a new email by sending the sender's address.
---
--- `s:greet()`
--- `s:mail("<me@localhost>")  --> 250, "250 ok"`
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
---@param from string the sender's address, in angle brackets
function Connection:mail(from)
  self.try(self.tp:command("MAIL", "FROM:" .. from))
  return self.try(self.tp:check("2.."))
end

--- Adds a recipient to the current email.
---
--- `s:greet()`
--- `s:rcpt("<you@localhost>")  --> 250, "250 ok"`
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
---@param to string the recipient's address, in angle brackets
function Connection:rcpt(to)
  self.try(self.tp:command("RCPT", "TO:" .. to))
  return self.try(self.tp:check("2.."))
end

--- Sends the message itself. The data from the source must already be dot-stuffed (see
--- `mime.stuff`).
---
--- `s:greet()`
--- `s:data(ltn12.source.string("hello"))  --> 250, "250 ok"`
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
---@param source ltn12.Source
---@param step function? moves one chunk (default `ltn12.pump.step`)
function Connection:data(source, step)
  self.try(self.tp:command("DATA"))
  self.try(self.tp:check("3.."))
  self.try(self.tp:source(source, step))
  self.try(self.tp:send("\r\n.\r\n"))
  return self.try(self.tp:check("2.."))
end

--- Ends the session with the server.
---
--- `s:greet()`
--- `s:quit()  --> 250, "250 ok"`
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
function Connection:quit()
  self.try(self.tp:command("QUIT"))
  return self.try(self.tp:check("2.."))
end

--- Closes the connection.
---
--- `s:close()  --> 1`
---@return integer one
function Connection:close() return self.tp:close() end

--- Authenticates with AUTH LOGIN.
---
--- ```lua not run: requires a server that prompts for a login
--- s:greet()
--- s:login("me", "secret")
--- ```
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
---@param user string
---@param password string
function Connection:login(user, password)
  self.try(self.tp:command("AUTH", "LOGIN"))
  self.try(self.tp:check("3.."))
  self.try(self.tp:send((mime.b64(user) or "") .. "\r\n"))
  self.try(self.tp:check("3.."))
  self.try(self.tp:send((mime.b64(password) or "") .. "\r\n"))
  return self.try(self.tp:check("2.."))
end

--- Authenticates with AUTH PLAIN.
---
--- `s:greet()`
--- `s:plain("me", "secret")  --> 250, "250 ok"`
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
---@param user string
---@param password string
function Connection:plain(user, password)
  local secret = mime.b64("\0" .. user .. "\0" .. password)
  self.try(self.tp:command("AUTH", "PLAIN " .. secret))
  return self.try(self.tp:check("2.."))
end

--- Authenticates with a mechanism that the server supports. It does nothing if the user name or the
--- password is missing.
---
--- ```lua not run: requires a server that supports AUTH PLAIN
--- s:auth("me", "secret", "250 AUTH PLAIN")
--- ```
---
--- Errors: raises the server's reply, "authentication not supported", or a network error. Use
--- `socket.protect` to get `nil, "reason"` instead.
---@async
---@param user string?
---@param password string?
---@param extensions string the extensions returned by `greet`
function Connection:auth(user, password, extensions)
  if not user or not password then return 1 end
  local ways = extensions:upper():match("AUTH[ =]([^\n]*)") or ""
  if ways:find("LOGIN", 1, true) then return self:login(user, password) end
  if ways:find("PLAIN", 1, true) then return self:plain(user, password) end
  self.try(nil, "authentication not supported")
end

--- Sends one email over the connection.
---
--- ```lua
--- s:greet()
--- local source = ltn12.source.string("hello")
--- s:send{ from = "<me@localhost>", rcpt = "<you@localhost>", source = source }
--- --> 250, "250 ok"
--- ```
---
--- Errors: raises the server's reply or a network error. Use `socket.protect` to get
--- `nil, "reason"` instead.
---@async
---@param mail socket.smtp.Mail
function Connection:send(mail)
  self:mail(mail.from)
  if type(mail.rcpt) == "table" then
    for _, receiver in ipairs(mail.rcpt) do self:rcpt(receiver) end
  else
    self:rcpt(mail.rcpt)
  end
  return self:data(ltn12.source.chain(mail.source, mime.stuff()), mail.step)
end

--- Connects to an SMTP server. The returned connection's methods raise errors, which you can catch
--- with `socket.protect`.
---
--- `socket.protect(smtp.open)("127.0.0.1", 1)  --> nil, "connection refused"`
---
--- Errors: raises any network error. Use `socket.protect` to get `nil, "reason"` instead.
---@async
---@param server string? default `smtp.SERVER`
---@param port integer? default `smtp.PORT`
---@param create (fun(): table?, string?)? creates the socket (default `socket.tcp`)
---@return socket.smtp.Connection
function M.open(server, port, create)
  local connection =
    socket.try(tp.connect(server or M.SERVER, port or M.PORT, M.TIMEOUT, create))
  local self = setmetatable({ tp = connection }, Connection)
  self.try = socket.newtry(function() self:close() end)
  return self
end

---@class socket.smtp.Mail
---@field from string the sender's address, in angle brackets
---@field rcpt string|string[] one or more recipient addresses, each in angle brackets
---@field source ltn12.Source the message to send (see `message`)
---@field user string?
---@field password string?
---@field server string?
---@field port integer?
---@field domain string? the name that the client gives in its greeting
---@field step function? moves one chunk (default `ltn12.pump.step`)
---@field create (fun(): table?, string?)? creates the socket (default `socket.tcp`)
---@field starttls ssl.Parameters|boolean|nil if set, the connection is upgraded to TLS before
--- authenticating and sending

--- Sends an email.
---
--- ```lua
--- smtp.send{ from = "<me@localhost>", rcpt = "<you@localhost>", server = "127.0.0.1", port = 1 }
--- --> nil, "connection refused"
--- ```
---
--- Errors: `nil, "reason"`, where the reason is the server's reply, "authentication not supported",
--- "invalid command", or a network or TLS error.
---@async
---@param mail socket.smtp.Mail
---@return integer? one nil on error
---@return string? reason
M.send = socket.protect(function(mail)
  local s = M.open(mail.server, mail.port, mail.create)
  local extensions = s:greet(mail.domain)
  if mail.starttls then
    local parameters = { mode = "client", server_name = mail.server or M.SERVER }
    for name, value in pairs(mail.starttls == true and {} or mail.starttls) do
      parameters[name] = value
    end
    s:starttls(parameters)
    extensions = s:hello(mail.domain)
  end
  s:auth(mail.user, mail.password, extensions)
  s:send(mail)
  s:quit()
  return s:close()
end)

---@class socket.smtp.Message
---@field headers table<string, string>?
---@field zone string? the time zone offset for the `Date` header (default `smtp.ZONE`)
---@field body string|ltn12.Source|socket.smtp.Multipart|nil

---@class socket.smtp.Multipart
---@field preamble string? text that precedes the first part
---@field epilogue string? text that follows the last part
---@field [integer] socket.smtp.Message

--- Creates a source that generates a message. The message body can be a string, a source, or an
--- array of messages, which become the parts of a multipart message. The returned source can be
--- used only once.
---
--- `local source = smtp.message{ headers = { subject = "hello" }, body = "Hello!\r\n" }`
--- `source():match("Subject: hello")  --> "Subject: hello"`
---@param message socket.smtp.Message
---@return ltn12.Source
function M.message(message)
  return require("socket.smtp.message").source(message, message.zone or M.ZONE, canonic)
end

return M
