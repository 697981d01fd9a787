//! Explains a wrong command line in one line: clap's message, and what the user probably meant.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use splay_model::similarity::most_similar;

/// Words of other tools, and the options that may be meant. The first option that the command has is
/// suggested.
const ALTERNATIVES: &[(&[&str], &[&str])] = &[
    (
        &["nodes", "node", "peers", "processes", "count", "number", "num", "size", "n"],
        &["instances", "splayds"],
    ),
    (&["port", "base-port"], &["first-port"]),
    (&["time", "duration", "timeout", "time-limit", "max-time", "limit", "seconds"], &["for"]),
    (&["only"], &["instance", "rows"]),
    (&["runs"], &["count", "results"]),
    (&["output", "out", "results"], &["results", "output"]),
    (&["threads", "cpus"], &["workers"]),
    (&["list", "list-length"], &["list-size"]),
    (&["bandwidth"], &["topology"]),
];

/// Messages of the standard library about numbers, and plain ones.
const NUMBER_ERRORS: &[(&str, &str)] = &[
    ("invalid digit found in string", "not a whole number"),
    ("cannot parse integer from empty string", "not a whole number"),
    ("number too large to fit in target type", "too large"),
    ("number too small to fit in target type", "too small"),
    ("invalid float literal", "not a number"),
];

/// Formats an error of this command line, whose first word is the program's name.
pub fn one_line(error: &clap::Error, definition: &clap::Command, words: &[String]) -> String {
    let (command, path) = command_of(definition, words);
    let explained = match error.kind() {
        ErrorKind::InvalidSubcommand => unknown_command(error, command),
        ErrorKind::UnknownArgument => unknown_argument(error, command, words)
            .or_else(|| option_of_another_command(error, definition, command)),
        _ => None,
    };
    let mut line = explained.unwrap_or_else(|| join_paragraphs(error));
    for (standard, plain) in NUMBER_ERRORS {
        line = line.replace(standard, plain);
    }
    format!("{line} (see `{path} --help`)")
}

/// Finds the command that the words select, and its full name.
fn command_of<'a>(definition: &'a clap::Command, words: &[String]) -> (&'a clap::Command, String) {
    let (mut command, mut path) = (definition, definition.get_name().to_owned());
    for word in words.iter().skip(1) {
        let Some(next) = command.find_subcommand(word) else { break };
        path = format!("{path} {}", next.get_name());
        command = next;
    }
    (command, path)
}

fn text(error: &clap::Error, kind: ContextKind) -> Option<&str> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text),
        _ => None,
    }
}

fn unknown_command(error: &clap::Error, command: &clap::Command) -> Option<String> {
    let word = text(error, ContextKind::InvalidSubcommand)?;
    if word.ends_with(".lua") && command.find_subcommand("sim").is_some() {
        return Some(format!("there is no command `{word}`; did you mean `splay run {word}`?"));
    }
    let names = command.get_subcommands().filter(|one| !one.is_hide_set()).map(clap::Command::get_name);
    let hint = most_similar(word, names).map_or(String::new(), |name| format!("; did you mean `{name}`?"));
    Some(format!("there is no command `{word}`{hint}"))
}

fn unknown_argument(error: &clap::Error, command: &clap::Command, words: &[String]) -> Option<String> {
    let argument = text(error, ContextKind::InvalidArg)?;
    let option = |long: &str| {
        command.get_arguments().find(|one| one.get_long() == Some(long)).map(|one| match one.get_short() {
            Some(short) => format!("-{short}/--{long}"),
            None => format!("--{long}"),
        })
    };
    let bare = argument.strip_prefix("--").map(|rest| rest.split('=').next().unwrap_or(rest));
    let meant = ALTERNATIVES
        .iter()
        .filter(|(words, _)| bare.is_some_and(|bare| words.contains(&bare)))
        .find_map(|(_, options)| options.iter().find_map(|long| option(long)));
    if let Some(meant) = meant {
        return Some(format!("unexpected argument '{argument}' found; did you mean `{meant}`?"));
    }
    let needs_equals = |word: &str| {
        let long = word.strip_prefix("--");
        command
            .get_arguments()
            .any(|one| long.is_some() && one.get_long() == long && one.is_require_equals_set())
    };
    // If the option comes before the program, clap takes its value for the program, and complains about the real one.
    let is_stray =
        |pair: &&[String]| needs_equals(&pair[0]) && !pair[1].starts_with('-') && !pair[1].ends_with(".lua");
    if let Some([option, value]) = words.windows(2).find(is_stray).filter(|_| !argument.starts_with('-')) {
        return Some(format!("{option} needs an equals sign before its value: `{option}={value}`"));
    }
    if words
        .windows(3)
        .any(|words| words[0] == "--faults" && ["at", "from", "every"].contains(&words[1].as_str()))
    {
        return Some("put the whole fault rule in quotes: `--faults \"at 5s crash node 3\"`".to_owned());
    }
    let takes_more = command.get_positionals().any(clap::Arg::is_last_set);
    if takes_more && !argument.starts_with('-') {
        let is_count = argument.parse::<u32>().is_ok() && option("instances").is_some();
        let count =
            if is_count { format!("; for {argument} instances, use `-n {argument}`") } else { String::new() };
        return Some(format!(
            "unexpected argument '{argument}' found; arguments for the application come after \
             `--`: `-- {argument}`{count}"
        ));
    }
    None
}

/// Names the commands that have an option, if the user has given it to another one that runs programs.
fn option_of_another_command(
    error: &clap::Error,
    definition: &clap::Command,
    command: &clap::Command,
) -> Option<String> {
    const RUNNING: [&str; 5] = ["sim", "run", "submit", "hunt", "explore"];
    let argument = text(error, ContextKind::InvalidArg).filter(|_| RUNNING.contains(&command.get_name()))?;
    let long = argument.strip_prefix("--")?.split('=').next();
    let has_option = |other: &&clap::Command| {
        other.get_arguments().any(|one| one.get_long() == long && !one.is_hide_set())
    };
    let others = RUNNING.iter().filter_map(|name| definition.find_subcommand(name)).filter(has_option);
    let names: Vec<String> = others.map(|other| format!("`splay {}`", other.get_name())).collect();
    (!names.is_empty())
        .then(|| format!("unexpected argument '{argument}' found; it's an option of {}", names.join(" and ")))
}

/// Joins the paragraphs of clap's message.
fn join_paragraphs(error: &clap::Error) -> String {
    let text = error.to_string();
    let mut explained: Vec<&str> = Vec::new();
    for line in text.lines().map(str::trim) {
        if line.starts_with("Usage:") || line.starts_with("For more information") {
            break;
        }
        if !line.is_empty() {
            explained.push(line.strip_prefix("error: ").unwrap_or(line));
        }
    }
    let line = explained.join(" ").replace(" tip: ", "; ");
    line.strip_prefix("tip: ").unwrap_or(&line).to_owned()
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;
    use crate::command::Cli;

    fn explained(words: &[&str]) -> String {
        let words: Vec<String> = ["splay"].iter().chain(words).map(|word| (*word).to_owned()).collect();
        let error = Cli::try_parse_from(&words).unwrap_err();
        let line = one_line(&error, &Cli::command(), &words);
        assert!(!line.contains('\n'), "{line}");
        line
    }

    #[test]
    fn clap_is_told_in_one_line() {
        let line = explained(&["run", "a.lua", "--list-typ", "head"]);
        assert!(line.starts_with("unexpected argument '--list-typ' found;"), "{line}");
        assert!(line.contains("'--list-type'") && line.ends_with("(see `splay run --help`)"), "{line}");
    }

    #[test]
    fn words_of_other_tools_lead_to_the_option() {
        for (words, meant) in [
            (&["run", "a.lua", "--nodes", "3"][..], "`-n/--instances`"),
            (&["sim", "a.lua", "--nodes=3"], "`-n/--instances`"),
            (&["up", "--nodes", "3"], "`-n/--splayds`"),
            (&["run", "a.lua", "--port", "3"], "`--first-port`"),
            (&["run", "a.lua", "--time", "3"], "`--for`"),
        ] {
            let line = explained(words);
            assert!(line.contains(&format!("did you mean {meant}?")) && !line.contains("'-- "), "{line}");
        }
        let line = explained(&["run", "a.lua", "fanout=1"]);
        assert!(line.contains("come after `--`: `-- fanout=1`"), "{line}");
        assert!(explained(&["sim", "a.lua", "3"]).contains("use `-n 3`"));
        for words in [["sim", "a.lua", "--page", "a.html"], ["sim", "--page", "a.html", "a.lua"]] {
            assert!(explained(&words).contains("`--page=a.html`"), "{words:?}");
        }
    }

    #[test]
    fn an_option_of_another_command_leads_there() {
        let line = explained(&["run", "a.lua", "--page"]);
        assert!(line.contains("it's an option of `splay sim`") && !line.contains("'-- "), "{line}");
    }

    #[test]
    fn commands_that_are_like_it_are_named() {
        for (word, meant) in [("rum", "run"), ("tset", "test"), ("resubmt", "resubmit"), ("plto", "plot")] {
            let line = explained(&[word]);
            let expected =
                format!("there is no command `{word}`; did you mean `{meant}`? (see `splay --help`)");
            assert_eq!(line, expected);
        }
        assert!(explained(&["a.lua"]).contains("`splay run a.lua`"));
        assert_eq!(explained(&["xyzzy"]), "there is no command `xyzzy` (see `splay --help`)");
        assert!(
            explained(&["topology", "shwo", "a"])
                .contains("did you mean `show`? (see `splay topology --help`)")
        );
    }

    #[test]
    fn numbers_are_asked_for_in_plain_words() {
        for bad in ["three", "1.5", ""] {
            let line = explained(&["run", "a.lua", "-n", bad]);
            assert!(line.contains("not a whole number") && line.contains("--instances <N>"), "{line}");
        }
        assert!(explained(&["run", "a.lua", "--seed", "x"]).contains("not a whole number"));
    }
}
