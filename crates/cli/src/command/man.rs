//! `splay man`: manual pages.

mod options;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Command, ValueHint};
use clap_mangen::Man;
use splay_common::failure::Failure;

use super::definition;

const EXAMPLES: &str = "\
Examples:
  splay man > splay.1                  write the main page, to read with `man -l splay.1`
  splay man ~/.local/share/man/man1    install a page for every command, such as `man splay-run`";

/// Print the man page, or write all man pages to a folder.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct ManArgs {
    /// Write splay.1, splay-run.1 ... into this folder (created if missing).
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    directory: Option<PathBuf>,
    /// Print the manual's page of all options as Markdown.
    #[arg(long, hide = true, conflicts_with = "directory")]
    markdown: bool,
}

pub fn execute(args: ManArgs) -> Result<ExitCode, Failure> {
    match args.directory {
        Some(directory) => std::fs::create_dir_all(&directory)
            .and_then(|()| write(definition(), &directory))
            .map_err(|source| Failure::Write { path: directory, source })?,
        None if args.markdown => {
            io::stdout().write_all(options::page(&definition()).as_bytes()).map_err(Failure::Output)?
        }
        None => {
            let (_, page) = page(definition()).map_err(Failure::Output)?;
            io::stdout().write_all(page.as_bytes()).map_err(Failure::Output)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes the pages of a command and its subcommands. `help` has none: it would repeat the others.
fn write(command: Command, directory: &Path) -> io::Result<()> {
    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help" && !inner.is_hide_set())
    {
        write(inner.clone(), directory)?;
    }
    let (name, page) = page(command)?;
    std::fs::write(directory.join(name), page)
}

/// Returns the file name and text of a command's page. The part below the options keeps its lines: filled and
/// hyphenated, an example could not be copied.
fn page(command: Command) -> io::Result<(String, String)> {
    let man = Man::new(command);
    let mut bytes = Vec::new();
    man.render(&mut bytes)?;
    let text = String::from_utf8(bytes).expect("help is UTF-8");
    let text = match text.split_once("\n.SH EXTRA\n") {
        Some((before, rest)) => {
            let (notes, after) = rest.split_at(rest.find("\n.SH ").map_or(rest.len(), |at| at + 1));
            format!("{before}\n.SH NOTES\n.nf\n{notes}.fi\n{after}")
        }
        None => text,
    };
    Ok((man.get_filename(), text))
}
