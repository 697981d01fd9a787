//! The quick form and the control of an experiment: tables of its file whose keys replace those of the experiment.
//!
//! `arguments` and `together` are replaced entry by entry, and a key also replaces that in each level of
//! `together`. With both options, `[quick]` comes last. `--control` runs the protocol with the control's
//! seeds and levels. `pack` and `clean` use only the full form.

use clap::Args;
use splay_common::failure::Failure;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use crate::file::source::{Lines, text_of};

const QUICK: &str = "quick";
const CONTROL: &str = "control";
const ARGUMENTS: &str = "arguments";
const GROUPS: &str = "groups";
const TOGETHER: &str = "together";

/// Tables of which a variant replaces single keys. It replaces all other values as a whole.
const MERGED: [&str; 3] = [ARGUMENTS, GROUPS, TOGETHER];

/// The form of an experiment that runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Args)]
pub struct Variant {
    /// Use the smaller variant in the file's [quick].
    #[arg(long)]
    pub quick: bool,
    /// Use the file's [control], which must differ from the reference.
    #[arg(long)]
    pub control: bool,
}

impl Variant {
    pub const ALL: [Variant; 4] = [
        Variant { quick: false, control: false },
        Variant { quick: true, control: false },
        Variant { quick: false, control: true },
        Variant { quick: true, control: true },
    ];

    /// The names of its tables and options.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        [(QUICK, self.quick), (CONTROL, self.control)]
            .into_iter()
            .filter_map(|(name, is_on)| is_on.then_some(name))
    }

    /// The name of the folder for its results.
    pub fn folder(self, experiment: &str) -> String {
        self.names().fold(experiment.to_owned(), |folder, name| format!("{folder}-{name}"))
    }

    /// The first of its tables that a file lacks.
    pub fn missing_in(self, file: &DeTable<'_>) -> Option<&'static str> {
        self.names().find(|name| !file.contains_key(*name))
    }

    /// Replaces the keys of a file and of its plots, and removes the tables of all variants. Returns the name of the control, if
    /// the file has one.
    pub fn apply(self, lines: &Lines<'_>, file: &mut DeTable<'_>) -> Result<Option<String>, Failure> {
        let mut name = None;
        if let Some(control) = file.get_mut(CONTROL) {
            let line = lines.of(control);
            if let DeValue::Table(keys) = control.get_mut() {
                let message = "[control] needs a `name` that says what is turned off: name = \"no repair\"";
                let text = keys.remove("name").and_then(|name| text_of(name.get_ref()));
                name = Some(text.ok_or_else(|| lines.error(line, message))?);
            }
        }
        let declared: Vec<&str> =
            [QUICK, CONTROL].into_iter().filter(|name| file.contains_key(*name)).collect();
        self.replace_keys(lines, file)?;
        let Some(DeValue::Array(plots)) = file.get_mut("plot").map(|plots| plots.get_mut()) else {
            return Ok(name);
        };
        for mut plot in std::mem::replace(plots, DeArray::new()) {
            let mut is_kept = true;
            if let DeValue::Table(keys) = plot.get_mut() {
                for variant in [QUICK, CONTROL] {
                    let Some(value) = keys.get(variant) else { continue };
                    if !declared.contains(&variant) {
                        return Err(
                            lines.error(lines.of(value), format!("`{variant}`: the file has no [{variant}]"))
                        );
                    }
                    if matches!(value.get_ref(), DeValue::Boolean(false)) {
                        keys.remove(variant);
                        is_kept &= self.names().all(|name| name != variant);
                    }
                }
                self.replace_keys(lines, keys)?;
            }
            if is_kept {
                plots.push(plot);
            }
        }
        Ok(name)
    }

    /// The quick form comes last, so that it also makes the control smaller.
    fn replace_keys(self, lines: &Lines<'_>, keys: &mut DeTable<'_>) -> Result<(), Failure> {
        for name in [CONTROL, QUICK] {
            let Some(variant) = keys.remove(name) else { continue };
            let line = lines.of(&variant);
            let DeValue::Table(replacements) = variant.into_inner() else {
                return Err(lines.error(line, format!("`{name}` must be a table of the keys that change")));
            };
            if self.names().all(|own| own != name) {
                continue;
            }
            let groups = |table: &DeTable<'_>| {
                let groups = table.get(TOGETHER).and_then(|groups| groups.get_ref().as_table());
                groups.into_iter().flatten().map(|(name, _)| name.get_ref().to_string()).collect::<Vec<_>>()
            };
            if let Some(group) = groups(&replacements).iter().find(|group| !groups(keys).contains(group)) {
                return Err(
                    lines.error(line, format!("[{name}] replaces [together.{group}], which the file lacks"))
                );
            }
            let groups = keys.get_mut(TOGETHER).into_iter().flat_map(values_of);
            groups.flat_map(values_of).for_each(|level| remove_keys(level, &replacements));
            for (key, value) in replacements {
                let is_merged = MERGED.contains(&key.get_ref().as_ref());
                match (keys.get_mut(&key).map(|old| old.get_mut()), value.get_ref()) {
                    (Some(DeValue::Table(old)), DeValue::Table(new)) if is_merged => old.extend(new.clone()),
                    // The old key would give errors its line.
                    _ => drop((keys.remove(&key), keys.insert(key, value))),
                }
            }
        }
        Ok(())
    }
}

/// The values of a table; none for anything else.
fn values_of<'a, 'b>(table: &'a mut Spanned<DeValue<'b>>) -> Vec<&'a mut Spanned<DeValue<'b>>> {
    match table.get_mut() {
        DeValue::Table(table) => table.iter_mut().map(|(_, value)| value).collect(),
        _ => Vec::new(),
    }
}

/// Removes the keys of a variant from a level of `together`, which would otherwise replace them again.
fn remove_keys(level: &mut Spanned<DeValue<'_>>, keys: &DeTable<'_>) {
    let DeValue::Table(level) = level.get_mut() else { return };
    for (key, value) in keys {
        let key: &str = key.get_ref();
        match (level.get_mut(key), value.get_ref()) {
            (Some(own), DeValue::Table(keys)) if [ARGUMENTS, GROUPS].contains(&key) => remove_keys(own, keys),
            _ => drop(level.remove(key)),
        }
    }
}
