//! A Lua program: read and compiled once, started many times.

use std::path::PathBuf;

/// Reason why a program cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    /// The file cannot be read.
    #[error("read app `{path}`: {source}")]
    Read { path: PathBuf, source: std::io::Error },
    /// The file is not valid Lua.
    #[error("{message}")]
    Syntax {
        /// LuaJIT's message: `file:line: what`.
        message: String,
    },
}

/// A program: its source, adapted to LuaJIT and compiled.
#[derive(Debug, Clone)]
pub struct Program {
    /// Name in messages and `arg[0]`.
    pub name: String,
    /// Folder in which `require` looks for the program's own modules.
    pub directory: Option<PathBuf>,
    /// LuaJIT bytecode with line information.
    pub bytecode: Vec<u8>,
    /// Source text as LuaJIT compiles it, from which a sandboxed program's `string.dump` takes functions.
    pub text: Vec<u8>,
    /// The file was already bytecode, which no sandbox runs.
    pub precompiled: bool,
    /// Modules that it requires by a literal name.
    pub requires: Vec<String>,
}
