//! The options that decide when a job starts, and on which splayds.

use std::time::Duration;

use clap::Args;
use splay_model::quantity::{duration, size};
use splay_protocol::submission::{Filters, Near, Submission};

use super::set;
use super::values::{future_time, host_mask, non_empty, region, start_time, within};
use crate::input::numbers::whole;
use crate::input::options::options;

options! {
    #[derive(Debug, Clone, Default, Args)]
    pub struct PlacementOptions {
        /// Start the job at this time: a Unix timestamp, 18:30:00, +2h, 2026-03-01 18:30 or
        /// 2026-03-01T18:30:00Z.
        #[arg(long = "at", value_name = "TIME", value_parser = future_time)]
        #[arg(allow_hyphen_values = true, hide_short_help = true)]
        pub scheduled_at: Option<String>,
        /// Reject the job instead of queueing it if it can't start immediately (or at the time given by
        /// --at).
        #[arg(long, hide_short_help = true)]
        pub strict: bool,
        /// Give up if the job is still queued after this long [default: 1h].
        #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
        pub queue_timeout: Option<Duration>,
        /// Reserve F times as many seats as the job needs, keeping the extra ones as spares; F must be
        /// between 1 and 10 [default: 1.25].
        #[arg(long, value_name = "F", value_parser = within(1.0, 10.0), hide_short_help = true)]
        pub factor: Option<f64>,
        /// Don't share this job's machines with other jobs.
        #[arg(long)]
        pub exclusive: bool,
        /// Place at most N instances on each splayd [default: one per seat].
        #[arg(long, value_name = "N", value_parser = whole::<u32>, hide_short_help = true)]
        pub per_splayd: Option<u32>,
        /// Use only these splayds, given by name or ID.
        #[arg(long = "splayd", value_name = "SPLAYD", value_parser = non_empty, hide_short_help = true)]
        pub designated: Vec<String>,
        /// Require the job to include these splayds.
        #[arg(long, value_name = "SPLAYD", value_parser = non_empty, hide_short_help = true)]
        pub mandatory: Vec<String>,
        /// Use only the splayds that an earlier job ran on.
        #[arg(long, value_name = "JOB", value_parser = non_empty, hide_short_help = true)]
        pub same_nodes_as: Option<String>,
        /// Use only splayds with this label (omit =VALUE to match any value).
        #[arg(long = "label", value_name = "KEY=VALUE", value_parser = non_empty)]
        pub labels: Vec<String>,
        /// Use only splayds whose address or name matches a pattern, such as 192.0.2.* or *.example.org.
        #[arg(long = "host", value_name = "MASK", value_parser = host_mask, hide_short_help = true)]
        pub hosts: Vec<String>,
        /// Use only splayds in these countries (such as ch or de) or continents (such as europe or asia).
        #[arg(long = "country", value_name = "CODE", value_parser = region, hide_short_help = true)]
        pub countries: Vec<String>,
        /// Measure --distance from this latitude, in degrees north.
        #[arg(long, value_name = "DEGREES", value_parser = within(-90.0, 90.0))]
        #[arg(allow_hyphen_values = true, hide_short_help = true)]
        pub latitude: Option<f64>,
        /// Measure --distance from this longitude, in degrees east.
        #[arg(long, value_name = "DEGREES", value_parser = within(-180.0, 180.0))]
        #[arg(allow_hyphen_values = true, hide_short_help = true)]
        pub longitude: Option<f64>,
        /// Use only splayds within this many kilometres of --latitude and --longitude.
        #[arg(long, value_name = "KM", value_parser = within(0.0, 20_100.0), hide_short_help = true)]
        pub distance: Option<f64>,
        /// Use only splayds with a 5-minute load average of at most L.
        #[arg(long, value_name = "L", value_parser = within(0.0, 1e6), hide_short_help = true)]
        pub max_load: Option<f64>,
        /// Use only machines that have been up for at least this long.
        #[arg(long, value_name = "TIME", value_parser = duration, hide_short_help = true)]
        pub min_uptime: Option<Duration>,
        /// Use only machines with at least this much free memory.
        #[arg(long = "min-free-memory", value_name = "SIZE", value_parser = size, hide_short_help = true)]
        pub min_free_memory_bytes: Option<u64>,
        /// Use only splayds that run exactly this version.
        #[arg(long, value_name = "VERSION", value_parser = non_empty, hide_short_help = true)]
        pub splayd_version: Option<String>,
    }
}

impl PlacementOptions {
    pub(super) fn apply(self, job: &mut Submission) -> Result<(), String> {
        let near = self.near()?;
        job.scheduled_at = self.scheduled_at.as_deref().map(start_time).transpose()?;
        job.strict = self.strict;
        set(&mut job.queue_timeout, self.queue_timeout.map(|time| time.as_secs_f64()));
        set(&mut job.factor, self.factor);
        job.exclusive = self.exclusive;
        set(&mut job.per_splayd, self.per_splayd);
        job.designated = self.designated;
        job.mandatory = self.mandatory;
        job.same_nodes_as = self.same_nodes_as;
        job.filters = Filters {
            max_load: self.max_load,
            min_uptime: self.min_uptime.map(|time| time.as_secs_f64()),
            min_free_memory_bytes: self.min_free_memory_bytes,
            splayd_version: self.splayd_version,
            labels: self.labels,
            hosts: self.hosts,
            countries: self.countries,
            near,
        };
        Ok(())
    }

    fn near(&self) -> Result<Option<Near>, String> {
        let missing = match (self.latitude, self.longitude, self.distance) {
            (None, None, None) => return Ok(None),
            (Some(latitude), Some(longitude), Some(distance)) => {
                return Ok(Some(Near { latitude, longitude, distance }));
            }
            (None, _, _) => "latitude",
            (_, None, _) => "longitude",
            (_, _, None) => "distance",
        };
        Err(format!("`latitude`, `longitude` and `distance` go together: `{missing}` is missing"))
    }
}
