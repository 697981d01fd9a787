//! `splay libs`: native libraries that jobs may use.

use std::path::PathBuf;
use std::process::ExitCode;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use splay_common::failure::Failure;
use splay_model::quantity::size_text;
use splay_protocol::api::{NativeLib, NewNativeLib};

use crate::testbed::table::Table;
use crate::testbed::times::local_time;
use crate::testbed::{ControllerArgs, STATUSES};

const EXAMPLES: &str = "\
Examples:
  splay libs
  splay libs add lxyssl.so --name lxyssl
  splay libs add lxyssl-arm.so --name lxyssl --architecture aarch64
  splay libs remove 9f86d081884c7d65
  splay submit chord --native lxyssl

A job that needs a library only runs on splayds that have a build for their platform and allow its
digest (native_libraries in splayd.toml, or `splay up --allow-native`). Native code isn't confined
by the sandbox.
";

/// Manage the native libraries that jobs may use.
#[derive(Debug, Args)]
#[command(after_help = format!("{EXAMPLES}\n{STATUSES}"))]
pub struct LibsArgs {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    target: ControllerArgs,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Add a build (administrators).
    #[command(after_help = "Examples:\n  splay libs add lxyssl.so --name lxyssl")]
    Add {
        /// The shared object.
        file: PathBuf,
        /// Name to pass to `require` [default: the file's name without its extension].
        #[arg(long)]
        name: Option<String>,
        /// Operating system that the build targets.
        #[arg(long, default_value = std::env::consts::OS)]
        os: String,
        /// CPU architecture that the build targets.
        #[arg(long, default_value = std::env::consts::ARCH)]
        architecture: String,
    },
    /// Remove a build (administrators).
    #[command(after_help = "Examples:\n  splay libs remove 9f86d081884c7d65")]
    Remove {
        /// The build's SHA-256 digest, or a prefix of it.
        sha256: String,
    },
}

pub fn execute(args: LibsArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    match args.action {
        None => {
            let libs: Vec<NativeLib> = client.get("/native")?;
            args.target.show(&libs, |libs| {
                if libs.is_empty() {
                    return "no native libraries\n".to_owned();
                }
                let mut table = Table::new(&["NAME", "OS", "ARCHITECTURE", ">SIZE", "ADDED", "SHA256"]);
                for lib in libs {
                    table.row([
                        lib.name.clone(),
                        lib.os.clone(),
                        lib.architecture.clone(),
                        size_text(lib.bytes),
                        local_time(lib.added_at),
                        lib.sha256.clone(),
                    ]);
                }
                table.to_string()
            })?;
        }
        Some(Action::Add { file, name, os, architecture }) => {
            let bytes =
                std::fs::read(&file).map_err(|source| Failure::Read { path: file.clone(), source })?;
            client.check_upload(1, bytes.len() as u64)?;
            let stem =
                || file.file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default();
            let name = name.unwrap_or_else(stem);
            let new = NewNativeLib { name: name.clone(), os, architecture, base64: STANDARD.encode(bytes) };
            client.send_empty("POST", "/native", Some(&new))?;
            args.target.confirm(&format!("library {name} added"))?;
        }
        Some(Action::Remove { sha256 }) => {
            let libs: Vec<NativeLib> = client.get("/native")?;
            let found: Vec<&NativeLib> = libs.iter().filter(|lib| lib.sha256.starts_with(&sha256)).collect();
            let [lib] = found.as_slice() else {
                let what = if found.is_empty() { "no library" } else { "several libraries" };
                return Err(Failure::NotFound(format!("{what} with a digest that starts with `{sha256}`")));
            };
            client.send_empty("DELETE", &format!("/native/{}", lib.sha256), None::<&()>)?;
            args.target.confirm(&format!("library {} removed", lib.name))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
