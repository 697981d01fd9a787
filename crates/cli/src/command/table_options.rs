//! Options that say how to read a table, for `splay topology convert` and `splay churn convert`.

use clap::Args;
use splay_import::churn::UptimeOptions;
use splay_import::latency::LatencyOptions;
use splay_model::quantity::unit_seconds;

const HEADING: &str = "Reading a table (COLUMN is a header, or a number from 1)";

#[derive(Debug, Args)]
pub struct LatencyArgs {
    /// Column containing each path's source site.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    from: Option<String>,
    /// Column containing each path's destination site.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    to: Option<String>,
    /// Column containing the latency.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    value: Option<String>,
    /// Read only rows that have this value in this column.
    #[arg(long = "rows", value_name = "COLUMN=CELL")]
    #[arg(value_parser = condition, help_heading = HEADING)]
    only: Option<(String, String)>,
    /// Unit of the latencies: s, ms, us or ns [default: the header's unit, or ms].
    #[arg(long, value_name = "UNIT", value_parser = unit, help_heading = HEADING)]
    unit: Option<f64>,
    /// Treat the values as round-trip times, and halve them.
    #[arg(long, help_heading = HEADING)]
    round_trip: bool,
    /// Treat the values as one-way latencies.
    #[arg(long, conflicts_with = "round_trip", help_heading = HEADING)]
    one_way: bool,
    #[command(flatten)]
    first_row: HeaderArgs,
}

impl From<LatencyArgs> for LatencyOptions {
    fn from(args: LatencyArgs) -> LatencyOptions {
        LatencyOptions {
            from: args.from,
            to: args.to,
            value: args.value,
            only: args.only,
            unit: args.unit,
            round_trip: either(args.round_trip, args.one_way),
            header: either(args.first_row.header, args.first_row.no_header),
        }
    }
}

#[derive(Debug, Clone, Args)]
pub struct UptimeArgs {
    /// Column containing the node's name, or several, as in `ip,port`.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    node: Option<String>,
    /// Column containing the time of each state.
    #[arg(long, value_name = "COLUMN", conflicts_with_all = ["start", "end"], help_heading = HEADING)]
    time: Option<String>,
    /// Column containing the state.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    state: Option<String>,
    /// Column containing the start of each period.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    start: Option<String>,
    /// Column containing the end of each period.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    end: Option<String>,
    /// Column containing the duration of each period.
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    duration: Option<String>,
    /// Unit of times: days, h, min, s, ms ... [default: the header's unit, or s].
    #[arg(long, value_name = "UNIT", value_parser = unit, help_heading = HEADING)]
    unit: Option<f64>,
    /// Unit of durations [default: the header's unit, or s].
    #[arg(long, value_name = "UNIT", value_parser = unit, help_heading = HEADING)]
    duration_unit: Option<f64>,
    /// States that mean up, replacing the built-in words.
    #[arg(long, value_name = "STATE,...", value_delimiter = ',', requires = "down", help_heading = HEADING)]
    up: Vec<String>,
    /// States that mean down.
    #[arg(long, value_name = "STATE,...", value_delimiter = ',', requires = "up", help_heading = HEADING)]
    down: Vec<String>,
    /// Treat periods as outages: nodes are up at all other times.
    #[arg(long, conflicts_with_all = ["state", "up"], help_heading = HEADING)]
    outages: bool,
    /// Treat every column except the time as one node's states.
    #[arg(long, conflicts_with_all = ["node", "state", "start", "end", "duration", "outages"])]
    #[arg(help_heading = HEADING)]
    wide: bool,
    #[command(flatten)]
    first_row: HeaderArgs,
}

impl From<UptimeArgs> for UptimeOptions {
    fn from(args: UptimeArgs) -> UptimeOptions {
        UptimeOptions {
            node: args.node,
            time: args.time,
            state: args.state,
            start: args.start,
            end: args.end,
            duration: args.duration,
            unit: args.unit,
            duration_unit: args.duration_unit,
            up: args.up,
            down: args.down,
            outages: args.outages,
            wide: args.wide,
            header: either(args.first_row.header, args.first_row.no_header),
        }
    }
}

#[derive(Debug, Clone, Args)]
struct HeaderArgs {
    /// Treat the first row as a header, even if it has numbers.
    #[arg(long, help_heading = HEADING)]
    header: bool,
    /// Treat the first row as data.
    #[arg(long, conflicts_with = "header", help_heading = HEADING)]
    no_header: bool,
}

/// The value of two opposite flags; `None`: neither is given.
fn either(yes: bool, no: bool) -> Option<bool> {
    (yes || no).then_some(yes)
}

fn condition(text: &str) -> Result<(String, String), String> {
    let (column, cell) =
        text.split_once('=').ok_or("it must have the form COLUMN=CELL, such as status=ok")?;
    Ok((column.to_owned(), cell.to_owned()))
}

fn unit(text: &str) -> Result<f64, String> {
    unit_seconds(text).ok_or_else(|| format!("`{text}` is not a unit of time such as s, ms or us"))
}
