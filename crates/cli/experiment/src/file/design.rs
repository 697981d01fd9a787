//! The design of an experiment: the parsed levels of each factor, and the keys that change together. It checks the factors and
//! levels that a plot or table names. Pure.

use std::collections::BTreeMap;

use splay_model::similarity::most_similar;

use crate::file::factor::{Factor, Role, Setting};
use crate::file::level::{Level, Levels};

/// The text of a level by the name of its factor or key.
pub type Combination = BTreeMap<String, String>;

/// The names with which plots and tables refer to the site of a node. A factor called `site` keeps its name.
const SITE_NAMES: [&str; 2] = ["site", "node.site"];

/// The distance between the seeds of two repetitions. It exceeds the limit on runs, so that no range of seeds overlaps the next.
const SEEDS_PER_REPETITION: u64 = 1_000_000;

/// All factors and levels of the file, whichever of them a command selects.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Design {
    /// Factors, and keys that change together with others, in the order of the file. A single program is no factor.
    levels: Vec<(String, Levels)>,
    /// For each level of each factor: that level, and those of the keys that it sets.
    settings: Vec<(String, Vec<Combination>)>,
    /// The factor whose levels are repetitions, such as several traces of the same kind.
    pub repetitions: Option<String>,
}

impl Design {
    pub fn of(factors: &[Factor]) -> Design {
        let mut design = Design::default();
        for factor in factors {
            let is_single_program = factor.role == Role::App && factor.levels.len() == 1;
            if !is_single_program && design.levels(&factor.name).is_none() {
                let texts: Vec<&str> = factor.levels.iter().map(|level| level.name.as_str()).collect();
                design.levels.push((factor.name.clone(), Levels::parse(&texts)));
            }
            let own = |level: &Setting| Combination::from([(factor.name.clone(), level.name.clone())]);
            let mut settings: Vec<Combination> = factor.levels.iter().map(own).collect();
            for key in factor.levels.iter().flat_map(|level| &level.sets) {
                if !settings.iter().any(|setting| setting.contains_key(&key.name)) {
                    let default = factors.iter().find(|other| other.is_key(key));
                    design.add_key(factor, key, default, &mut settings);
                }
            }
            // A single value may be a default that other levels replace.
            if settings.len() > 1 || factor.role == Role::Together {
                design.settings.push((factor.name.clone(), settings));
            }
        }
        design
    }

    /// Adds a key that the levels of `factor` set. Equal levels get the text of the first one.
    fn add_key(
        &mut self,
        factor: &Factor,
        key: &Factor,
        default: Option<&Factor>,
        settings: &mut [Combination],
    ) {
        let mut different: Vec<Level> = Vec::new();
        for (level, setting) in factor.levels.iter().zip(settings) {
            let Some(set) = level.sets.iter().find(|set| set.is_key(key)).or(default) else { continue };
            let own = Level::parse(&set.levels[0].name);
            let first = different.iter().find(|known| **known == own);
            setting.insert(key.name.clone(), first.unwrap_or(&own).to_string());
            if first.is_none() {
                different.push(own);
            }
        }
        let levels = Levels::parse(&different.iter().map(Level::text).collect::<Vec<_>>());
        match self.levels.iter_mut().find(|(name, _)| *name == key.name) {
            Some((_, of_default)) => *of_default = levels,
            None => self.levels.push((key.name.clone(), levels)),
        }
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.levels.iter().map(|(name, _)| name.as_str())
    }

    pub fn levels(&self, name: &str) -> Option<&Levels> {
        self.levels.iter().find(|(own, _)| own == name).map(|(_, levels)| levels)
    }

    /// Whether a name means the site of a node, rather than a factor.
    pub fn is_site(&self, name: &str) -> bool {
        SITE_NAMES.contains(&name) && self.levels(name).is_none()
    }

    /// Adds a factor that divides each run, rather than selecting runs.
    pub fn add_factor(&mut self, name: &str, levels: Levels) {
        self.levels.push((name.to_owned(), levels));
    }

    /// The levels of a factor that the user has named.
    pub fn require(&self, name: &str) -> Result<&Levels, String> {
        self.levels(name).ok_or_else(|| {
            let hint = most_similar(name, self.names()).map(|near| format!("; did you mean `{near}`?"));
            format!("`{name}` is not a factor in this file{}", hint.unwrap_or_default())
        })
    }

    /// The level that the user has named.
    pub fn require_level(&self, name: &str, text: &str) -> Result<&Level, String> {
        let levels = self.require(name)?;
        levels.find(text).ok_or_else(|| format!("{name} has no level {text} (its levels: {levels})"))
    }

    /// Whether a level of a factor sets `key` to one of these levels, or its factor does not decide the key.
    pub fn allows(&self, factor: &str, level: &str, key: &str, chosen: &[&Level]) -> bool {
        let deciding = self.settings.iter().filter(|(name, _)| name == factor).flat_map(|(_, all)| all);
        let settings: Vec<&Combination> = deciding.filter(|setting| setting.contains_key(key)).collect();
        let is_chosen = |setting: &&Combination| {
            setting[factor] == level && chosen.iter().any(|level| level.text() == setting[key])
        };
        settings.is_empty() || settings.iter().any(is_chosen)
    }

    /// The factor of repetitions, unless a view tells its levels apart or has `only` one of them.
    pub fn pooled(&self, shown: &[&str], only: &Combination) -> Option<&str> {
        self.repetitions.as_deref().filter(|factor| !shown.contains(factor) && !only.contains_key(*factor))
    }

    /// The seed of a run with these levels. Each repetition has its own seeds, or all of them would share their random numbers, and
    /// an interval over them would leave out that source of variation.
    pub fn seed(&self, seed: u64, levels: &Combination) -> u64 {
        let index = self.repetitions.as_ref().and_then(|factor| self.levels(factor)?.index(&levels[factor]));
        seed.wrapping_add(SEEDS_PER_REPETITION * index.unwrap_or(0) as u64)
    }

    /// Checks a view of the runs, which tells the levels of the factors `shown` apart and has `only` one level of others.
    /// Each level in `only` gets the text that the runs have. `keys` are the view's keys that take a factor.
    pub fn check_view(&self, shown: &[&str], only: &mut Combination, keys: &str) -> Result<(), String> {
        // Only the finished runs tell which sites there are.
        shown.iter().filter(|name| !self.is_site(name)).try_for_each(|name| self.require(name).map(drop))?;
        for (name, text) in only.iter_mut().filter(|(name, _)| !self.is_site(name)) {
            self.require(name)?;
            let level = self.require_level(name, text);
            *text = level.map_err(|why| format!("`only` selects nothing: {why}"))?.to_string();
        }
        for (factor, settings) in &self.settings {
            let decides = |key: &str| settings.iter().any(|setting| setting.contains_key(key));
            let is_selected = |setting: &&Combination| {
                only.iter().all(|(key, level)| !decides(key) || setting.get(key) == Some(level))
            };
            let selected: Vec<&Combination> = settings.iter().filter(is_selected).collect();
            if selected.is_empty() {
                return Err(format!("`only` selects nothing: no level of `{factor}` has all of its values"));
            }
            let shown: Vec<&str> = shown.iter().copied().filter(|key| decides(key)).collect();
            for setting in &selected {
                if let Some(key) = shown.iter().find(|key| !setting.contains_key(**key)) {
                    let level = &setting[factor];
                    return Err(format!("`{key}` has no value in the level `{level}` of `{factor}`"));
                }
                // The spread between levels would look like that between seeds.
                let looks_alike =
                    |other: &&&Combination| shown.iter().all(|key| other.get(*key) == setting.get(*key));
                let mixed: Vec<&str> =
                    selected.iter().filter(looks_alike).map(|one| one[factor].as_str()).collect();
                if mixed.len() > 1 && self.repetitions.as_ref() != Some(factor) {
                    let levels = mixed.join(", ");
                    return Err(format!(
                        "the levels of `{factor}` ({levels}) are mixed: write `{factor}` in {keys}, \
                         or pool them with repetitions = \"{factor}\""
                    ));
                }
            }
        }
        Ok(())
    }
}
