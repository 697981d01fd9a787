//! The options that limit what each instance of a job may use.

use clap::Args;
use splay_model::Limits;
use splay_model::quantity::size_limit;

use super::set;
use crate::input::numbers::whole;
use crate::input::options::options;

options! {
    #[derive(Debug, Clone, Default, Args)]
    pub struct LimitOptions {
        /// Limit the total size of each instance's files [default: 64MiB].
        #[arg(long = "max-disk", value_name = "SIZE", value_parser = size_limit, hide_short_help = true)]
        pub max_disk_bytes: Option<u64>,
        /// Limit each instance to N files [default: 1024].
        #[arg(long, value_name = "N", value_parser = whole::<u32>, hide_short_help = true)]
        pub max_files: Option<u32>,
        /// Limit each instance to N open files [default: 1024].
        #[arg(long, value_name = "N", value_parser = whole::<u32>, hide_short_help = true)]
        pub max_file_descriptors: Option<u32>,
        /// Limit the total payload that each instance can send [default: 128MiB].
        #[arg(long = "max-send", value_name = "SIZE", value_parser = size_limit, hide_short_help = true)]
        pub max_send_bytes: Option<u64>,
        /// Limit the total payload that each instance can receive [default: 128MiB].
        #[arg(long = "max-receive", value_name = "SIZE", value_parser = size_limit, hide_short_help = true)]
        pub max_receive_bytes: Option<u64>,
        /// Limit each instance's send rate, in payload bytes per second [default: no limit].
        #[arg(long = "send-rate", value_name = "SIZE", value_parser = size_limit, hide_short_help = true)]
        pub send_bytes_per_second: Option<u64>,
        /// Limit each instance's receive rate, in payload bytes per second [default: no limit].
        #[arg(long = "receive-rate", value_name = "SIZE", value_parser = size_limit, hide_short_help = true)]
        pub receive_bytes_per_second: Option<u64>,
        /// Limit the job's combined send rate on each splayd, in payload bytes per second [default: no
        /// limit].
        #[arg(long = "job-send-rate", value_name = "SIZE", value_parser = size_limit, hide_short_help = true)]
        pub job_send_bytes_per_second: Option<u64>,
        /// Limit the job's combined receive rate on each splayd, in payload bytes per second [default: no
        /// limit].
        #[arg(long = "job-receive-rate", value_name = "SIZE", value_parser = size_limit)]
        #[arg(hide_short_help = true)]
        pub job_receive_bytes_per_second: Option<u64>,
        /// Limit each instance to N TCP sockets and N UDP sockets [default: 1024].
        #[arg(long, value_name = "N", value_parser = whole::<u32>, hide_short_help = true)]
        pub max_sockets: Option<u32>,
        /// Limit each instance to P thousandths of a CPU core [default: no limit].
        #[arg(long, value_name = "P", value_parser = whole::<u32>, hide_short_help = true)]
        pub cpu_permille: Option<u32>,
        /// Allow each instance to run N splay.traffic threads [default: none, which disables splay.traffic].
        #[arg(long, value_name = "N", value_parser = whole::<u32>, hide_short_help = true)]
        pub traffic_threads: Option<u32>,
        /// Limit the size of each instance's log [default: 100MiB].
        #[arg(long = "max-log", value_name = "SIZE", value_parser = size_limit, hide_short_help = true)]
        pub max_log_bytes: Option<u64>,
    }
}

impl LimitOptions {
    pub(super) fn apply(self, limits: &mut Limits) {
        set(&mut limits.max_disk_bytes, self.max_disk_bytes);
        set(&mut limits.max_files, self.max_files);
        set(&mut limits.max_file_descriptors, self.max_file_descriptors);
        set(&mut limits.max_send_bytes, self.max_send_bytes);
        set(&mut limits.max_receive_bytes, self.max_receive_bytes);
        set(&mut limits.send_bytes_per_second, self.send_bytes_per_second);
        set(&mut limits.receive_bytes_per_second, self.receive_bytes_per_second);
        set(&mut limits.job_send_bytes_per_second, self.job_send_bytes_per_second);
        set(&mut limits.job_receive_bytes_per_second, self.job_receive_bytes_per_second);
        set(&mut limits.max_sockets, self.max_sockets);
        set(&mut limits.cpu_permille, self.cpu_permille);
        set(&mut limits.traffic_threads, self.traffic_threads);
        set(&mut limits.max_log_bytes, self.max_log_bytes);
    }
}
