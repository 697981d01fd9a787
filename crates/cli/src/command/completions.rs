//! `splay completions`: completion scripts for shells.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use clap_complete::Shell;
use splay_common::failure::Failure;
use splay_common::shipped::all;

use super::definition;

/// Commands whose first argument is a program.
const WITH_PROGRAM: [&str; 8] = ["run", "sim", "hunt", "check", "test", "submit", "lua", "repl"];

const EXAMPLES: &str = "\
Examples:
  source <(splay completions bash)
      enable completion in this shell; add the line to ~/.bashrc to make it permanent
  mkdir -p ~/.zfunc && splay completions zsh > ~/.zfunc/_splay
      ~/.zshrc needs `fpath=(~/.zfunc $fpath)` above `autoload -U compinit && compinit`
  mkdir -p ~/.config/fish/completions
  splay completions fish > ~/.config/fish/completions/splay.fish";

/// Print a shell completion script.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct CompletionsArgs {
    /// The shell to generate the script for.
    #[arg(value_name = "SHELL")]
    shell: Shell,
}

pub fn execute(args: CompletionsArgs) -> Result<ExitCode, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut definition(), "splay", &mut script);
    let script = String::from_utf8(script).expect("help is UTF-8");
    std::io::stdout().write_all(with_names(args.shell, script).as_bytes()).map_err(Failure::Output)?;
    Ok(ExitCode::SUCCESS)
}

/// Adds the names of the applications that are shipped, beside files, where a program is asked for.
fn with_names(shell: Shell, script: String) -> String {
    let names: Vec<&str> = all().iter().map(|application| application.name).collect();
    let names = names.join(" ");
    match shell {
        Shell::Bash => WITH_PROGRAM.iter().fold(script, |script, command| {
            let options = format!("splay__subcmd__{command})\n            opts=\"");
            script.replace(&options, &format!("{options}{names} "))
        }),
        Shell::Zsh => {
            let both = format!(
                "_files_or_applications() {{\n    _alternative 'applications:application:({names})' \
                 'files:file:_files'\n}}\n\n"
            );
            let script: String = script
                .lines()
                .map(|line| {
                    let program = line.starts_with("':app --") || line.starts_with("'::app --");
                    let line = if program {
                        line.replace(":_files'", ":_files_or_applications'")
                    } else {
                        line.into()
                    };
                    line + "\n"
                })
                .collect();
            script.replacen("_splay() {", &format!("{both}_splay() {{"), 1)
        }
        Shell::Fish => {
            let commands = WITH_PROGRAM.join(" ");
            let line =
                format!("complete -c splay -n \"__fish_splay_using_subcommand {commands}\" -a \"{names}\"\n");
            script + &line
        }
        _ => script,
    }
}
