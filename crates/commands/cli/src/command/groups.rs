//! The list of commands in `splay --help`, in groups by what a person wants to do.

use std::fmt::Write;

use clap::Subcommand;

use super::{Command, STYLES, services};

/// Each group's title and commands, in the order of the help. The first group is for newcomers.
const GROUPS: &[(&str, &[&str])] = &[
    ("Start here", &["apps", "new", "run", "sim", "test", "doc"]),
    ("Write and run", &["check", "lua", "repl", "attach", "plot"]),
    ("Simulate and hunt", &["experiment", "hunt", "explore", "bench", "replay", "churn", "topology"]),
    (
        "Use a testbed",
        &[
            "follow", "up", "login", "logout", "submit", "resubmit", "jobs", "job", "logs", "results",
            "kill", "delete", "nodes", "node", "usage",
        ],
    ),
    ("Administer a testbed", &["users", "tokens", "join-tokens", "blacklist", "libs", "audit"]),
    (SERVICES, &[]),
    ("Set up the shell", &["completions", "man", "help"]),
];

/// Title of the group of the services, which have their commands themselves.
const SERVICES: &str = "Serve and measure";

/// The commands of a group.
fn commands_of(title: &str, names: &[&'static str]) -> Vec<&'static str> {
    if title == SERVICES {
        services::commands().map(|command| command.name).collect()
    } else {
        names.to_vec()
    }
}

/// The template of the help. Clap itself would list all commands in one column, so the lists below take its place.
pub fn template() -> String {
    let header = STYLES.get_header();
    format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{header}Commands:{header:#}\n\n\
         {{before-help}}{header}Options:{header:#}\n{{options}}{{after-help}}"
    )
}

/// The list for `--help`: every command with its summary.
pub fn long_list() -> String {
    let definition = definition();
    let groups: Vec<String> =
        GROUPS.iter().map(|(title, names)| with_summaries(&definition, title, names)).collect();
    groups.join("\n\n")
}

/// The list for `-h`: summaries for the first group, and only names for the others.
pub fn short_list() -> String {
    let [(first_title, first_names), others @ ..] = GROUPS else { unreachable!("there are groups") };
    let first = with_summaries(&definition(), first_title, first_names);
    let others: Vec<String> = others.iter().map(|(title, names)| names_only(title, names)).collect();
    format!("{first}\n\n{}", others.join("\n"))
}

fn definition() -> clap::Command {
    Command::augment_subcommands(clap::Command::new("splay"))
}

fn with_summaries(definition: &clap::Command, title: &str, names: &[&'static str]) -> String {
    let (header, literal) = (STYLES.get_header(), STYLES.get_literal());
    let width =
        definition.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut text = format!("{header}{title}{header:#}");
    for name in commands_of(title, names) {
        let about = match definition.find_subcommand(name) {
            Some(command) => command.get_about().map(ToString::to_string).unwrap_or_default(),
            None => "Print the help of a command".to_owned(),
        };
        write!(text, "\n  {literal}{name:width$}{literal:#}  {about}").expect("to a string");
    }
    text
}

fn names_only(title: &str, names: &[&'static str]) -> String {
    const NAMES_PER_LINE: usize = 8;
    let (header, literal) = (STYLES.get_header(), STYLES.get_literal());
    let mut text = format!("{header}{title}{header:#}");
    for line in commands_of(title, names).chunks(NAMES_PER_LINE) {
        write!(text, "\n  {literal}{}{literal:#}", line.join(", ")).expect("to a string");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_in_one_group() {
        let definition = Command::augment_subcommands(clap::Command::new("splay"));
        let shown = definition.get_subcommands().filter(|command| !command.is_hide_set());
        let mut commands: Vec<&str> = shown.map(clap::Command::get_name).collect();
        let mut grouped: Vec<&str> =
            GROUPS.iter().flat_map(|(title, names)| commands_of(title, names)).collect();
        commands.push("help");
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn a_line_fits_into_a_terminal() {
        let plain = clap::builder::StyledStr::from(long_list() + "\n" + &short_list()).to_string();
        for line in plain.lines() {
            assert!(line.len() <= 80, "{line}");
        }
    }
}
