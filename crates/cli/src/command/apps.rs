//! `splay apps`: lists the applications that come with the command, shows one, and copies one.

use std::fmt::Write as _;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use splay_common::failure::Failure;
use splay_common::shipped::{all, find, similar_names};

use super::new::write_new;
use crate::testbed::table::two_columns;

const EXAMPLES: &str = "\
Examples:
  splay apps                   list the applications
  splay run chord -n 10        run one by its name; sim, hunt, check and submit take names too
  splay apps chord             show what it leaves out, its parameters and its figures
  splay experiment run chord/path-length
                               reproduce one of those figures, alongside the paper's values
  splay apps copy chord        copy chord.lua and its experiments here, so you can edit them

A bare name such as `chord` runs the bundled application, and `chord.lua` your copy. `copy` never
overwrites a file. The comment at the top of each application or its demo lists its checks and output.

Exit status: 0 success, 2 usage error or no such application, 6 a file already exists or can't be
written.";

/// List the applications that come with splay, or copy one.
#[derive(Debug, Args)]
#[command(after_help = after_help())]
pub struct AppsArgs {
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Copy an application, its required modules and its experiments into the current folder.
    #[command(after_help = "Examples:\n  splay apps copy chord\n  splay run chord.lua -n 10")]
    Copy {
        /// Name of the application.
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// Show what the named application leaves out, and its parameters and figures.
    #[command(external_subcommand)]
    Show(Vec<String>),
}

fn after_help() -> String {
    let names: Vec<&str> = all().iter().map(|application| application.name).collect();
    let mut text = format!("{EXAMPLES}\n\nApplications:");
    let mut width = usize::MAX;
    for name in names {
        if width.saturating_add(name.len()) > 90 {
            text.push_str("\n ");
            width = 1;
        }
        write!(text, " {name}").expect("to a string");
        width += name.len() + 1;
    }
    text
}

pub fn execute(args: AppsArgs) -> Result<ExitCode, Failure> {
    let text = match args.action {
        None => list(),
        Some(Action::Copy { name }) => copy(&name)?,
        Some(Action::Show(words)) => match &words[..] {
            [name] => show(name)?,
            _ => return Err(Failure::Usage(format!("`splay apps {}`: one name at a time", words.join(" ")))),
        },
    };
    io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    Ok(ExitCode::SUCCESS)
}

fn list() -> String {
    let mut rows = Vec::new();
    for application in all() {
        rows.push((application.name.to_owned(), application.summary().to_string()));
        if let Some(paper) = application.paper() {
            rows.push((String::new(), paper.to_string()));
        }
    }
    two_columns("", rows)
}

fn show(name: &str) -> Result<String, Failure> {
    let application = find(name).ok_or_else(|| Failure::Usage(unknown(name)))?;
    let mut text = format!("{}\n", application.summary());
    if let Some(paper) = application.paper() {
        text += &format!("{paper}\n");
    }
    if let Some(mut scope) = application.scope() {
        for label in ["Added:", "Changed:", "Left out:"] {
            scope = scope.replace(&format!(" {label}"), &format!("\n{label}"));
        }
        text += &format!("\n{scope}\n");
    }
    if let Some(interface) = application.field("Interface").first() {
        text +=
            &format!("\nSettings of the {interface} layer: require(\"{name}\").start {{ NAME = VALUE }}\n");
        application.field("Settings").iter().for_each(|line| text += &format!("  {line}\n"));
    }
    let parameters = application.field("Parameters");
    if !parameters.is_empty() {
        text += &format!("\nParameters: splay run {name} -n 50 -- NAME=VALUE\n");
        parameters.iter().for_each(|line| text += &format!("  {line}\n"));
    }
    let figures: Vec<_> = application.figures().collect();
    if !figures.is_empty() {
        text += "\nFigures: splay experiment run NAME\n";
        text += &two_columns("  ", figures.iter().map(|(name, about)| (name.to_string(), about.to_string())));
    }
    Ok(text)
}

fn copy(name: &str) -> Result<String, Failure> {
    let application = find(name).ok_or_else(|| Failure::Usage(unknown(name)))?;
    let path = PathBuf::from(application.name).with_extension("lua");
    write_new(&path, application.source)?;
    let mut text = format!("written: {}\n", path.display());
    for name in &application.needed_files()[1..] {
        let path = Path::new(name);
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder)
                .map_err(|source| Failure::Write { path: folder.to_owned(), source })?;
        }
        match path.symlink_metadata() {
            Ok(_) => writeln!(text, "kept:    {}, which already exists", path.display()),
            Err(_) => {
                let content = splay_common::shipped::file(name).expect("a bundled file");
                let write = std::fs::write(path, content);
                write.map_err(|source| Failure::Write { path: path.to_owned(), source })?;
                writeln!(text, "written: {}", path.display())
            }
        }
        .expect("to a string");
    }
    writeln!(text, "run it:  splay run {} -n 10", path.display()).expect("to a string");
    Ok(text)
}

fn unknown(name: &str) -> String {
    let near = similar_names(name);
    let hint = if near.is_empty() { String::new() } else { format!("; did you mean {}?", near.join(" or ")) };
    format!("there's no application named `{name}`{hint} (`splay apps` lists them)")
}
