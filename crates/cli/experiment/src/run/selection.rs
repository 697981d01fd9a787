//! `--seeds` and `--only`: a part of an experiment, for a first look.

use clap::Args;
use splay_common::failure::{Failure, print_status};
use splay_engines::sim::args::Seeds;

use crate::file::Experiment;
use crate::file::design::Design;
use crate::file::factor::{Factor, Role, Setting};
use crate::file::level::Level;
use crate::file::variant::Variant;

/// A part of an experiment, for a first look.
#[derive(Debug, Clone, Default, Args)]
pub struct Selection {
    /// Use these seeds instead of the file's, such as 1-5 or 3,7.
    #[arg(long, value_name = "LIST")]
    seeds: Option<Seeds>,
    /// Use only these levels of a factor; repeatable.
    ///
    /// You can also give a number that isn't in the file; it runs without a verdict.
    #[arg(long, value_name = "NAME=LEVEL,...", value_parser = name_and_levels)]
    only: Vec<(String, String)>,
    #[command(flatten)]
    pub variant: Variant,
}

fn name_and_levels(text: &str) -> Result<(String, String), String> {
    let (name, levels) = text.split_once('=').ok_or("must be NAME=LEVEL, such as instances=16,64")?;
    Ok((name.to_owned(), levels.to_owned()))
}

impl Selection {
    /// Refuses `--seeds 10` for new runs.
    pub fn check(&self) -> Result<(), Failure> {
        let checked = self.seeds.as_ref().map_or(Ok(()), Seeds::check);
        checked.map_err(|problem| Failure::Usage(format!("--seeds: {problem}")))
    }

    pub fn apply(&self, experiment: &mut Experiment) -> Result<(), Failure> {
        experiment.is_partial = self.seeds.is_some() || !self.only.is_empty();
        if let Some(seeds) = &self.seeds {
            experiment.seeds = seeds.list().to_vec();
            experiment.ambiguous_seeds = None;
        }
        self.only.iter().for_each(|(key, list)| add_levels(experiment, key, list));
        let Experiment { design, factors, .. } = experiment;
        let wrong = |why: String| Failure::Usage(format!("--only: {why}"));
        for (key, list) in &self.only {
            let chosen = levels_in(design, key, list).map_err(wrong)?;
            for factor in factors.iter_mut() {
                factor.levels.retain(|level| design.allows(&factor.name, &level.name, key, &chosen));
                if factor.levels.is_empty() {
                    return Err(wrong(format!("no level of `{}` is left after {key}={list}", factor.name)));
                }
            }
        }
        Ok(())
    }
}

/// Adds the levels of a list that the file lacks, where their meaning is clear. The tolerances of the file do not hold for them.
fn add_levels(experiment: &mut Experiment, key: &str, list: &str) {
    if levels_in(&experiment.design, key, list).is_ok() {
        return;
    }
    let Some(factor) = experiment.factors.iter_mut().find(|factor| factor.name == key) else { return };
    let of_file = factor.clone();
    for name in
        list.split(',').map(str::trim).filter(|name| experiment.design.require_level(key, name).is_err())
    {
        if let Some(value) = value_of_new_level(&of_file, name)
            .filter(|_| factor.levels.iter().all(|level| level.name != name))
        {
            print_status(&format!("the file has no {key}={name}, so these runs get no verdict"));
            factor.levels.push(Setting { name: name.to_owned(), value, ..Setting::default() });
            experiment.plots.iter_mut().for_each(|plot| plot.tolerance = None);
        }
    }
    let repetitions = experiment.design.repetitions.take();
    experiment.design = Design::of(&experiment.factors);
    experiment.design.repetitions = repetitions;
}

/// A factor of numbers takes another one if its values differ only by these numbers, as `5 = "at 50s crash 5%"` does from the
/// next level. An argument with a single value takes any other.
fn value_of_new_level(factor: &Factor, name: &str) -> Option<String> {
    let is_number = |name: &str| Level::parse(name).plain_number().is_some();
    match (factor.role, &factor.levels[..]) {
        (Role::App | Role::Engine | Role::Together, _) | (_, []) => None,
        (Role::Argument, [only]) if only.name == only.value => Some(name.to_owned()),
        (_, [first, ..]) => {
            let around = |(at, _)| (&first.value[..at], &first.value[at + first.name.len()..]);
            let mut patterns =
                first.value.match_indices(&first.name).map(around).filter(|(before, after)| {
                    factor.levels.iter().all(|level| {
                        is_number(&level.name) && level.value == format!("{before}{}{after}", level.name)
                    })
                });
            let (before, after) = patterns.next().filter(|_| is_number(name) && patterns.next().is_none())?;
            Some(format!("{before}{name}{after}"))
        }
    }
}

/// Splits a list of levels at its commas. A level can have commas itself, so the longest one that exists counts.
fn levels_in<'a>(design: &'a Design, key: &str, list: &str) -> Result<Vec<&'a Level>, String> {
    let levels = design.require(key)?;
    let pieces: Vec<&str> = list.split(',').collect();
    let (mut rest, mut chosen) = (&pieces[..], Vec::new());
    while let Some(first) = rest.first() {
        let is_level = |count: &usize| levels.find(rest[..*count].join(",").trim()).is_some();
        let (count, text) = match (1..=rest.len()).rev().find(is_level) {
            Some(count) => (count, rest[..count].join(",")),
            None if first.contains('(') => (rest.len(), rest.join(",")),
            None => (1, (*first).to_owned()),
        };
        chosen.push(design.require_level(key, text.trim())?);
        rest = &rest[count..];
    }
    Ok(chosen)
}
