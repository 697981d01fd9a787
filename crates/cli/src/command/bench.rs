//! `splay bench`: applies the test bench of an interface to a module, by running `sim`, `hunt` and `experiment`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use splay_common::failure::{Failure, print_status};
use splay_common::program_files::read_file;
use splay_common::shell::shell_line;
use splay_common::shipped;

use super::new::write_new;

const EXAMPLES: &str = "\
Examples:
  splay bench broadcast flood.lua    test your broadcast module and plot it against the bundled ones
  splay bench routing chord          do the same for a bundled module

Writes NAME-bench.lua and NAME-bench.toml next to the module, unless they already exist. See
docs/reference/layers.md for the checks and metrics.

Exit status: 0 the module passed, 1 a check failed, 2 usage error, 3 the module can't be read,
6 a file can't be written.";

/// Test a protocol module and compare it with the bundled ones.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct BenchArgs {
    /// The interface that the module implements.
    #[arg(value_name = "INTERFACE", value_parser = ["membership", "broadcast", "routing", "log"])]
    interface: String,
    /// The module's Lua file, or the name of a bundled module.
    #[arg(value_name = "MODULE")]
    module: PathBuf,
}

pub fn execute(BenchArgs { interface, module }: BenchArgs) -> Result<ExitCode, Failure> {
    let name = module_name(&module)?;
    let [program, experiment] =
        ["lua", "toml"].map(|ending| module.with_file_name(format!("{name}-bench.{ending}")));
    let bench = format!("require(\"bench.{interface}\")");
    if !keep_or_write(&program, &format!("require \"{name}\"\n{bench}.run \"{name}\"\n"))?.contains(&bench) {
        let (program, experiment) = (program.display(), experiment.display());
        return Err(Failure::Usage(format!(
            "{program} is not a bench for `{interface}`; remove it and {experiment}"
        )));
    }
    let plan = keep_or_write(&experiment, &experiment_of(&interface, name))?;
    let steps = [("sim", &program), ("hunt", &program), ("experiment run", &experiment)];
    for (command, file) in steps {
        let options = plan.lines().find_map(|line| line.strip_prefix(&format!("# {command}:")));
        let file = file.to_string_lossy();
        let words = command.split(' ').chain([&*file]).chain(options.unwrap_or_default().split_whitespace());
        match run(&words.map(str::to_owned).collect::<Vec<_>>())? {
            0 => {}
            status => return Ok(ExitCode::from(status)),
        }
    }
    print_status(&format!("{name} has passed the bench of `{interface}`"));
    Ok(ExitCode::SUCCESS)
}

/// The name under which `require` finds the module.
fn module_name(module: &Path) -> Result<&str, Failure> {
    if module.to_str().and_then(shipped::module).is_none() {
        let path = module.with_extension("lua");
        splay_files::SizeLimit::LUA.read(&path).map_err(|source| Failure::Read { path, source })?;
    }
    let is_name =
        |name: &&str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    let name = module.file_stem().and_then(|name| name.to_str()).filter(is_name);
    name.ok_or_else(|| {
        Failure::Usage(format!(
            "{}: a module name may contain only letters, digits, `_` and `-`",
            module.display()
        ))
    })
}

fn experiment_of(interface: &str, name: &str) -> String {
    let template =
        String::from_utf8_lossy(shipped::file(&format!("bench/{interface}.toml")).unwrap_or_default());
    let level = format!("\"{name}\"");
    let fill = |line: &str| match line.strip_prefix("protocol = [") {
        Some(shipped) if !shipped.contains(&level) => format!("protocol = [{level}, {shipped}\n"),
        _ => line.replace("BENCH", &format!("{name}-bench")) + "\n",
    };
    template.lines().map(fill).collect()
}

/// Returns the text that the file has afterwards.
fn keep_or_write(file: &Path, text: &str) -> Result<String, Failure> {
    if !file.exists() {
        write_new(file, text)?;
    }
    Ok(String::from_utf8_lossy(&read_file(file)?).into_owned())
}

fn run(words: &[String]) -> Result<u8, Failure> {
    print_status(&format!("running: splay {}", shell_line(words)));
    let status = std::env::current_exe()
        .and_then(|splay| splay_drivers::system::descriptors::command(splay).args(words).status());
    Ok(status.map_err(Failure::system("start splay"))?.code().map_or(1, |code| code as u8))
}
