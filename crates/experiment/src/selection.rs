//! `--seeds` and `--only`: a part of an experiment, for a first look.

use clap::Args;
use splay_engines::failure::Failure;
use splay_engines::sim::args::Seeds;

use crate::design::Design;
use crate::file::Experiment;
use crate::level::Level;
use crate::variant::Variant;

/// A part of an experiment, for a first look.
#[derive(Debug, Clone, Default, Args)]
pub struct Selection {
    /// Use these seeds instead of the file's, such as 1-5 or 3,7.
    #[arg(long, value_name = "LIST")]
    seeds: Option<Seeds>,
    /// Use only these levels of a factor; repeatable.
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
    pub fn apply(&self, experiment: &mut Experiment) -> Result<(), Failure> {
        experiment.is_partial = self.seeds.is_some() || !self.only.is_empty();
        if let Some(seeds) = &self.seeds {
            experiment.seeds = seeds.list().to_vec();
        }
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
