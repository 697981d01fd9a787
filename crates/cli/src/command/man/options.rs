//! Writes the manual's page of options from the definitions that `--help` prints, so that the two can't disagree.

use clap::{Arg, Command};

const INTRODUCTION: &str = "\
# Options

<!-- scripts/generate writes this page from the help of `splay`. -->

This page lists every option of `splay`, with its default if it has one. `splay help COMMAND` also has examples and exit statuses.
[Configuration](../operating/configuration.md) covers the controller and splayd.
";

/// `splay` must be built, so that its commands know their full names and have the global options.
pub fn page(splay: &Command) -> String {
    let mut text = INTRODUCTION.to_owned();
    add_subcommands(splay, &mut text);
    text
}

fn add_subcommands(parent: &Command, text: &mut String) {
    for command in
        parent.get_subcommands().filter(|command| command.get_name() != "help" && !command.is_hide_set())
    {
        let name = command.get_bin_name().expect("a built command has one");
        let about = command.get_about().expect("every command has a summary").to_string();
        text.push_str(&format!("\n## {name}\n\n{}.\n", escaped(about.trim_end_matches('.'))));
        let mut options: Vec<&Arg> = command
            .get_arguments()
            .filter(|option| !option.is_hide_set() && option.get_id() != "help")
            .collect();
        // The help has the same order: the arguments, and then the options by topic.
        let topics: Vec<Option<&str>> = options.iter().map(|option| option.get_help_heading()).collect();
        options.sort_by_key(|option| {
            (!option.is_positional(), topics.iter().position(|topic| *topic == option.get_help_heading()))
        });
        if !options.is_empty() {
            text.push_str("\n| option | meaning and default |\n|---|---|\n");
        }
        for option in options {
            let usage = match (option.get_short(), option.get_long()) {
                (Some(letter), Some(_)) => escaped(&format!("`-{letter}, {option}`")),
                _ => escaped(&format!("`{option}`")),
            };
            text.push_str(&format!("| {usage} | {} |\n", escaped(&description(option))));
        }
        add_subcommands(command, text);
    }
}

/// An option's help on one line. Defaults that are worked out at run time are part of that text.
fn description(option: &Arg) -> String {
    let help = option.get_long_help().or(option.get_help()).map_or_else(String::new, ToString::to_string);
    let mut text = help.split_whitespace().collect::<Vec<_>>().join(" ");
    if !option.get_action().takes_values() {
        return text;
    }
    if !option.is_hide_possible_values_set() {
        let mut values = Vec::new();
        for value in option.get_possible_values().iter().filter(|value| !value.is_hide_set()) {
            values.push(format!("`{}`", value.get_name()));
        }
        if !values.is_empty() {
            text.push_str(&format!(" [one of: {}]", values.join(", ")));
        }
    }
    let defaults: Vec<_> = option.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    let default = defaults.join(" ");
    if !default.is_empty() && !option.is_hide_default_value_set() {
        text.push_str(&format!(" [default: {default}]"));
    }
    text
}

/// Keeps Markdown from interpreting the help, except for its code spans.
fn escaped(help: &str) -> String {
    let mut text = String::new();
    let mut is_code = false;
    for letter in help.chars() {
        is_code ^= letter == '`';
        if letter == '|' || !is_code && matches!(letter, '<' | '*' | '_' | '~' | '\\') {
            text.push('\\');
        }
        text.push(letter);
    }
    text
}
