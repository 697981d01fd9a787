//! The lists of commands: one screen for `splay --help`, and every command with its summary for `splay help --all`.
//!
//! Clap would list all commands in one column, so these templates take the place of its list.

use std::fmt::Write;

use clap::Subcommand;

use super::{Command, STYLES, services};

/// Each group's title and commands, in the order of the help. The first group is all that most users need.
const GROUPS: &[(&str, &[&str])] = &[
    ("Commands", &["new", "run", "sim", "check", "hunt", "replay", "experiment", "test", "doc", "apps"]),
    (
        "More tools",
        &[
            "explore",
            "bench",
            "churn",
            "topology",
            "plot",
            "lua",
            "repl",
            "attach",
            "follow",
            "completions",
            "man",
        ],
    ),
    (
        "Testbeds",
        &[
            "up", "login", "logout", "submit", "resubmit", "jobs", "job", "logs", "results", "kill",
            "delete", "nodes", "node", "usage",
        ],
    ),
    ("Administration", &["users", "tokens", "join-tokens", "blacklist", "libs", "audit"]),
    (SERVICES, &[]),
];

/// Title of the group of the services, which have their commands themselves.
const SERVICES: &str = "Services";

const FOOTER: &str = "\
See `splay help COMMAND` or `splay help --all` for more. To get started, try:
  splay sim chord -n 100";

/// The commands of a group.
fn commands_of(title: &str, names: &[&'static str]) -> Vec<&'static str> {
    if title == SERVICES {
        services::commands().map(|command| command.name).collect()
    } else {
        names.to_vec()
    }
}

/// The main help: summaries for the first group, and only names for the others.
pub fn short_template() -> String {
    let [(first_title, first_names), others @ ..] = GROUPS else { unreachable!("there are groups") };
    let first = with_summaries(&definition(), first_title, first_names);
    let others: Vec<String> = others.iter().map(|(title, names)| names_only(title, names)).collect();
    format!("{{about}}\n{{usage-heading}} {{usage}}\n\n{first}\n\n{}\n\n{FOOTER}", others.join("\n"))
}

/// The help with every command's summary, the options and the examples.
pub fn full_template() -> String {
    let (definition, header) = (definition(), STYLES.get_header());
    let groups: Vec<String> =
        GROUPS.iter().map(|(title, names)| with_summaries(&definition, title, names)).collect();
    format!(
        "{{about}}\n{{usage-heading}} {{usage}}\n\n{}\n\n{header}Options:{header:#}\n{{options}}{{after-help}}",
        groups.join("\n\n")
    )
}

fn definition() -> clap::Command {
    Command::augment_subcommands(clap::Command::new("splay"))
}

fn with_summaries(definition: &clap::Command, title: &str, names: &[&'static str]) -> String {
    let (header, literal) = (STYLES.get_header(), STYLES.get_literal());
    let width =
        definition.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut text = format!("{header}{title}:{header:#}");
    for name in commands_of(title, names) {
        let about = definition.find_subcommand(name).and_then(clap::Command::get_about);
        let about = about.expect("every command has a summary");
        write!(text, "\n  {literal}{name:width$}{literal:#}  {about}").expect("to a string");
    }
    text
}

fn names_only(title: &str, names: &[&'static str]) -> String {
    const NAMES_PER_LINE: usize = 8;
    const TITLE_COLUMNS: usize = 16;
    let (header, literal) = (STYLES.get_header(), STYLES.get_literal());
    let lines: Vec<String> = commands_of(title, names)
        .chunks(NAMES_PER_LINE)
        .map(|line| format!("{literal}{}{literal:#}", line.join(", ")))
        .collect();
    let lines = lines.join(&format!(",\n{:TITLE_COLUMNS$}", ""));
    format!("{header}{:TITLE_COLUMNS$}{header:#}{lines}", format!("{title}:"))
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
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn a_line_fits_into_a_terminal() {
        let plain = clap::builder::StyledStr::from(full_template() + "\n" + &short_template()).to_string();
        for line in plain.lines() {
            assert!(line.len() <= 80, "{line}");
        }
    }
}
