//! The commands of services, such as `splay nbd`. Each service brings its own.

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{ArgMatches, FromArgMatches, Subcommand};
use splay_common::failure::Failure;
use splay_services::{SERVICES, ServiceCommand};

/// The chosen command and its options.
#[derive(Debug)]
pub struct ServiceArgs {
    command: &'static ServiceCommand,
    matches: ArgMatches,
}

/// The commands of all services.
pub fn commands() -> impl Iterator<Item = &'static ServiceCommand> {
    SERVICES.iter().map(|service| &service.command)
}

pub fn execute(args: &ServiceArgs) -> Result<ExitCode, Failure> {
    Ok((args.command.execute)(&args.matches)?)
}

impl FromArgMatches for ServiceArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<ServiceArgs, clap::Error> {
        let chosen = matches.subcommand().and_then(|(name, matches)| {
            let command = commands().find(|command| command.name == name)?;
            Some(ServiceArgs { command, matches: matches.clone() })
        });
        chosen.ok_or_else(|| clap::Error::new(ErrorKind::MissingSubcommand))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = ServiceArgs::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Subcommand for ServiceArgs {
    fn augment_subcommands(parent: clap::Command) -> clap::Command {
        parent.subcommands(commands().map(|command| (command.define)(clap::Command::new(command.name))))
    }

    fn augment_subcommands_for_update(parent: clap::Command) -> clap::Command {
        ServiceArgs::augment_subcommands(parent)
    }

    fn has_subcommand(name: &str) -> bool {
        commands().any(|command| command.name == name)
    }
}
