//! Churn files on the command line: reads and expands traces and scripts, and prints their warnings.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use splay_common::failure::Failure;
use splay_files::SizeLimit;
use splay_files::paths::plain;
use splay_import::text;
use splay_model::churn::stats::population_steps;
use splay_model::churn::{ChurnTrace, ExpandOptions, expand_for_job, order_rules};
use splay_model::groups::{Group, Groups};
use splay_model::quantity::duration;
use splay_model::script::{ChurnRule, Script, SourceError, is_script_text, split_rules};
use splay_reporters::warnings;

use crate::input::topology::SiteSource;
use crate::input::traces;

/// Settings for the expansion of a script. A trace needs none.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct SettingsArgs {
    /// Start with N nodes, as a run does.
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..))]
    pub instances: Option<u32>,
    /// Divide the nodes into groups, such as replicas=4,clients=600.
    #[arg(long, value_name = "NAME=SIZE", value_delimiter = ',')]
    pub groups: Vec<Group>,
    /// Seed the script's random choices [default: the script's `seed`, or 1].
    #[arg(long, value_name = "S")]
    pub seed: Option<u64>,
    /// Where two rules' churn overlaps, apply only the later rule.
    #[arg(long)]
    pub latest_wins: bool,
    /// Repair invalid rules (churn at an instant, a stop over a period) and warn.
    #[arg(long)]
    pub repair: bool,
    /// Warn and skip a leave if no node is up.
    #[arg(long)]
    pub ignore_empty: bool,
    /// Keep a node down for at least this long, such as 30s or 5m.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub min_offline: Option<Duration>,
    /// Add new nodes if no node has been down for --min-offline.
    #[arg(long)]
    pub allow_creation: bool,
    /// Keep a node up for at least this long.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub min_online: Option<Duration>,
}

impl From<&SettingsArgs> for ExpandOptions {
    fn from(args: &SettingsArgs) -> Self {
        ExpandOptions {
            seed: args.seed,
            latest_wins: args.latest_wins,
            repair: args.repair,
            ignore_empty: args.ignore_empty,
            min_offline: args.min_offline.unwrap_or_default(),
            allow_creation: args.allow_creation,
            min_online: args.min_online.unwrap_or_default(),
            ..ExpandOptions::default()
        }
    }
}

/// A churn file, expanded.
#[derive(Debug, Clone, PartialEq)]
pub struct ExpandedChurn {
    /// Start and stop times of each node.
    pub trace: ChurnTrace,
    pub origin: Origin,
    pub warnings: Vec<SourceError>,
    /// The first rule whose amount rounds to no nodes.
    pub empty_rule: Option<SourceError>,
    /// Empty for a trace.
    pub rules: Vec<ChurnRule>,
    /// Its rules select nodes by their sites, which were therefore chosen first.
    names_sites: bool,
}

impl ExpandedChurn {
    /// The seed of a script; `None`: the file is a trace.
    pub fn seed(&self) -> Option<u64> {
        match self.origin {
            Origin::Script { seed, .. } => Some(seed),
            Origin::Trace => None,
        }
    }

    /// The most nodes that are live at once, if that is less than all, and can still decide their sites.
    pub fn most_live(&self) -> Option<u32> {
        let most = population_steps(self.trace.schedule().events()).iter().map(|step| step.1).max()?;
        if self.names_sites || most == self.trace.nodes() { None } else { Some(most) }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum Origin {
    Trace,
    Script {
        /// Number of rules.
        rules: usize,
        seed: u64,
        /// The rules in the order of their execution, one a line.
        ordered: String,
    },
}

/// Reads a trace, or reads and expands a script.
pub fn load(path: &Path, settings: &SettingsArgs) -> Result<ExpandedChurn, Failure> {
    let (path, text) = read_script(path)?;
    let expanded =
        interpret(&text, settings.instances, &settings.groups, &SiteSource::default(), &settings.into());
    let checked = expanded.and_then(|churn| churn.empty_rule.clone().map_or(Ok(churn), Err));
    checked.map_err(|error| Failure::Source { path: path.to_owned(), error })
}

/// The name for messages and the text of a script, which the user has given as a file or as text.
pub fn read_script(value: &Path) -> Result<(&Path, String), Failure> {
    let exists = splay_common::snapshot::locate(value).exists();
    match value.to_str().filter(|text| is_script_text(text) && !exists) {
        Some(text) => Ok((Path::new("script"), format!("{}\n", split_rules(text)))),
        None if !exists && value.extension().is_none() && value.to_string_lossy().contains(' ') => {
            let hint =
                "there is no such file, and an inline rule starts with a time, as in 'at 5s crash node 1'";
            Err(Failure::Read { path: value.to_owned(), source: std::io::Error::other(hint) })
        }
        None => Ok((value, read(value)?)),
    }
}

/// The command that repeats a run has the joined script in one argument, which Linux limits to 128 KiB.
const MAX_JOINED_BYTES: usize = 120_000;

/// Joins scripts, each a file or text, into one inline script.
pub fn join_scripts(values: &[PathBuf]) -> Result<String, Failure> {
    let mut parts = Vec::new();
    for value in values {
        let (path, text) = read_script(value)?;
        // In the joined script, an error would have neither its file nor its line.
        let script = parse_script(&text).map_err(|error| Failure::Source { path: path.to_owned(), error })?;
        let is_moved = |trace: &PathBuf| plain(&path.with_file_name(trace)) != plain(trace);
        if traces::names(&script).iter().any(is_moved) {
            return Err(Failure::Usage(format!(
                "{}: its traces are relative to its folder, so it can't be combined with another --faults",
                path.display()
            )));
        }
        parts.push(text.trim_end().to_owned());
    }
    let joined = parts.join("\n");
    if joined.len() > MAX_JOINED_BYTES {
        return Err(Failure::Usage(
            "the --faults scripts are too long to combine; put their rules in one file".into(),
        ));
    }
    Ok(joined)
}

/// Parses a script. If the line of an error looks like a row of a table, the error names the command that reads tables.
pub fn parse_script(text: &str) -> Result<Script, SourceError> {
    Script::parse_for_job(text).map_err(|mut error| {
        let line = text.lines().nth(error.line as usize - 1).unwrap_or_default();
        if error.column == 1 && line.matches([',', ';', '\t']).count() >= 2 {
            error.message += ". `splay churn convert` turns a table of uptimes into a trace";
        }
        error
    })
}

/// Parses a trace, or parses and expands a script. The population of a script begins with `initial` nodes.
pub fn interpret(
    text: &str,
    initial: Option<u32>,
    groups: &[Group],
    sites: &SiteSource,
    settings: &ExpandOptions,
) -> Result<ExpandedChurn, SourceError> {
    if splay_import::churn::trace::is_trace(text) {
        let trace = splay_import::churn::trace::parse(text)?;
        return Ok(ExpandedChurn {
            trace,
            origin: Origin::Trace,
            warnings: Vec::new(),
            empty_rule: None,
            rules: Vec::new(),
            names_sites: false,
        });
    }
    let script = parse_script(text)?;
    if script.churn.is_empty() {
        let rule = &script.faults[0];
        return Err(rule.span.error("the script has only faults: no node joins or leaves"));
    }
    let rules = script.churn.len();
    let churn = order_rules(&script, settings)?.rules;
    let ordered = Script { churn, seed: None, ..script.clone() }.to_string();
    let mut names_sites = false;
    let place = |nodes, groups: &Groups| {
        names_sites = true;
        sites.sites(nodes, groups).map_err(|failure| failure.to_string())
    };
    let expansion = expand_for_job(&script, initial, groups, place, settings)?;
    let origin = Origin::Script { rules, seed: expansion.seed, ordered };
    Ok(ExpandedChurn {
        trace: expansion.trace,
        origin,
        warnings: expansion.warnings,
        empty_rule: expansion.empty_rule,
        rules: script.churn,
        names_sites,
    })
}

/// The text of a script or a trace.
pub fn read(path: &Path) -> Result<String, Failure> {
    read_text(path, SizeLimit::SCRIPT)
}

/// The text of a file, or of standard input for `-`.
pub fn read_text(path: &Path, limit: SizeLimit) -> Result<String, Failure> {
    let read = if path.as_os_str() == "-" {
        limit.read_stream(std::io::stdin().lock())
    } else {
        splay_common::snapshot::read_within(path, limit)
    };
    let bytes = read.map_err(|source| Failure::Read { path: path.to_owned(), source })?;
    text::decode(&bytes).map_err(|message| {
        let source = std::io::Error::new(std::io::ErrorKind::InvalidData, message);
        Failure::Read { path: path.to_owned(), source }
    })
}

/// Prints warnings about a file on standard error.
pub fn warn(path: &Path, warnings: &[SourceError]) {
    for warning in warnings {
        warnings::warn(&format!("{}:{warning}", path.display()));
    }
}
