//! The keys of an experiment's file that decide its runs: each is a factor with one level or several.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use splay_common::failure::Failure;
use splay_common::shipped;
use toml::Spanned;
use toml::de::DeValue;

use crate::file::engine::Engine;
use crate::file::level::Level;
use crate::file::source::{Key, Lines, Value, in_order, text_of};

/// The option of a testbed that sends a file or a folder with the program.
pub const SENT_FILE: &str = "file";

/// One key of the file, with one level or several.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Factor {
    pub name: String,
    pub line: usize,
    pub role: Role,
    pub levels: Vec<Setting>,
}

/// What the levels of a factor change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// An option of the engine's command.
    Option,
    /// The size of a group of instances.
    Group,
    /// A parameter of the program.
    Argument,
    /// The program itself.
    App,
    /// The engine that executes the runs.
    Engine,
    /// Several of these at once ([`Setting::sets`]).
    Together,
}

impl Role {
    /// Its name in messages.
    pub fn described(self) -> &'static str {
        match self {
            Role::Option => "an option",
            Role::Group => "a group",
            Role::Argument => "an argument of the program",
            Role::App => "the program",
            Role::Engine => "the engine",
            Role::Together => "a name in `together`",
        }
    }

    /// Whether its levels are words of the engine's command line.
    pub fn is_option(self) -> bool {
        matches!(self, Role::Option | Role::Group)
    }
}

/// A level of a factor, with the value that it gives the runs. [`Level`] is the meaning of its name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Setting {
    /// Name in tables and plots.
    pub name: String,
    /// The value as text; the path of a program.
    pub value: String,
    /// The other files of a list in `file`, which each run gets too.
    pub further_values: Vec<String>,
    /// The file says `true` or `false`.
    pub is_boolean: bool,
    /// The file says `FACTOR.LEVEL = VALUE`.
    pub has_dotted_key: bool,
    /// Keys that change together, each with one level.
    pub sets: Vec<Factor>,
}

impl Factor {
    /// The option of the engine's command.
    pub fn option(&self) -> String {
        if self.role == Role::Group {
            "--groups".to_owned()
        } else {
            format!("--{}", self.name.replace('_', "-"))
        }
    }

    /// The factor `engine` with a single level.
    pub fn of_engine(engine: Engine, line: usize) -> Factor {
        let level = Setting { name: engine.name().into(), value: engine.name().into(), ..Setting::default() };
        Factor { name: "engine".into(), line, role: Role::Engine, levels: vec![level] }
    }

    /// Whether it is the same key as another.
    pub fn is_key(&self, other: &Factor) -> bool {
        self.name == other.name && self.role == other.role
    }

    pub fn read(
        lines: &Lines<'_>,
        key: Key<'_, '_>,
        value: Value<'_, '_>,
        role: Role,
    ) -> Result<Factor, Failure> {
        let (name, line) = (key.get_ref().to_string(), lines.of(key));
        let sends_files = role == Role::Option && name == SENT_FILE;
        // Such a table has no brackets, so the parser gives it the place of its key.
        let has_dotted_key = value.span() == key.span();
        let level = |level_name: Option<String>, value: &DeValue<'_>| {
            if sends_files && let DeValue::Array(items) = value {
                let files: Option<Vec<String>> = items.iter().map(|item| text_of(item.get_ref())).collect();
                let mut files = files
                    .ok_or_else(|| lines.error(line, format!("`{name}` must list the names of files")))?;
                let level_name = level_name.unwrap_or_else(|| files.join(", "));
                let value = if files.is_empty() { String::new() } else { files.remove(0) };
                return Ok(Setting { name: level_name, value, further_values: files, ..Setting::default() });
            }
            let text = text_of(value).ok_or_else(|| {
                let is_nested =
                    level_name.is_some() && (has_dotted_key || matches!(value, DeValue::Table(_)));
                let hint =
                    if is_nested { "; a name that contains a dot needs quotes: \"v1.2\" = ..." } else { "" };
                lines
                    .error(line, format!("`{name}`: a level must be a string, a number, true or false{hint}"))
            })?;
            if role == Role::Engine && Engine::named(&text).is_none() {
                return Err(
                    lines.error(line, "`engine` must be \"sim\", \"run\" or \"testbed\", or a list of them")
                );
            }
            let is_boolean = matches!(value, DeValue::Boolean(_));
            let level_name = level_name.unwrap_or_else(|| text.clone());
            let value = if role == Role::App { program(lines, line, &text)? } else { text };
            Ok::<_, Failure>(Setting {
                name: level_name,
                value,
                is_boolean,
                has_dotted_key,
                ..Setting::default()
            })
        };
        let mut levels = match value.get_ref() {
            list @ DeValue::Array(_) if sends_files => vec![level(None, list)?],
            DeValue::Array(items) if role == Role::Group && mixes_shares_and_numbers(items) => {
                return Err(
                    lines.error(line, format!("`{name}`: the levels must be all numbers or all percentages"))
                );
            }
            DeValue::Array(items) => {
                let different = without_equal_numbers(items, role);
                different.into_iter().map(|item| level(None, item)).collect::<Result<Vec<_>, _>>()?
            }
            DeValue::Table(named) => in_order(named)
                .into_iter()
                .map(|(key, value)| level(Some(key.get_ref().to_string()), value.get_ref()))
                .collect::<Result<Vec<_>, _>>()?,
            // Results name a job's variable, but not its value, which may be a secret.
            DeValue::String(variable) if role == Role::Option && name == "env" => {
                let level_name = variable.split_once('=').map(|(name, _)| name.to_owned());
                vec![level(level_name, value.get_ref())?]
            }
            one => vec![level(None, one)?],
        };
        if role == Role::Group {
            name_by_size(&mut levels);
        }
        Factor { name, line, role, levels }.checked(lines)
    }

    /// Reads `[together.NAME]`: levels that are tables of keys.
    pub fn read_together(
        lines: &Lines<'_>,
        key: Key<'_, '_>,
        value: Value<'_, '_>,
    ) -> Result<Factor, Failure> {
        let (name, line) = (key.get_ref().to_string(), lines.of(key));
        let wrong = |line| {
            lines
                .error(line, format!("`{name}`: each level is a table of keys: small = {{ instances = 10 }}"))
        };
        let DeValue::Table(named) = value.get_ref() else { return Err(wrong(line)) };
        let mut levels = Vec::new();
        for (key, value) in in_order(named) {
            let DeValue::Table(keys) = value.get_ref() else { return Err(wrong(lines.of(key))) };
            let mut sets = Vec::new();
            for (set, value) in in_order(keys) {
                match (set.get_ref().as_ref(), value.get_ref()) {
                    ("arguments", DeValue::Table(arguments)) => {
                        for (argument, value) in in_order(arguments) {
                            sets.push(Factor::read(lines, argument, value, Role::Argument)?);
                        }
                    }
                    ("groups", DeValue::Table(groups)) => {
                        for (group, value) in in_order(groups) {
                            sets.push(Factor::read(lines, group, value, Role::Group)?);
                        }
                    }
                    ("app", _) => sets.push(Factor::read(lines, set, value, Role::App)?),
                    ("engine", _) => sets.push(Factor::read(lines, set, value, Role::Engine)?),
                    _ => sets.push(Factor::read(lines, set, value, Role::Option)?),
                }
            }
            if let Some(set) = sets.iter().find(|set| set.levels.len() > 1) {
                let message = format!("`{}` must have a single value in each level of `{name}`", set.name);
                return Err(lines.error(set.line, message));
            }
            levels.push(Setting { name: key.get_ref().to_string(), sets, ..Setting::default() });
        }
        Factor { name, line, role: Role::Together, levels }.checked(lines)
    }

    /// Refuses a factor without levels, and leaves out those that are listed twice.
    fn checked(mut self, lines: &Lines<'_>) -> Result<Factor, Failure> {
        if self.levels.is_empty() {
            return Err(lines.error(self.line, format!("`{}` has no levels", self.name)));
        }
        let (mut different, mut indices): (Vec<Setting>, _) = (Vec::new(), BTreeMap::new());
        for level in std::mem::take(&mut self.levels) {
            let index = *indices.entry(level.name.clone()).or_insert(different.len());
            if index == different.len() {
                different.push(level);
            } else if different[index] != level {
                let message = format!("`{}`: two levels have the name `{}`", self.name, level.name);
                return Err(lines.error(self.line, message));
            }
        }
        self.levels = different;
        Ok(self)
    }
}

/// Whether sizes of a group cannot stand on one axis. 0 is both a number and a share.
fn mixes_shares_and_numbers(items: &[Spanned<DeValue<'_>>]) -> bool {
    let sizes = items.iter().filter_map(|item| text_of(item.get_ref())).filter(|size| size != "0");
    sizes.map(|size| size.contains('%')).collect::<BTreeSet<bool>>().len() > 1
}

/// Names the levels `4@eu-west` and `7@eu-west` 4 and 7, so that they are numbers on an axis. The same goes for `4:nat`.
fn name_by_size(levels: &mut [Setting]) {
    let size_end = |level: &Setting| level.name.find(['@', ':']).unwrap_or(level.name.len());
    let endings: BTreeSet<_> = levels.iter().map(|level| &level.name[size_end(level)..]).collect();
    if endings.len() == 1 {
        levels.iter_mut().for_each(|level| level.name.truncate(size_end(level)));
    }
}

/// Keeps the first of equal numbers, such as 1 and 1.0. A program may tell such strings apart, but an engine does not.
fn without_equal_numbers<'a, 'b>(items: &'a [Spanned<DeValue<'b>>], role: Role) -> Vec<&'a DeValue<'b>> {
    let mut seen = BTreeSet::new();
    let is_new = |item: &&DeValue<'_>| {
        let is_number = role.is_option() || matches!(item, DeValue::Integer(_) | DeValue::Float(_));
        text_of(item).filter(|_| is_number).is_none_or(|text| seen.insert(Level::parse(&text)))
    };
    items.iter().map(Spanned::get_ref).filter(is_new).collect()
}

/// The path without `chord/..`, by which an application is not recognized.
fn without_parents(path: &Path) -> PathBuf {
    let mut whole = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir
            && matches!(whole.components().next_back(), Some(Component::Normal(_)))
        {
            whole.pop();
        } else {
            whole.push(part);
        }
    }
    whole
}

/// The path of a program: a file beside the experiment's, or an application that comes with the command.
fn program(lines: &Lines<'_>, line: usize, name: &str) -> Result<String, Failure> {
    let beside = without_parents(&lines.path.parent().unwrap_or(Path::new("")).join(name));
    let app = if beside.is_file() {
        beside.clone()
    } else {
        shipped::on_disk(shipped::resolve(PathBuf::from(name))).map_err(|error| lines.error(line, error))?
    };
    if !app.is_file() {
        return Err(lines
            .error(line, format!("no such file: {}{}", beside.display(), shipped::advice(Path::new(name)))));
    }
    Ok(app.display().to_string())
}
