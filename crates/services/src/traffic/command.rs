//! `splay traffic`: sends traffic between two machines and measures it.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand, ValueHint};
use splay_runtime::signals::{self, STATUS_INTERRUPTED};

use crate::traffic::engine::hooks::NoHooks;
use crate::traffic::engine::lua::Script;
use crate::traffic::engine::{Error, Family, Options, Outcome, Stop, Workload, parse_rate, run};
use crate::{Failure, LIST_GLOBALS, print_status};

const EXAMPLES: &str = "\
Examples:
  splay traffic tcp_rr                        start a server, which exits when its client does
  splay traffic tcp_rr -c -H 10.0.0.2         exchange requests and responses for ten seconds
  splay traffic tcp_rr -c -H 10.0.0.2 -p 50,99 -A
                                              print percentiles, and write samples.csv
  splay traffic tcp_stream -c -H 10.0.0.2 -F 8 -T 2 -l 5
                                              stream over eight connections on two threads

Both sides must use the same workload, sizes and (for UDP) number of threads.
The output lists the options and then the results, as `key=value` lines.

Exit status: 0 success; 1 a hook or the script failed, or a connection broke; 2 usage error;
3 the script is missing or unreadable; 5 a port is in use, or a socket can't be opened; 6 samples
or output can't be written; 7 the peer is unreachable; 130 interrupted.";

/// Measure the network between two machines.
///
/// Run one side as the server and the other as the client (`-c`). Metrics have the same names as in neper and
/// rushit. Use `--script` to add Lua hooks, which are described in the guide.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, subcommand_required = true, arg_required_else_help = true)]
pub struct TrafficArgs {
    #[command(subcommand)]
    workload: Choice,
}

#[derive(Debug, Subcommand)]
#[command(rename_all = "snake_case")]
enum Choice {
    /// Stream bytes in one direction over TCP at full speed.
    #[command(after_help = STREAM_EXAMPLES)]
    TcpStream {
        #[command(flatten)]
        common: Common,
        #[command(flatten)]
        tcp: Tcp,
        #[command(flatten)]
        stream: OneWay,
    },
    /// Exchange requests and responses over persistent TCP connections.
    #[command(after_help = RR_EXAMPLES)]
    TcpRr {
        #[command(flatten)]
        common: Common,
        #[command(flatten)]
        tcp: Tcp,
        #[command(flatten)]
        exchange: Exchange,
    },
    /// Open a new TCP connection for each request and response.
    #[command(after_help = CRR_EXAMPLES)]
    TcpCrr {
        #[command(flatten)]
        common: Common,
        #[command(flatten)]
        tcp: Tcp,
        #[command(flatten)]
        exchange: Exchange,
    },
    /// Send datagrams in one direction at full speed.
    #[command(after_help = UDP_EXAMPLES)]
    UdpStream {
        #[command(flatten)]
        common: Common,
        #[command(flatten)]
        udp: Udp,
        #[command(flatten)]
        datagrams: Datagrams,
    },
    /// Exchange request and response datagrams.
    #[command(after_help = UDP_RR_EXAMPLES)]
    UdpRr {
        #[command(flatten)]
        common: Common,
        #[command(flatten)]
        udp: Udp,
        #[command(flatten)]
        exchange: Exchange,
    },
    /// Call each of a script's hooks once, without sending any data.
    #[command(after_help = DUMMY_EXAMPLES, mut_arg("test_length", |length| length.default_value("1")))]
    DummyTest {
        #[command(flatten)]
        common: Common,
        #[command(flatten)]
        tcp: Tcp,
    },
}

const STREAM_EXAMPLES: &str = "Examples:\n  splay traffic tcp_stream\n  splay traffic tcp_stream -c -H 10.0.0.2 -F 4 -l 5\n  splay traffic tcp_stream -c -H 10.0.0.2 -m 100Mb       limit the rate\n  splay traffic tcp_stream -r -w                         both directions, on both sides";
const RR_EXAMPLES: &str =
    "Examples:\n  splay traffic tcp_rr\n  splay traffic tcp_rr -c -H 10.0.0.2 -Q 100 -R 1000 -p 50,99,99.9";
const CRR_EXAMPLES: &str = "Examples:\n  splay traffic tcp_crr\n  splay traffic tcp_crr -c -H 10.0.0.2 -F 10";
const UDP_EXAMPLES: &str =
    "Examples:\n  splay traffic udp_stream -T 2\n  splay traffic udp_stream -c -H 10.0.0.2 -T 2 -F 2 -B 1400";
const UDP_RR_EXAMPLES: &str =
    "Examples:\n  splay traffic udp_rr\n  splay traffic udp_rr -c -H 10.0.0.2 -Q 64 -R 64";
const DUMMY_EXAMPLES: &str = "Examples:\n  splay traffic dummy_test --script hooks.lua\n  splay traffic dummy_test --script hooks.lua -c";

#[derive(Debug, Args)]
struct Common {
    /// Run the test with the hooks in this Lua script.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = "Run")]
    script: Option<PathBuf>,
    /// Act as the client.
    #[arg(short = 'c', long, help_heading = "Run")]
    client: bool,
    /// Connect to this server (default: this machine); as a server, listen on this address.
    #[arg(short = 'H', long, help_heading = "Sockets")]
    host: Option<String>,
    /// Bind the client to this local address.
    #[arg(short = 'L', long, value_name = "HOST", help_heading = "Sockets", hide_short_help = true)]
    local_host: Option<String>,
    /// Use this TCP port for the control connection.
    #[arg(short = 'C', long, value_name = "PORT", default_value_t = 12_866, help_heading = "Sockets")]
    control_port: u16,
    /// Use this port for data.
    #[arg(short = 'P', long, value_name = "PORT", default_value_t = 12_867, help_heading = "Sockets")]
    port: u16,
    /// Total number of connections or UDP senders, across threads.
    #[arg(short = 'F', long, value_name = "N", default_value_t = 1, help_heading = "Traffic")]
    num_flows: usize,
    /// Use N threads.
    #[arg(short = 'T', long, value_name = "N", default_value_t = 1, help_heading = "Run")]
    num_threads: usize,
    /// Wait for N clients.
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Run", hide_short_help = true)]
    num_clients: usize,
    /// Measure for this many seconds.
    #[arg(short = 'l', long, value_name = "SECONDS", default_value_t = 10, help_heading = "Run")]
    test_length: u32,
    /// Sample each flow at this interval.
    #[arg(short = 'I', long, value_name = "SECONDS", default_value_t = 1.0, help_heading = "Output")]
    interval: f64,
    /// Write all samples to this file.
    #[arg(short = 'A', long, value_name = "FILE", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "samples.csv", help_heading = "Output")]
    all_samples: Option<PathBuf>,
    /// Use IPv4 only.
    #[arg(short = '4', long, conflicts_with = "ipv6", help_heading = "Sockets", hide_short_help = true)]
    ipv4: bool,
    /// Use IPv6 only.
    #[arg(short = '6', long, help_heading = "Sockets", hide_short_help = true)]
    ipv6: bool,
    /// Fetch at most N events per epoll_wait call.
    #[arg(long, value_name = "N", default_value_t = 1000, help_heading = "Sockets", hide_short_help = true)]
    maxevents: usize,
    /// Accept only a peer with the same magic number.
    #[arg(long, value_name = "N", default_value_t = 42, help_heading = "Run", hide_short_help = true)]
    magic: u32,
    /// Ignored; accepted for compatibility with neper. Sockets are always non-blocking.
    #[arg(long, help_heading = "Sockets", hide_short_help = true)]
    nonblocking: bool,
    /// Check and print the options, then exit.
    #[arg(short = 'n', long, help_heading = "Run")]
    dry_run: bool,
    /// Log each step on standard error.
    #[arg(short = 'v', short_alias = 'V', long, alias = "logtostderr", help_heading = "Output")]
    verbose: bool,
    /// Kill the process after this many seconds (0: never).
    #[arg(short = 's', long, value_name = "SECONDS", default_value_t = 0)]
    #[arg(help_heading = "Run", hide_short_help = true)]
    suicide_length: u32,
    /// Print all results as one JSON object.
    #[arg(long, help_heading = "Output")]
    json: bool,
}

#[derive(Debug, Args)]
struct Tcp {
    /// Set the minimum retransmission timeout in milliseconds, if the system supports it (0: its default).
    #[arg(long, value_name = "MS", default_value_t = 0, help_heading = "Sockets", hide_short_help = true)]
    min_rto: u32,
    /// Queue at most N connections before they are accepted.
    #[arg(long, value_name = "N", default_value_t = 128, help_heading = "Sockets", hide_short_help = true)]
    listen_backlog: u32,
    /// Limit each socket to this rate per second, such as 10Mb or 1GiB.
    ///
    /// The units are b B kb Kib kB KiB Mb ... GiB.
    #[arg(short = 'm', long, value_name = "RATE", value_parser = parse_rate, help_heading = "Traffic")]
    max_pacing_rate: Option<u64>,
    /// Pin each thread to a CPU.
    #[arg(short = 'U', long, help_heading = "Run", hide_short_help = true)]
    pin_cpu: bool,
    /// Set SO_DEBUG.
    #[arg(short = 'd', long, help_heading = "Sockets", hide_short_help = true)]
    debug: bool,
}

#[derive(Debug, Args)]
struct OneWay {
    /// Read and write this many bytes at a time.
    #[arg(short = 'B', long, value_name = "BYTES", default_value_t = 16_384, help_heading = "Traffic")]
    buffer_size: usize,
    /// Read from connections; a server always does.
    #[arg(short = 'r', long, help_heading = "Traffic")]
    enable_read: bool,
    /// Write to connections; a client always does.
    #[arg(short = 'w', long, help_heading = "Traffic")]
    enable_write: bool,
    /// Use edge-triggered epoll.
    #[arg(short = 'E', long, help_heading = "Sockets", hide_short_help = true)]
    edge_trigger: bool,
    /// Ignored; accepted for compatibility with neper. Listening sockets always set SO_REUSEADDR.
    #[arg(short = 'R', long, help_heading = "Sockets", hide_short_help = true)]
    reuseaddr: bool,
    /// Pause this many nanoseconds between writes.
    #[arg(short = 'D', long, value_name = "NS", default_value_t = 0, help_heading = "Traffic")]
    delay: u64,
}

#[derive(Debug, Args)]
struct Datagrams {
    /// Send datagrams of this size.
    #[arg(short = 'B', long, alias = "buffer_size", value_name = "BYTES", default_value_t = 16_384)]
    #[arg(help_heading = "Traffic")]
    buffer_size: usize,
    /// Use edge-triggered epoll.
    #[arg(short = 'E', long, alias = "edge_trigger", help_heading = "Sockets", hide_short_help = true)]
    edge_trigger: bool,
}

#[derive(Debug, Args)]
struct Exchange {
    /// Send requests of this size.
    #[arg(short = 'Q', long, value_name = "BYTES", default_value_t = 1, help_heading = "Traffic")]
    request_size: usize,
    /// Send responses of this size.
    #[arg(short = 'R', long, value_name = "BYTES", default_value_t = 1, help_heading = "Traffic")]
    response_size: usize,
    /// Read and write this many bytes at a time.
    #[arg(short = 'B', long, value_name = "BYTES", default_value_t = 65_536, help_heading = "Traffic")]
    buffer_size: usize,
    /// Print these latency percentiles, such as 50,99,99.9.
    #[arg(short = 'p', long, value_name = "LIST", value_delimiter = ',', help_heading = "Output")]
    percentiles: Vec<f64>,
}

#[derive(Debug, Args)]
struct Udp {
    /// Share one port among the server's threads; otherwise thread i uses the port plus i.
    #[arg(long, help_heading = "Sockets")]
    reuseport: bool,
}

impl Common {
    fn options(&self, workload: Workload) -> Result<Options, Failure> {
        if !(self.interval > 0.0 && self.interval < 1e9) {
            return Err(Failure::Usage(format!(
                "--interval {}: a number of seconds is needed",
                self.interval
            )));
        }
        let loopback = if self.ipv6 { "::1" } else { "127.0.0.1" };
        Ok(Options {
            client: self.client,
            host: self.host.clone().or_else(|| self.client.then(|| loopback.to_owned())),
            local_host: self.local_host.clone(),
            control_port: self.control_port,
            port: self.port,
            num_flows: self.num_flows,
            num_threads: self.num_threads,
            num_clients: self.num_clients,
            test_length: self.test_length,
            interval: Duration::from_secs_f64(self.interval),
            all_samples: self.all_samples.clone(),
            family: match (self.ipv4, self.ipv6) {
                (true, _) => Family::V4,
                (_, true) => Family::V6,
                _ => Family::Any,
            },
            maxevents: self.maxevents,
            magic: self.magic,
            nonblocking: self.nonblocking,
            ..Options::new(workload)
        })
    }
}

impl Tcp {
    fn set(&self, options: &mut Options) {
        options.min_rto = self.min_rto;
        options.listen_backlog = self.listen_backlog;
        options.max_pacing_rate = self.max_pacing_rate.unwrap_or(0);
        options.pin_cpu = self.pin_cpu;
        options.debug = self.debug;
    }
}

impl Exchange {
    fn set(&self, options: &mut Options) {
        options.request_size = self.request_size;
        options.response_size = self.response_size;
        options.buffer_size = self.buffer_size;
        options.percentiles.clone_from(&self.percentiles);
    }
}

impl Choice {
    fn options(&self) -> Result<(&Common, Options), Failure> {
        match self {
            Choice::TcpStream { common, tcp, stream } => {
                let mut options = common.options(Workload::TcpStream)?;
                tcp.set(&mut options);
                options.buffer_size = stream.buffer_size;
                options.enable_read = stream.enable_read;
                options.enable_write = stream.enable_write;
                options.edge_trigger = stream.edge_trigger;
                options.reuseaddr = stream.reuseaddr;
                options.delay = Duration::from_nanos(stream.delay);
                Ok((common, options))
            }
            Choice::TcpRr { common, tcp, exchange } | Choice::TcpCrr { common, tcp, exchange } => {
                let workload = match self {
                    Choice::TcpRr { .. } => Workload::TcpRr,
                    _ => Workload::TcpCrr,
                };
                let mut options = common.options(workload)?;
                tcp.set(&mut options);
                exchange.set(&mut options);
                Ok((common, options))
            }
            Choice::UdpStream { common, udp, datagrams } => {
                let mut options = common.options(Workload::UdpStream)?;
                options.reuseport = udp.reuseport;
                options.buffer_size = datagrams.buffer_size;
                options.edge_trigger = datagrams.edge_trigger;
                Ok((common, options))
            }
            Choice::UdpRr { common, udp, exchange } => {
                let mut options = common.options(Workload::UdpRr)?;
                options.reuseport = udp.reuseport;
                exchange.set(&mut options);
                Ok((common, options))
            }
            Choice::DummyTest { common, tcp } => {
                let mut options = common.options(Workload::DummyTest)?;
                tcp.set(&mut options);
                Ok((common, options))
            }
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let status = match &error {
            Error::Options(_) => 2,
            Error::System { call: "bind" | "socket" | "listen" | "eventfd" | "epoll", .. } => 5,
            Error::Samples { .. } => 6,
            Error::Resolve { .. } | Error::Control { .. } => 7,
            Error::Stopped => STATUS_INTERRUPTED,
            Error::System { .. } | Error::Hook(_) | Error::Limit(_) => 1,
        };
        Failure::Own { status, message: error.to_string() }
    }
}

/// The globals of a script before a test begins, and the one that each worker sets for hooks.
pub fn script_globals() -> Result<String, Failure> {
    let stop = Stop::new().map_err(|source| Failure::System { action: "handle signals", source })?;
    let source = format!("{LIST_GLOBALS} error(names, 0)");
    match (Script { name: "names", source: source.as_bytes() }).run(&Options::new(Workload::TcpRr), &stop) {
        Err(Error::Hook(names)) => Ok(names + "\nthread_id\n"),
        _ => Ok(String::new()),
    }
}

pub fn execute(args: TrafficArgs) -> Result<ExitCode, Failure> {
    let (common, options) = args.workload.options()?;
    options.check()?;
    let script = match &common.script {
        Some(path) => {
            let source = splay_files::SizeLimit::LUA
                .read(path)
                .map_err(|source| Failure::Read { path: path.clone(), source })?;
            Some((path.display().to_string(), source))
        }
        None => None,
    };
    let mut fields = options.listing().into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    let script_name = script.as_ref().map(|(name, _)| name.clone()).unwrap_or_default();
    let more: &mut Vec<(String, String)> = &mut fields;
    for (name, value) in [
        ("script", script_name),
        ("dry_run", u8::from(common.dry_run).to_string()),
        ("logtostderr", u8::from(common.verbose).to_string()),
        ("suicide_length", common.suicide_length.to_string()),
    ] {
        more.push((name.to_owned(), value));
    }
    if !common.json {
        print_fields(&fields)?;
    }
    if common.dry_run {
        return if common.json { print_json(&fields) } else { Ok(ExitCode::SUCCESS) };
    }
    if common.suicide_length > 0 {
        // SAFETY: requests a signal whose default action ends the process.
        unsafe { libc::alarm(common.suicide_length) };
    }
    let stop =
        Stop::new().map_err(|source| Error::System { call: "eventfd", operand: String::new(), source })?;
    let stopper = stop.clone();
    signals::watch_service(move || stopper.stop()).map_err(Failure::Output)?;
    if common.verbose {
        let role = if options.client { "client" } else { "server" };
        print_status(&format!("{role} of {}: {} thread(s)", options.workload.name(), options.num_threads));
    }
    let outcome =
        measure(&options, script.as_ref().map(|(name, source)| (name.as_str(), &source[..])), &stop);
    // The script's output comes before the results. SAFETY: a null pointer flushes all output streams of the
    // C library.
    unsafe { libc::fflush(std::ptr::null_mut()) };
    let results = outcome?.listing(&options);
    if !common.json {
        print_fields(&results)?;
        return Ok(ExitCode::SUCCESS);
    }
    fields.extend(results);
    print_json(&fields)
}

fn measure(options: &Options, script: Option<(&str, &[u8])>, stop: &Stop) -> Result<Outcome, Failure> {
    Ok(match script {
        Some((name, source)) => Script { name, source }.run(options, stop)?,
        None => run(options, &NoHooks, stop)?,
    })
}

fn print_fields(lines: &[(String, String)]) -> Result<(), Failure> {
    let mut text = String::new();
    for (name, value) in lines {
        text.push_str(&format!("{name}={value}\n"));
    }
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(Failure::Output)
}

fn print_json(lines: &[(String, String)]) -> Result<ExitCode, Failure> {
    let value = |text: &str| match text.parse::<f64>() {
        // JSON has no `nan` and `inf`.
        Ok(number) if number.is_finite() => serde_json::json!(number),
        _ => serde_json::json!(text),
    };
    let object: serde_json::Map<String, serde_json::Value> =
        lines.iter().map(|(name, text)| (name.clone(), value(text))).collect();
    let text = serde_json::to_string_pretty(&object).expect("strings and numbers are JSON") + "\n";
    io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    Ok(ExitCode::SUCCESS)
}
