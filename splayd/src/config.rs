//! Configuration of a splayd: a TOML file, and command-line options that override it. The file is
//! parsed and checked once; the rest of the program trusts the type.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use splay_drivers::real::machine::LocalService;
use splay_model::Limits;
use splay_model::limits::lower_rate;
use splay_model::node::is_host_pattern;
use splay_model::quantity::{fields, size_limit};
use toml::Spanned;

use crate::machine::{announced_address, default_data_folder, host_name};
use crate::user::{self, Account, Caller};

pub const DEFAULT_FILE: &str = "/etc/splay/splayd.toml";

/// System services use the ports below; the original SPLAY used 22000 to 32000.
const DEFAULT_PORTS: (u16, u16) = (22000, 32000);

const DEFAULT_SPOOL_BYTES: u64 = 256 << 20;

/// Limit for files that are kept between jobs.
const DEFAULT_CACHE_BYTES: u64 = 1 << 30;

/// Error of a configuration file or option.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("read configuration `{path}`: {source}")]
    Read { path: PathBuf, source: std::io::Error },
    /// The file is not valid TOML, has an unknown key, or a value of the wrong type.
    #[error("{path}:{line}: {message}")]
    Syntax { path: PathBuf, line: usize, message: String },
    /// A value is out of range.
    #[error("{place}: {message}")]
    Value {
        /// File and key, or the option.
        place: String,
        message: String,
    },
}

/// A checked configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// Name that people see.
    pub name: String,
    /// Labels that users can ask for when they place a job.
    pub labels: BTreeMap<String, String>,
    /// Address at which other hosts reach the instances; empty: the address that the controller
    /// sees.
    pub address: String,
    /// First and last port for instances.
    pub ports: (u16, u16),
    /// Instances that run at the same time.
    pub max_instances: u32,
    /// Largest limits that one instance may ask for.
    pub maxima: Limits,
    /// Largest limits of one job on this splayd.
    pub job: JobMaxima,
    /// Hosts that no instance may contact.
    pub blacklist: Vec<String>,
    /// Services of this machine that instances may contact.
    pub local_services: Vec<LocalService>,
    /// SHA-256 digests of native libraries that jobs may load.
    pub native_libraries: Vec<String>,
    /// Folder for the key, the spool, cached files and jobs.
    pub data_directory: PathBuf,
    /// Two-letter code, or empty.
    pub country: String,
    /// Latitude and longitude in millionths of a degree.
    pub place: Option<(i64, i64)>,
    pub spool_bytes: u64,
    pub cache_bytes: u64,
    /// Seconds between two status messages, unless the controller sets another interval.
    pub status_seconds: u32,
    /// Seconds that jobs have to end when splayd ends.
    pub grace_seconds: u32,
    /// UDP port at which this machine answers probes. Without `clock_reference`, its clock is the reference.
    pub clock_port: Option<u16>,
    /// The `clock_port` of the machine with the reference clock. Without either, the controller is the reference.
    pub clock_reference: Option<SocketAddrV4>,
    /// The `clock_port` of each splayd that this one watches for outages, by name.
    pub peers: BTreeMap<String, SocketAddrV4>,
    /// The user that the operator has named for the jobd processes.
    pub worker_user: Option<String>,
    /// The account to which the jobd processes switch; `None`: they keep splayd's.
    pub worker: Option<Account>,
    /// True if `splay up` or `--on` has started this splayd, so that its jobs are those of its own user.
    pub is_temporary: bool,
}

/// Largest limits of one job on one splayd.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JobMaxima {
    pub max_instances: u32,
    /// Limit for the Lua heaps of all instances together.
    #[serde(deserialize_with = "fields::bytes")]
    pub max_memory_bytes: u64,
    /// Payload that all instances send per second; 0: no limit.
    #[serde(deserialize_with = "fields::bytes")]
    pub send_bytes_per_second: u64,
    /// Payload that all instances receive per second; 0: no limit.
    #[serde(deserialize_with = "fields::bytes")]
    pub receive_bytes_per_second: u64,
}

impl Default for JobMaxima {
    fn default() -> Self {
        JobMaxima {
            max_instances: u32::MAX,
            max_memory_bytes: u64::MAX,
            send_bytes_per_second: 0,
            receive_bytes_per_second: 0,
        }
    }
}

/// Command-line options. An absent option leaves the value to the file.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct ConfigOptions {
    /// Read this configuration file (default: /etc/splay/splayd.toml, if it exists)
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Keep the key, unsent reports, cached files and running jobs in this folder (default: /var/lib/splayd,
    /// or ~/.local/state/splayd/HOSTNAME if that isn't accessible)
    #[arg(long, value_name = "DIR")]
    pub data_directory: Option<PathBuf>,
    /// Name of this splayd
    #[arg(long)]
    pub name: Option<String>,
    /// Set a label for placement, as KEY or KEY=VALUE; repeatable
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub labels: Vec<String>,
    /// Address to advertise to other machines, or a network (10.10.1.0/24) or interface to pick it from
    #[arg(long, help_heading = "Network")]
    pub address: Option<String>,
    /// Range of ports to assign to instances
    #[arg(long, value_name = "FIRST-LAST", help_heading = "Network")]
    pub ports: Option<String>,
    /// Host at most N instances at a time
    #[arg(long, value_name = "N", help_heading = "Limits")]
    pub max_instances: Option<u32>,
    /// Limit the bytes sent per second by each instance, such as 1MB (0 for no limit)
    #[arg(long, value_name = "SIZE", value_parser = size_limit, help_heading = "Limits")]
    pub send_rate: Option<u64>,
    /// Limit the bytes received per second by each instance
    #[arg(long, value_name = "SIZE", value_parser = size_limit, help_heading = "Limits")]
    pub receive_rate: Option<u64>,
    /// Limit the total bytes sent per second by a job's instances
    #[arg(long, value_name = "SIZE", value_parser = size_limit, help_heading = "Limits")]
    pub job_send_rate: Option<u64>,
    /// Limit the total bytes received per second by a job's instances
    #[arg(long, value_name = "SIZE", value_parser = size_limit, help_heading = "Limits")]
    pub job_receive_rate: Option<u64>,
    /// Limit each instance to P thousandths of a CPU core (0 for no limit)
    #[arg(long, value_name = "P", help_heading = "Limits")]
    pub cpu_permille: Option<u32>,
    /// Run jobs as this user, if splayd runs as root (default: nobody)
    #[arg(long, value_name = "USER")]
    pub worker_user: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ConfigFile {
    name: Option<String>,
    labels: BTreeMap<String, String>,
    address: Option<String>,
    ports: Option<String>,
    max_instances: Option<u32>,
    maxima: BTreeMap<Spanned<String>, toml::Value>,
    job: JobMaxima,
    blacklist: Vec<String>,
    local_services: Vec<toml::Value>,
    native_libraries: Vec<String>,
    data_directory: Option<PathBuf>,
    country: Option<String>,
    place: Option<[f64; 2]>,
    #[serde(deserialize_with = "fields::optional_bytes")]
    spool_bytes: Option<u64>,
    #[serde(deserialize_with = "fields::optional_bytes")]
    cache_bytes: Option<u64>,
    #[serde(deserialize_with = "fields::optional_whole_seconds")]
    status_seconds: Option<u32>,
    #[serde(deserialize_with = "fields::optional_whole_seconds")]
    grace_seconds: Option<u32>,
    clock_port: Option<u16>,
    clock_reference: Option<SocketAddrV4>,
    peers: BTreeMap<String, SocketAddrV4>,
    worker_user: Option<String>,
    temporary: bool,
}

fn line_of(text: &str, at: usize) -> usize {
    text.as_bytes()[..at.min(text.len())].iter().filter(|&&byte| byte == b'\n').count() + 1
}

fn parse(path: &Path, text: &str) -> Result<ConfigFile, ConfigError> {
    toml::from_str(text).map_err(|error| ConfigError::Syntax {
        path: path.to_owned(),
        line: error.span().map_or(1, |span| line_of(text, span.start)),
        message: error.message().lines().next().unwrap_or("not TOML").to_owned(),
    })
}

/// Applies the file's `[maxima]` to the defaults.
fn parse_maxima(
    path: &Path,
    text: &str,
    values: BTreeMap<Spanned<String>, toml::Value>,
) -> Result<Limits, ConfigError> {
    let mut maxima = default_maxima();
    for (key, value) in values {
        let syntax = |message: String| ConfigError::Syntax {
            path: path.to_owned(),
            line: line_of(text, key.span().start),
            message,
        };
        let name = key.get_ref();
        let size = value
            .as_str()
            .filter(|_| name.contains("bytes"))
            .map(size_limit)
            .transpose()
            .map_err(|message| syntax(format!("`maxima.{name}`: {message}")))?;
        let Some(number) = size.or_else(|| value.as_integer().and_then(|number| u64::try_from(number).ok()))
        else {
            return Err(syntax(format!("`maxima.{name}` is not a whole number from 0")));
        };
        let fits = set_maximum(&mut maxima, name, number)
            .ok_or_else(|| syntax(format!("unknown key `maxima.{name}`")))?;
        if !fits {
            return Err(syntax(format!("`maxima.{name}` {number} is too large")));
        }
    }
    Ok(maxima)
}

/// Sets the limit of a key. Returns false if the number is too large; `None`: there is no such key.
fn set_maximum(maxima: &mut Limits, key: &str, number: u64) -> Option<bool> {
    fn put<N: TryFrom<u64>>(limit: &mut N, number: u64) -> bool {
        N::try_from(number).map(|number| *limit = number).is_ok()
    }
    Some(match key {
        "max_memory_bytes" => put(&mut maxima.max_memory_bytes, number),
        "max_disk_bytes" => put(&mut maxima.max_disk_bytes, number),
        "max_files" => put(&mut maxima.max_files, number),
        "max_file_descriptors" => put(&mut maxima.max_file_descriptors, number),
        "max_send_bytes" => put(&mut maxima.max_send_bytes, number),
        "max_receive_bytes" => put(&mut maxima.max_receive_bytes, number),
        "send_bytes_per_second" => put(&mut maxima.send_bytes_per_second, number),
        "receive_bytes_per_second" => put(&mut maxima.receive_bytes_per_second, number),
        "job_send_bytes_per_second" => put(&mut maxima.job_send_bytes_per_second, number),
        "job_receive_bytes_per_second" => put(&mut maxima.job_receive_bytes_per_second, number),
        "max_sockets" => put(&mut maxima.max_sockets, number),
        "ports" => put(&mut maxima.ports, number),
        "slice_milliseconds" => put(&mut maxima.slice_milliseconds, number),
        "cpu_permille" => put(&mut maxima.cpu_permille, number),
        "udp_drop_per_million" => put(&mut maxima.udp_drop_per_million, number),
        "traffic_threads" => put(&mut maxima.traffic_threads, number),
        "max_log_bytes" => put(&mut maxima.max_log_bytes, number),
        _ => return None,
    })
}

/// Limits of an instance if the file sets none.
fn default_maxima() -> Limits {
    Limits {
        max_memory_bytes: 256 << 20,
        max_disk_bytes: 1 << 30,
        max_files: 65_536,
        max_send_bytes: 16 << 30,
        max_receive_bytes: 16 << 30,
        ports: 10,
        slice_milliseconds: 30_000,
        max_log_bytes: 1 << 30,
        ..Limits::default()
    }
}

fn parse_port_range(text: &str) -> Option<(u16, u16)> {
    let (first, last) = text.split_once('-')?;
    let (first, last) = (first.trim().parse().ok()?, last.trim().parse().ok()?);
    (first > 0 && first <= last).then_some((first, last))
}

/// A port may be a number.
fn parse_local_service(value: &toml::Value) -> Result<LocalService, String> {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned).parse()
}

fn to_microdegrees([latitude, longitude]: [f64; 2]) -> Option<(i64, i64)> {
    let fits = latitude.abs() <= 90.0 && longitude.abs() <= 180.0;
    fits.then(|| ((latitude * 1e6).round() as i64, (longitude * 1e6).round() as i64))
}

impl Config {
    /// Reads the file and applies the options.
    pub fn load(options: &ConfigOptions) -> Result<Config, ConfigError> {
        let path = options.config.clone().unwrap_or_else(|| PathBuf::from(DEFAULT_FILE));
        let text = match std::fs::read(&path) {
            Ok(bytes) => splay_import::text::decode(&bytes).map_err(|message| ConfigError::Syntax {
                path: path.clone(),
                line: 1,
                message,
            })?,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound && options.config.is_none() => {
                String::new()
            }
            Err(source) => return Err(ConfigError::Read { path, source }),
        };
        Config::from_text(&path, &text, options)
    }

    fn from_text(path: &Path, text: &str, options: &ConfigOptions) -> Result<Config, ConfigError> {
        let raw = parse(path, text)?;
        let bad = |key: &str, from_option: bool, message: String| ConfigError::Value {
            place: if from_option {
                format!("--{}", key.replace('_', "-"))
            } else {
                format!("{}: {key}", path.display())
            },
            message,
        };
        let mut labels = raw.labels;
        for label in &options.labels {
            let (key, value) = label.split_once('=').unwrap_or((label, ""));
            if key.is_empty() {
                return Err(bad("label", true, format!("`{label}` has no key")));
            }
            labels.insert(key.to_owned(), value.to_owned());
        }
        let ports = match options.ports.as_ref().or(raw.ports.as_ref()) {
            None => DEFAULT_PORTS,
            Some(text) => parse_port_range(text).ok_or_else(|| {
                bad("ports", options.ports.is_some(), format!("`{text}` is not FIRST-LAST, from 1 to 65535"))
            })?,
        };
        let max_instances = options.max_instances.or(raw.max_instances).unwrap_or(100);
        if max_instances == 0 {
            return Err(bad("max_instances", options.max_instances.is_some(), "must be at least 1".into()));
        }
        if let Some(digest) =
            raw.native_libraries.iter().find(|text| !splay_protocol::join::is_fingerprint(text))
        {
            return Err(bad("native_libraries", false, format!("`{digest}` is not a SHA-256 digest")));
        }
        if let Some(host) = raw.blacklist.iter().find(|host| !is_host_pattern(host)) {
            let hint = "a host name or address has letters, digits and `.:*_-`; `192.0.2.*` is a network";
            return Err(bad("blacklist", false, format!("`{host}` would match no host: {hint}")));
        }
        let local_services: Result<_, _> = raw.local_services.iter().map(parse_local_service).collect();
        let local_services = local_services.map_err(|message| bad("local_services", false, message))?;
        let worker_user = options.worker_user.clone().or(raw.worker_user);
        let worker = user::choose(worker_user.as_deref(), Caller::of_process(), raw.temporary)
            .and_then(|worker| worker.map_or(Ok(()), user::check_can_switch).map(|()| worker))
            .map_err(|message| bad("worker_user", options.worker_user.is_some(), message))?;
        let place = match raw.place {
            None => None,
            Some(place) => Some(
                to_microdegrees(place)
                    .ok_or_else(|| bad("place", false, "is [latitude, longitude] in degrees".into()))?,
            ),
        };
        let country = raw.country.unwrap_or_default().to_uppercase();
        let is_code = |text: &str| text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_uppercase());
        if !(country.is_empty() || is_code(&country)) {
            return Err(bad("country", false, format!("`{country}` is not a two-letter code")));
        }
        let spool_bytes = raw.spool_bytes.unwrap_or(DEFAULT_SPOOL_BYTES);
        if spool_bytes < 1 << 20 {
            return Err(bad("spool_bytes", false, format!("{spool_bytes} is less than 1 MiB")));
        }
        let mut maxima = parse_maxima(path, text, raw.maxima)?;
        let mut job = raw.job;
        for (option, slot) in [
            (options.send_rate, &mut maxima.send_bytes_per_second),
            (options.receive_rate, &mut maxima.receive_bytes_per_second),
            (options.job_send_rate, &mut job.send_bytes_per_second),
            (options.job_receive_rate, &mut job.receive_bytes_per_second),
        ] {
            *slot = option.unwrap_or(*slot);
        }
        maxima.cpu_permille = options.cpu_permille.unwrap_or(maxima.cpu_permille);
        // Both keys can limit the rate of a job: the lower value counts.
        for (slot, rate) in [
            (&mut maxima.job_send_bytes_per_second, job.send_bytes_per_second),
            (&mut maxima.job_receive_bytes_per_second, job.receive_bytes_per_second),
        ] {
            *slot = lower_rate(*slot, rate);
        }
        if maxima.ports == 0 || u32::from(ports.1 - ports.0) + 1 < u32::from(maxima.ports) {
            return Err(bad(
                "maxima.ports",
                false,
                format!("{} do not fit {}-{}", maxima.ports, ports.0, ports.1),
            ));
        }
        let data = options.data_directory.clone().or(raw.data_directory);
        let data_directory = data.unwrap_or_else(default_data_folder);
        let address = announced_address(options.address.clone().or(raw.address).unwrap_or_default());
        Ok(Config {
            name: options.name.clone().or(raw.name).unwrap_or_else(host_name),
            labels,
            address: address.map_err(|message| bad("address", options.address.is_some(), message))?,
            ports,
            max_instances,
            maxima,
            job,
            blacklist: raw.blacklist,
            local_services,
            native_libraries: raw.native_libraries.iter().map(|digest| digest.to_lowercase()).collect(),
            data_directory: std::path::absolute(&data_directory).unwrap_or(data_directory),
            country,
            place,
            spool_bytes,
            cache_bytes: raw.cache_bytes.unwrap_or(DEFAULT_CACHE_BYTES),
            status_seconds: raw.status_seconds.unwrap_or(10).max(1),
            grace_seconds: raw.grace_seconds.unwrap_or(5),
            clock_port: raw.clock_port,
            clock_reference: raw.clock_reference,
            peers: raw.peers,
            worker_user,
            worker,
            is_temporary: raw.temporary,
        })
    }
}

#[cfg(test)]
mod tests;
