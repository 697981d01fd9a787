//! The hashes that releases up to 0.4.0 gave a program. Their runs and archives don't list the files that were loaded, so they
//! can only be recognised by repeating the computation of those releases, with the files that those releases shipped.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use splay_common::program_files::{folder_of, module_files, own_layers};
use splay_common::shipped;
use splay_engines::report::loaded_program::{program_hash, sha256};
use splay_runtime::requires::{defines_layer, required};

use super::file_name;

const SHIPPED: &str = include_str!("earlier.txt");

/// The ways in which a hash was computed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// Up to 0.3.0: the files in the program's folder that are required by name.
    OwnFiles,
    /// 0.4.0: shipped modules too.
    WithShipped,
    /// 0.4.0, if the program seemed to choose a layer: all layers too.
    WithAllLayers,
}

const RULES: [Rule; 3] = [Rule::OwnFiles, Rule::WithShipped, Rule::WithAllLayers];

/// The words of the table's lines of one kind.
fn rows(kind: &'static str) -> impl Iterator<Item = Vec<&'static str>> {
    SHIPPED.lines().filter_map(move |line| Some(line.strip_prefix(kind)?.split_whitespace().collect()))
}

/// Every hash that one of those releases can have given the program as it is now.
pub fn hashes(app: &Path, source: &[u8]) -> Vec<String> {
    let mut hashes: Vec<String> = match shipped::path_in_apps(app) {
        Some(path) => rows("program ").filter(|row| row[1] == path).map(|row| row[2].to_owned()).collect(),
        None => RULES.map(|rule| program_hash(&files(app, source, rule))).into(),
    };
    hashes.dedup();
    hashes
}

/// The user's files that a hash of [`hashes`] covers.
pub fn own_files(app: &Path, source: &[u8], hash: &str) -> Vec<PathBuf> {
    let mut all = RULES.into_iter().map(|rule| files(app, source, rule));
    let names = all.find(|files| program_hash(files) == hash).unwrap_or_default().into_keys();
    names.map(|name| app.with_file_name(name)).filter(|path| path.is_file()).collect()
}

/// The hashes of a program's files, by name.
fn files(app: &Path, source: &[u8], rule: Rule) -> BTreeMap<String, String> {
    let folder = folder_of(app);
    let mut files = BTreeMap::from([(file_name(app), sha256(source))]);
    let mut modules = required(source).names;
    if rule == Rule::WithAllLayers {
        modules.extend(own_layers(folder));
        modules.extend(rows("module ").map(|row| row[0].to_owned()).filter(|name| !name.contains('.')));
    }
    while let Some(module) = modules.pop() {
        let candidates = module_files(&module);
        if candidates.iter().any(|name| files.contains_key(name)) {
            continue;
        }
        let own = candidates.iter().find_map(|name| Some((name, std::fs::read(folder.join(name)).ok()?)));
        if let Some((name, text)) = own {
            let is_own_demo =
                |module: &String| module.strip_suffix(".demo").is_some_and(|of| defines_layer(&text, of));
            modules.extend(
                required(&text)
                    .names
                    .into_iter()
                    .filter(|module| rule == Rule::OwnFiles || !is_own_demo(module)),
            );
            files.insert(name.clone(), sha256(text));
        } else if rule != Rule::OwnFiles
            && let Some(row) = rows("module ").find(|row| row[0] == module)
        {
            files.insert(candidates[0].clone(), row[1].to_owned());
            modules.extend(row[2..].iter().map(|name| (*name).to_owned()));
        }
    }
    files
}
