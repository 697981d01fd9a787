//! The limits on an experiment's file and on the files that it names. Each is far above what a study needs, so that a wrong file
//! or a generator's mistake is refused before it takes time or memory. The messages never quote the input.

use std::collections::BTreeMap;
use std::path::Path;

use splay_common::failure::Failure;
use splay_files::SizeLimit;

use crate::file::factor::{Factor, Role};
use crate::file::source::Lines;

/// Each level is checked beside all other keys.
const MAX_KEYS: usize = 200;

/// The command that repeats a run has to fit into the 128 KiB that Linux allows for the argument of a shell.
const MAX_ARGUMENT_BYTES: usize = 120_000;

/// For a title or the label of an axis.
pub const MAX_TEXT_CHARACTERS: usize = 1000;

const MAX_FORMULA_BYTES: usize = 100_000;

pub const FILE: SizeLimit = SizeLimit { kind: "an experiment's file", mebibytes: 1 };
pub const REFERENCE: SizeLimit = SizeLimit { kind: "a reference", mebibytes: 16 };

/// The sweep copies these before their engine sees them.
pub const OTHER_INPUT: SizeLimit = SizeLimit { kind: "a file that an option names", mebibytes: 2048 };

/// Goes by the size alone. Whoever reads the file finds out whether it's there.
pub fn check_size(path: &Path, limit: SizeLimit) -> Result<(), Failure> {
    let Ok(file) = path.metadata() else { return Ok(()) };
    limit.check(file.len()).map_err(|source| Failure::Read { path: path.to_owned(), source })
}

pub fn checked_text(lines: &Lines<'_>, line: usize, key: &str, text: String) -> Result<String, Failure> {
    if text.chars().count() > MAX_TEXT_CHARACTERS {
        return Err(lines.error(line, format!("`{key}` may have at most {MAX_TEXT_CHARACTERS} characters")));
    }
    Ok(text)
}

pub fn check_formula(lines: &Lines<'_>, line: usize, formula: &str) -> Result<(), Failure> {
    if formula.len() > MAX_FORMULA_BYTES {
        let message = format!(
            "`reference`: a formula may have at most {MAX_FORMULA_BYTES} bytes; put the values in a file"
        );
        return Err(lines.error(line, message));
    }
    Ok(())
}

/// Counts the keys, and the longest level of each argument.
pub fn check_factors(lines: &Lines<'_>, factors: &[Factor]) -> Result<(), Failure> {
    let sets = factors.iter().flat_map(|factor| &factor.levels).flat_map(|level| &level.sets);
    let (mut longest, mut bytes) = (BTreeMap::new(), 0);
    for factor in factors.iter().chain(sets) {
        let so_far = longest.entry(&factor.name).or_insert(0);
        if factor.role == Role::Argument {
            let value = factor.levels.iter().map(|level| level.value.len()).max().unwrap_or(0);
            let own = (factor.name.len() + "=".len() + value).max(*so_far);
            bytes += own - std::mem::replace(so_far, own);
        }
        if bytes > MAX_ARGUMENT_BYTES {
            let message = format!(
                "the arguments may have at most {MAX_ARGUMENT_BYTES} bytes together; pass a file's name instead"
            );
            return Err(lines.error(factor.line, message));
        }
        if longest.len() > MAX_KEYS {
            return Err(lines.error(
                factor.line,
                format!("an experiment may set at most {MAX_KEYS} options and arguments"),
            ));
        }
    }
    Ok(())
}
