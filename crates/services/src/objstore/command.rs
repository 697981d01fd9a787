//! `splay objstore`: serves an object store to other nodes, or runs a handler on one of its objects.

use std::io::{self, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args, Subcommand, ValueEnum, ValueHint};
use splay_files::private;
use splay_model::quantity;
use splay_runtime::host::{EndReason, InstanceConfig, InstanceMode, OutputStream};
use splay_runtime::program::Program;
use splay_runtime::signals::STATUS_INTERRUPTED;
use splay_runtime::standalone::{ProgramOutput, run_program, run_service};

use super::binding::MAX_MEMORY_BYTES;
use crate::tls_options::{ClientCertificates, ServerCertificates};
use crate::{Failure, STATUS_BROKEN, print_status};

const EXAMPLES: &str = "\
Examples:
  echo 'function set(input) cls.map_set_val(\"last\", input) end cls.register(set)' > last.lua
  splay objstore serve --port 7480 --class last.lua
      serve a store with the class `last`; then, in another terminal in the same folder:
  splay objstore exec --port 7480 events last set 3
      call that class's `set` handler on the object `events`, with the input `3`
  echo 4 | splay objstore exec --port 7480 events last.lua set -
      send the script with the call, and read the input from a pipe
  splay objstore serve --port 7480 --host 0.0.0.0
      accept other machines too
  splay objstore exec --host 10.0.0.1 --port 7480 a last.lua set 3
      call it from another machine that has a copy of `objstore.secret`
  splay objstore serve --port 7480 --host 0.0.0.0 --tls require --tls-certificates keys
      encrypt all connections; clients need `--tls require` too";

const SERVE: &str = "\
Prints `objstore: serving on ADDRESS:PORT` once it's ready. Stop it with Ctrl-C, SIGTERM,
SIGHUP or SIGQUIT.

Programs connect with `objstore.connect({ ip = ..., port = ... }, { secret = ... })`.

The store is protected by a secret, which both sides prove they know
without sending it. The connection is encrypted only with `--tls require`. If clients must present a
certificate (`--tls-verify-peer`), they don't need a secret unless you also pass `--secret-file`.

Exit status: 2 usage error, 3 a class or certificate file is missing or invalid, 4 a class file
isn't valid Lua, 5 the port is in use, 6 the folder is unusable or damaged, 130 interrupted.";

const EXEC: &str = "\
The handler's output is written to standard output unchanged. Its log messages go to standard error,
one per line, followed by its return value if that isn't 0.

Exit status: 0 the handler returned 0 or more, 1 it returned an error and nothing was changed;
2 usage error, 3 the script file is missing, 7 no response.";

const SECRET_FILE: &str = "objstore.secret";
const DEFAULT_FOLDER: &str = "default.objstore";

/// Serve an object store, or run handlers on its objects.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct ObjstoreArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Serve an in-memory or on-disk store to other nodes.
    #[command(after_help = SERVE)]
    Serve(ServeArgs),
    /// Run a handler on an object in a running store.
    #[command(after_help = EXEC)]
    Exec(ExecArgs),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Tls {
    Off,
    Require,
}

/// When changes are written to the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Flush {
    /// Before each change is acknowledged.
    Commit,
    /// Once a second.
    Second,
    /// When the operating system decides.
    Never,
}

#[derive(Debug, Args)]
struct ServeArgs {
    /// Listen on this port.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// Listen on this address (0.0.0.0 for all of this machine's addresses).
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1")]
    host: IpAddr,
    /// Require the secret in this file, which is created if missing [default: objstore.secret].
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    secret_file: Option<PathBuf>,
    /// Serve without a secret: anyone who can reach the port can run handlers.
    #[arg(long, conflicts_with = "secret_file")]
    no_secret: bool,
    /// Whether to encrypt connections.
    #[arg(long, value_enum, default_value_t = Tls::Off, value_name = "MODE")]
    tls: Tls,
    #[command(flatten)]
    certificates: ServerCertificates,
    /// Keep the objects in this folder, which is created if missing.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, default_value = DEFAULT_FOLDER)]
    dir: PathBuf,
    /// Keep everything in memory, starting with an empty store each time.
    #[arg(long, conflicts_with_all = ["dir", "flush"])]
    memory: bool,
    /// When to sync changes to disk. Killing the process never loses any changes.
    #[arg(long, value_enum, default_value_t = Flush::Commit, value_name = "WHEN")]
    flush: Flush,
    /// Install a class, named after its file without `.lua`; repeatable.
    #[arg(long, value_name = "FILE.lua", value_hint = ValueHint::FilePath)]
    class: Vec<PathBuf>,
    /// Limit the total size of all objects.
    #[arg(long, value_name = "BYTES")]
    max_bytes: Option<u64>,
    /// Limit each handler's memory, such as 256M [default: 64M; at most 4G].
    #[arg(long, value_name = "SIZE", value_parser = memory_limit)]
    max_memory: Option<u64>,
    /// Stop a handler after about this many instructions [default: 100 million].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_steps: Option<u64>,
    /// Stop a handler after this many seconds [default: 5].
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..))]
    max_seconds: Option<u32>,
    /// Show the handlers' log messages up to this level.
    #[arg(long, value_name = "LEVEL", default_value_t = 0)]
    log_level: u32,
    /// Return -EOPNOTSUPP instead of -EIO for unregistered functions, as in 2013.
    #[arg(long)]
    compat_2013: bool,
}

#[derive(Debug, Args)]
struct ExecArgs {
    /// Connect to this address.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1")]
    host: String,
    /// Connect to this port.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// Authenticate with the secret in this file [default: objstore.secret, if the store asks for one].
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    secret_file: Option<PathBuf>,
    /// Whether to encrypt the connection.
    #[arg(long, value_enum, default_value_t = Tls::Off, value_name = "MODE")]
    tls: Tls,
    #[command(flatten)]
    certificates: ClientCertificates,
    /// Wait this many seconds for the response.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    timeout: u32,
    /// Name of the object.
    object: String,
    /// A script file ending in `.lua`, or the name of an installed class.
    #[arg(value_name = "FILE.lua|CLASS", value_hint = ValueHint::FilePath)]
    class: String,
    /// A function that the script registers, or `""` to run just the script.
    handler: String,
    /// Input to the handler, or `-` for standard input.
    #[arg(default_value = "", allow_hyphen_values = true)]
    input: String,
}

/// Serves a store. Arguments: address, port, secret, folder of certificates, "verify" to require client
/// certificates, folder, flush, bytes, level, compatibility, the three limits of handlers,
/// then name and script of each class.
const SERVER: &str = r#"
require "splay.base"
local objstore = require "splay.objstore"
local host, port, secret, tls, verify, folder, flush, bytes, level, compat = unpack(arg)
local function fail(status, reason)
  io.stderr:write("splay: ", reason, "\n")
  os.exit(status)
end
local store, reason = objstore.open {
  directory = folder ~= "" and folder or nil, flush = flush, max_bytes = tonumber(bytes),
  log_level = tonumber(level), compat = compat,
  max_memory = tonumber(arg[11]), max_steps = tonumber(arg[12]), max_seconds = tonumber(arg[13]),
}
if not store then fail(6, reason .. "; see --dir and --memory") end
for i = 14, #arg, 2 do
  local ok, why = store:install(arg[i], arg[i + 1])
  if not ok then fail(4, why) end
end
events.run(function()
  local service = {
    port = { ip = host, port = tonumber(port) }, secret = secret ~= "" and secret or nil,
  }
  if tls ~= "" then
    service.tls = require("splay.socket.certificates").of_server(tls, verify == "verify")
  else
    require("splay.rpc").offer("object_store")
  end
  local ok, why = objstore.serve(store, service)
  if not ok and why:lower():find("pem", 1, true) then fail(3, why) end
  if not ok then fail(5, "port " .. port .. ": " .. why) end
  if folder ~= "" then io.stderr:write("splay: the data is in ", folder, "\n") end
  print("objstore: serving on " .. (host:find(":") and "[" .. host .. "]" or host) .. ":" .. port)
  io.stdout:flush()
end)
"#;

/// Runs a handler. Arguments: address, port, secret, folder of certificates, name of the server, seconds,
/// object, class, handler, input, and the secret to try if the store asks for one.
const CLIENT: &str = r#"
require "splay.base"
local host, port, secret, tls, name, seconds, oid, class, handler, input, spare = unpack(arg)
if input == "-" then input = io.read("*a") end
events.run(function()
  local node = { ip = host, port = tonumber(port) }
  local connection = { timeout = tonumber(seconds), secret = secret ~= "" and secret or nil }
  if tls ~= "" then
    connection.tls = require("splay.socket.certificates").of_client(tls)
    connection.tls.server_name = name
  end
  local function exec()
    return require("splay.objstore").connect(node, connection):exec(oid, class, handler, input)
  end
  local ret, output, log = exec()
  -- A handler's own -EACCES comes without an error message.
  if ret == -require("splay.errno").EACCES and log.error and spare ~= "" then
    connection.secret = spare
    ret, output, log = exec()
  end
  if not ret then
    io.stderr:write("splay: ", host, ":", port, ": ", output, "\n")
    os.exit(7)
  end
  for _, line in ipairs(log) do io.stderr:write(line, "\n") end
  io.stdout:write(output)
  io.stdout:flush()
  if ret < 0 then
    local errno = require "splay.errno"
    local name = errno.name(ret)
    local what = log.error or errno.message(ret)
    io.stderr:write("splay: ", name and "-" .. name or ret, " (", ret, "): ", what, "\n")
    os.exit(1)
  end
  if ret > 0 then io.stderr:write("returned ", ret, "\n") end
  os.exit(0)
end)
"#;

pub fn execute(args: ObjstoreArgs) -> Result<ExitCode, Failure> {
    match args.command {
        Command::Serve(args) => serve(args),
        Command::Exec(args) => exec(args),
    }
}

fn memory_limit(text: &str) -> Result<u64, String> {
    let (bytes, most) = (quantity::size(text)?, MAX_MEMORY_BYTES as u64);
    if bytes > most {
        return Err(format!("the limit can't exceed {}", quantity::size_text(most)));
    }
    Ok(bytes)
}

fn read(path: &Path) -> Result<String, Failure> {
    let bytes = splay_files::SizeLimit::LUA
        .read(path)
        .map_err(|source| Failure::Read { path: path.to_owned(), source })?;
    // Scripts are text; binary data fails when it is compiled.
    String::from_utf8(bytes)
        .map_err(|_| Failure::Usage(format!("`{}` is not UTF-8, as a script here must be", path.display())))
}

/// Reads a secret from a file with one line.
fn secret(path: &Path) -> Result<String, Failure> {
    let text = read(path)?;
    match text.trim() {
        "" => Err(Failure::Usage(format!("`{}` is empty: it must hold a secret", path.display()))),
        secret => Ok(secret.to_owned()),
    }
}

/// Creates a file with a random secret for this user alone, unless it exists.
fn make_secret(path: &Path) -> Result<(), Failure> {
    let made = private::options().write(true).create_new(true).open(path);
    let written = match made {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(()),
        Err(error) => Err(error),
        Ok(mut file) => writeln!(file, "{}", hex::encode(rand::random::<[u8; 32]>())),
    };
    written.map_err(|source| Failure::Write { path: path.to_owned(), source })?;
    print_status(&format!("clients need the secret in {}, which was made now", path.display()));
    Ok(())
}

/// The folder of certificates for the programs above; empty without TLS.
fn encryption(tls: Tls, folder: &Path) -> Result<String, Failure> {
    match (tls, folder.to_str()) {
        (Tls::Off, _) => Ok(String::new()),
        (Tls::Require, Some(folder)) => Ok(folder.to_owned()),
        (Tls::Require, None) => Err(Failure::Usage("the name of --tls-certificates is not UTF-8".to_owned())),
    }
}

fn serve(args: ServeArgs) -> Result<ExitCode, Failure> {
    let certified = args.tls == Tls::Require && args.certificates.verify_peer;
    let open = args.no_secret || certified;
    let file = args.secret_file.or_else(|| (!open).then(|| PathBuf::from(SECRET_FILE)));
    let secret = match &file {
        Some(file) => make_secret(file).and_then(|()| secret(file))?,
        None => String::new(),
    };
    let folder = if args.memory { Some("") } else { args.dir.to_str() };
    let folder = folder.ok_or_else(|| Failure::Usage("the folder's name is not UTF-8".to_owned()))?;
    let flush = match args.flush {
        Flush::Commit => "commit",
        Flush::Second => "second",
        Flush::Never => "never",
    };
    let limit = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
    let compat = if args.compat_2013 { "2013" } else { "upstream" };
    let mut arguments = vec![
        args.host.to_string(),
        args.port.to_string(),
        secret,
        encryption(args.tls, &args.certificates.folder)?,
        if args.certificates.verify_peer { "verify" } else { "" }.to_owned(),
        folder.to_owned(),
        flush.to_owned(),
        limit(args.max_bytes),
        args.log_level.to_string(),
        compat.to_owned(),
        limit(args.max_memory),
        limit(args.max_steps),
        limit(args.max_seconds.map(u64::from)),
    ];
    for path in &args.class {
        let script = read(path)?;
        let name = path.file_stem().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        arguments.extend([name, script]);
    }
    run(SERVER, arguments, |config, output| {
        run_service(config, output, &format!("os.exit({STATUS_INTERRUPTED})"), drop)
    })
}

fn exec(args: ExecArgs) -> Result<ExitCode, Failure> {
    let class = if args.class.ends_with(".lua") { read(Path::new(&args.class))? } else { args.class };
    let (port, timeout) = (args.port.to_string(), args.timeout.to_string());
    let (secret, spare) = match &args.secret_file {
        Some(file) => (secret(file)?, String::new()),
        None if Path::new(SECRET_FILE).exists() => (String::new(), secret(SECRET_FILE.as_ref())?),
        None => (String::new(), String::new()),
    };
    let folder = encryption(args.tls, &args.certificates.folder)?;
    let name = args.certificates.hostname.unwrap_or_else(|| args.host.clone());
    let call = [args.object, class, args.handler, args.input, spare];
    run(CLIENT, [vec![args.host, port, secret, folder, name, timeout], call.to_vec()].concat(), run_program)
}

/// Runs one of the programs above as a plain interpreter does.
fn run(
    source: &str,
    arguments: Vec<String>,
    execute: fn(InstanceConfig, ProgramOutput<'_>) -> io::Result<EndReason>,
) -> Result<ExitCode, Failure> {
    let program = Program::from_source("objstore", source.as_bytes(), None)?;
    let config = InstanceConfig {
        program: Arc::new(program),
        arguments,
        job: None,
        mode: InstanceMode::Interpreter,
        jit: true,
        compact: false,
        seed: None,
        max_memory_bytes: None,
    };
    let mut write_line = |stream: OutputStream, line: &[u8]| {
        let line = [line, b"\n"].concat();
        // Output without a reader is ignored.
        let _ = match stream {
            OutputStream::Out => io::stdout().write_all(&line),
            OutputStream::Err => io::stderr().write_all(&line),
        };
    };
    let mut thread_died = |error: &str| print_status(error);
    let reason = execute(config, ProgramOutput { line: &mut write_line, thread_died: &mut thread_died });
    let reason = reason.map_err(Failure::Worker)?;
    Ok(match reason {
        EndReason::Finished => ExitCode::SUCCESS,
        EndReason::Exit(status) => ExitCode::from(status as u8),
        EndReason::Error(message) => {
            print_status(&message);
            ExitCode::from(STATUS_BROKEN)
        }
        EndReason::Memory => {
            print_status("not enough memory");
            ExitCode::from(STATUS_BROKEN)
        }
        EndReason::Stopped | EndReason::Lost => ExitCode::from(STATUS_INTERRUPTED),
    })
}
