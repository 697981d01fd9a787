//! `splay-controller lists`: prints the node lists that instances receive.

use std::io::{self, BufWriter, ErrorKind, Write as _};

use anyhow::ensure;
use clap::ValueEnum;
use splay_model::seed::Seed;
use splay_model::{ListType, NodeLists, loopback_nodes};

/// Options of `splay-controller lists`.
#[derive(Debug, clap::Args)]
pub struct NodeListOptions {
    /// Number of instances in the job
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    instances: u32,
    /// Assign consecutive ports starting at this one
    #[arg(long, value_name = "PORT", default_value = "20000", value_parser = clap::value_parser!(u16).range(1..))]
    first_port: u16,
    /// Fill each list with the first nodes, or with random ones
    #[arg(long, value_enum, default_value = "head")]
    list_type: ListKind,
    /// Number of nodes in each list (default: all)
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u32).range(1..))]
    list_size: Option<u32>,
    /// Seed for random lists
    #[arg(long, value_name = "SEED", default_value = "1")]
    seed: u64,
    /// Print only the table for the instance at this position, starting at 1
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u32).range(1..))]
    position: Option<u32>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum ListKind {
    Head,
    Random,
}

impl From<ListKind> for ListType {
    fn from(kind: ListKind) -> ListType {
        match kind {
            ListKind::Head => ListType::Head,
            ListKind::Random => ListType::Random,
        }
    }
}

/// Prints one job table per line.
pub fn print_node_lists(options: &NodeListOptions) -> anyhow::Result<()> {
    let nodes = loopback_nodes(options.instances, options.first_port)?;
    let lists =
        NodeLists::new("list", nodes, options.list_type.into(), options.list_size, Seed::new(options.seed))?;
    let mut out = BufWriter::new(io::stdout().lock());
    let positions = match options.position {
        Some(position) => {
            ensure!(position <= lists.total(), "no position {position}: the job has {}", lists.total());
            position..=position
        }
        None => 1..=lists.total(),
    };
    for position in positions {
        let line = serde_json::to_string(&lists.job(position))?;
        writeln!(out, "{line}")?;
    }
    out.flush()?;
    Ok(())
}

/// True if the reader of the output has closed it, for example `head`.
pub fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == ErrorKind::BrokenPipe)
}
