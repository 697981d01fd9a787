//! Turns the TOML of an experiment's file into an [`Experiment`], key by key.

use std::path::Path;
use std::str::FromStr;

use splay_common::failure::Failure;
use splay_engines::input::churn;
use splay_engines::sim::args::Seeds;
use toml::de::{DeTable, DeValue};

use crate::file::design::Design;
use crate::file::engine::Engine;
use crate::file::factor::{Factor, Role};
use crate::file::metric::Metric;
use crate::file::origin::Origin;
use crate::file::plot::{Plot, names};
use crate::file::source::{Lines, in_order, text_of};
use crate::file::table_spec::read_tables;
use crate::file::variant::Variant;
use crate::file::{Experiment, limits};

impl Experiment {
    pub fn load(path: &Path, variant: Variant) -> Result<Experiment, Failure> {
        if path.extension().is_some_and(|extension| extension == "lua") {
            let path = path.display();
            return Err(Failure::Usage(format!(
                "{path} is a program; name it with `app` in a TOML file, and pass that"
            )));
        }
        Experiment::parse(path, &churn::read_text(path, limits::FILE)?, variant)
    }

    /// The experiment without its plots and tables, if the rest of the file is valid.
    pub fn load_keys(path: &Path, variant: Variant) -> Option<Experiment> {
        let text = churn::read_text(path, limits::FILE).ok()?;
        let mut table = DeTable::parse(&text).ok()?.into_inner();
        for key in ["plot", "table"] {
            table.remove(key);
        }
        Experiment::read(&Lines::new(path, &text), table, variant).ok()
    }

    pub(super) fn parse(path: &Path, text: &str, variant: Variant) -> Result<Experiment, Failure> {
        let lines = Lines::new(path, text);
        let table = DeTable::parse(text).map_err(|error| {
            let line = error.span().map_or(1, |span| lines.at(span.start));
            let message = error.message().lines().next().unwrap_or("not TOML");
            // Word processors and web pages put these in place of spaces and quotes.
            let is_typographic = |c: &char| ['\u{a0}', '“', '”', '„', '‘', '’'].contains(c);
            let typographic = text.lines().nth(line - 1).and_then(|line| line.chars().find(is_typographic));
            let value = text.lines().nth(line - 1).and_then(|line| Some(line.split_once('=')?.1.trim()));
            let is_word =
                |value: &&str| value.starts_with(char::is_alphanumeric) && !value.contains(['"', '#']);
            let hint = typographic
                .map(|c| format!("; the line has U+{:04X}: type a plain space or quote", u32::from(c)))
                .or(value.filter(is_word).map(|value| format!("; text needs quotes, as in \"{value}\"")));
            lines.error(line, format!("{message}{}", hint.unwrap_or_default()))
        })?;
        let table = table.into_inner();
        if let Some(name) = variant.missing_in(&table) {
            return Err(Failure::Usage(format!("--{name}: {} has no [{name}]", path.display())));
        }
        let experiment = Experiment::read(&lines, table.clone(), variant)?;
        // Mistakes in the other forms show at once too.
        for other in
            Variant::ALL.into_iter().filter(|other| *other != variant && other.missing_in(&table).is_none())
        {
            Experiment::read(&lines, table.clone(), other)?;
        }
        Ok(experiment)
    }

    fn read(lines: &Lines<'_>, mut table: DeTable<'_>, variant: Variant) -> Result<Experiment, Failure> {
        let path = lines.path;
        let control = variant.apply(lines, &mut table)?;
        let mut experiment =
            Experiment { path: path.to_owned(), seeds: vec![1], variant, control, ..Experiment::default() };
        let (mut tables, mut origins, mut repetitions) = (None, Vec::new(), None);
        for (key, value) in in_order(&table) {
            let line = lines.of(key);
            let table = |example: &str| match value.get_ref() {
                DeValue::Table(table) => Ok(in_order(table)),
                _ => Err(lines.error(line, format!("`{}` must be a table: {example}", key.get_ref()))),
            };
            let text = || {
                text_of(value.get_ref())
                    .ok_or_else(|| lines.error(line, format!("`{}` must be a string", key.get_ref())))
            };
            match key.get_ref().as_ref() {
                "title" => experiment.title = Some(limits::checked_text(lines, line, "title", text()?)?),
                "deviations" => {
                    let items = value
                        .get_ref()
                        .as_array()
                        .map(|items| items.iter().map(|item| text_of(item.get_ref())));
                    let texts = items.and_then(Iterator::collect);
                    experiment.deviations =
                        texts.ok_or_else(|| lines.error(line, "`deviations` must be a list of sentences"))?;
                }
                "reference" => {
                    for (name, value) in table("[reference.NAME]; a file or a formula belongs in a [[plot]]")?
                    {
                        origins.push((name.get_ref().as_ref(), Origin::read(lines, value)?));
                    }
                }
                "engine" => {
                    let factor = Factor::read(lines, key, value, Role::Engine)?;
                    match text().ok().and_then(|name| Engine::named(&name)) {
                        Some(engine) => experiment.engine = engine,
                        None => experiment.factors.push(factor),
                    }
                }
                "seeds" => {
                    let seeds = read_seeds(lines, line, value.get_ref())?;
                    experiment.seeds = seeds.list().to_vec();
                    if !matches!(value.get_ref(), DeValue::Array(_)) {
                        experiment.ambiguous_seeds = seeds.check().err().map(|problem| (line, problem));
                    }
                }
                "warm_up" => experiment.warm_up = lines.duration(line, "warm_up", &text()?)?,
                "measures" => experiment.measures = names(lines, line, "measures", value.get_ref())?,
                "reach_within" => {
                    let time = lines.duration(line, "reach_within", &text()?)?;
                    if time.is_zero() {
                        return Err(lines.error(line, "`reach_within` must be a time above 0"));
                    }
                    experiment.reach_within = Some(time);
                }
                "repetitions" => {
                    let form = "`repetitions` must be the name of one factor; to vary several keys, use [together.NAME]";
                    repetitions = Some((line, text().map_err(|_| lines.error(line, form))?));
                }
                "figures" => {
                    let file = path.with_file_name(text()?);
                    if !file.is_file() {
                        return Err(lines.error(line, format!("`figures`: no such file: {}", file.display())));
                    }
                    experiment.figures = Some(file);
                }
                "arguments" => {
                    for (key, value) in table("[arguments]")? {
                        experiment.factors.push(Factor::read(lines, key, value, Role::Argument)?);
                    }
                }
                "parameters" if value.get_ref().is_table() => {
                    return Err(
                        lines.error(line, "the table of the program's parameters is called [arguments]")
                    );
                }
                "groups" if value.get_ref().is_table() => {
                    for (key, value) in table("[groups]")? {
                        experiment.factors.push(Factor::read(lines, key, value, Role::Group)?);
                    }
                }
                "together" => {
                    for (key, value) in table("[together.size]")? {
                        experiment.factors.push(Factor::read_together(lines, key, value)?);
                    }
                }
                // Tables are read when all factors are known.
                "table" => tables = Some(value),
                "plot" => {
                    let DeValue::Array(items) = value.get_ref() else {
                        return Err(lines.error(line, "write each plot as a separate table: [[plot]]"));
                    };
                    for item in items {
                        experiment.plots.push(Plot::read(lines, item)?);
                    }
                }
                "app" => experiment.factors.push(Factor::read(lines, key, value, Role::App)?),
                _ => experiment.factors.push(Factor::read(lines, key, value, Role::Option)?),
            }
        }
        limits::check_factors(lines, &experiment.factors)?;
        experiment.add_default_engine();
        experiment.check_factors(lines)?;
        experiment.design = Design::of(&experiment.factors);
        if let Some((line, name)) = repetitions {
            experiment
                .check_repetitions(&name)
                .map_err(|why| lines.error(line, format!("`repetitions`: {why}")))?;
            experiment.design.repetitions = Some(name);
        }
        experiment.check_plots(lines)?;
        experiment.describe_references(lines, &origins)?;
        if let Some(tables) = tables {
            experiment.tables = read_tables(lines, tables, &experiment.factors, &experiment.design)?;
        }
        for plot in &experiment.plots {
            experiment.metrics.extend(plot.measured().into_iter().map(|name| Metric::parse(name, plot.line)));
        }
        for table in &experiment.tables {
            experiment.metrics.extend(table.columns.iter().map(|name| Metric::parse(name, table.line)));
        }
        Ok(experiment)
    }

    /// If only some levels of `together` name an engine, the others have the file's.
    fn add_default_engine(&mut self) {
        let mut sets = self.factors.iter().flat_map(|factor| &factor.levels).flat_map(|level| &level.sets);
        let line = sets.find(|set| set.role == Role::Engine).map(|set| set.line);
        if let Some(line) = line
            && self.factors.iter().all(|factor| factor.role != Role::Engine)
        {
            self.factors.push(Factor::of_engine(self.engine, line));
        }
    }
}

/// Seeds as a number, a list, or a text such as `1-20`.
fn read_seeds(lines: &Lines<'_>, line: usize, value: &DeValue<'_>) -> Result<Seeds, Failure> {
    let written: Option<Vec<String>> = match value {
        DeValue::Array(items) => items.iter().map(|item| text_of(item.get_ref())).collect(),
        one => text_of(one).map(|text| vec![text]),
    };
    let seeds = Seeds::from_str(&written.unwrap_or_default().join(","));
    seeds.map_err(|error| lines.error(line, format!("`seeds`: {error}")))
}
