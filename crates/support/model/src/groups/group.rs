//! A single group as the user writes it, and how its members are spread over its sites.

use std::fmt;
use std::str::FromStr;

use crate::access::Access;
use crate::processor;
use crate::quantity::{share, share_text};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Size {
    Count(u32),
    /// Of all nodes of the job.
    Share(f64),
}

/// A group as the user has written it: `NAME=SIZE[:cores=N][:ACCESS][@SITE[*WEIGHT]+SITE...]`.
#[derive(Debug, Clone, PartialEq)]
pub struct Group {
    pub(super) name: String,
    pub(super) size: Size,
    pub(crate) cores: Option<u32>,
    pub(super) access: Access,
    /// Each with its weight, if it has one. Only the topology can tell, because a site's name may contain `*`.
    pub(super) sites: Vec<String>,
}

impl Group {
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether it has rates of its own, or is behind NAT.
    pub fn sets_access(&self) -> bool {
        !self.access.is_open()
    }

    pub fn limits_rates(&self) -> bool {
        self.access.up_bps.is_some() || self.access.down_bps.is_some()
    }

    /// Its sites as the user has written them, with their weights.
    pub fn sites(&self) -> &[String] {
        &self.sites
    }

    pub fn is_pinned(&self) -> bool {
        !self.sites.is_empty()
    }

    /// Returns the sites that the group's members take in turn. Among any number of first members, each site has a
    /// share that is close to its weight. `find` looks a site up by its name.
    pub fn turns(
        &self,
        members: u32,
        find: impl Fn(&str) -> Result<usize, String>,
    ) -> Result<Vec<usize>, String> {
        let weighted = |word: &String| match (find(word), word.rsplit_once('*')) {
            (Ok(site), _) => Ok((site, 1)),
            (Err(_), Some((name, weight))) => match weight.parse::<u32>() {
                Ok(weight @ 1..) => Ok((find(name)?, i64::from(weight))),
                _ => Err(format!("the weight `{weight}` is not a whole number above 0")),
            },
            (Err(problem), None) if word.contains(':') => Err(format!(
                "{problem}. Rates and `nat` go before the sites, and so do cores, as in home=80%:nat@eu-west"
            )),
            (Err(problem), None) => Err(problem),
        };
        let sites: Result<Vec<(usize, i64)>, String> = self.sites.iter().map(weighted).collect();
        let sites = sites.map_err(|problem| format!("`{self}`: {problem}"))?;
        let total: i64 = sites.iter().map(|(_, weight)| weight).sum();
        // The next member goes to the site that is furthest behind its share.
        let mut credits = vec![0; sites.len()];
        let next = |_| {
            credits.iter_mut().zip(&sites).for_each(|(credit, (_, weight))| *credit += weight);
            let index = (0..sites.len()).min_by_key(|index| -credits[*index])?;
            credits[index] -= total;
            Some(sites[index].0)
        };
        Ok((0..total.min(i64::from(members).max(sites.len() as i64))).filter_map(next).collect())
    }
}

/// Reads the settings after a group's size.
fn cores_and_access(settings: &str) -> Result<(Option<u32>, Access), String> {
    let (mut cores, mut others) = (None, Vec::new());
    for setting in settings.split(':') {
        match setting.trim().strip_prefix("cores=") {
            Some(_) if cores.is_some() => return Err(format!("`{setting}` sets the cores a second time")),
            Some(count) => cores = Some(processor::cores(count)?),
            None => others.push(setting),
        }
    }
    Ok((cores, if others.is_empty() { Access::default() } else { others.join(":").parse()? }))
}

impl FromStr for Group {
    type Err = String;

    fn from_str(text: &str) -> Result<Group, String> {
        let is_name = |name: &str| {
            name.starts_with(|first: char| first.is_ascii_alphabetic())
                && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
        };
        let (name, rest) =
            text.trim().split_once('=').filter(|(name, _)| is_name(name)).ok_or_else(|| {
                format!(
                    "`{text}` is not a group such as replicas=4, clients=600@eu-west or attackers=20%. Commas only \
                     separate groups, as in fast=4,home=80%:up=20Mbps:nat@eu-west+us-east"
                )
            })?;
        let (size, sites) = rest.split_once('@').map_or((rest, None), |(size, at)| (size, Some(at)));
        let (size, (cores, access)) = match size.split_once(':') {
            Some((size, settings)) => (size, cores_and_access(settings)?),
            None => (size, (None, Access::default())),
        };
        let size = match size.parse() {
            Ok(count) => Size::Count(count),
            Err(_) if size.ends_with('%') => Size::Share(share(size)?),
            Err(_) if ["up", "down", "bandwidth"].contains(&name) => {
                return Err(format!("`{text}` must follow its group after a colon, as in home=80%:{text}"));
            }
            Err(_) => {
                return Err(format!(
                    "the size `{size}` is neither a whole number nor a percentage such as 20%"
                ));
            }
        };
        let sites: Vec<String> =
            sites.into_iter().flat_map(|names| names.split('+')).map(str::to_owned).collect();
        if sites.iter().any(String::is_empty) {
            return Err(format!("`{text}` is missing a site name"));
        }
        Ok(Group { name: name.to_owned(), size, cores, access, sites })
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.size {
            Size::Count(count) => write!(f, "{}={count}", self.name)?,
            Size::Share(share) => write!(f, "{}={}", self.name, share_text(share))?,
        }
        if let Some(cores) = self.cores {
            write!(f, ":cores={cores}")?;
        }
        if self.sets_access() {
            write!(f, ":{}", self.access)?;
        }
        for (index, site) in self.sites.iter().enumerate() {
            write!(f, "{}{site}", if index == 0 { '@' } else { '+' })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turns(text: &str, members: u32) -> Result<Vec<usize>, String> {
        let find = |name: &str| ["a", "b", "c", "d*2"].iter().position(|known| *known == name);
        text.parse::<Group>()?.turns(members, |name| find(name).ok_or(format!("no site `{name}`")))
    }

    #[test]
    fn sites_get_members_in_proportion_to_their_weights() {
        assert_eq!(turns("g=9@b+a+a", 9).unwrap(), [1, 0, 0]);
        assert_eq!(turns("g=9@d*2+a", 9).unwrap(), [3, 0], "a site's own name wins");
        let turns = turns("g=100@a*5599+b*2894+c*1507", 100).unwrap();
        for members in 1..=100 {
            for (site, share) in [0.5599, 0.2894, 0.1507].into_iter().enumerate() {
                let count = turns[..members].iter().filter(|turn| **turn == site).count();
                assert!(
                    (count as f64 - share * members as f64).abs() < 1.0,
                    "{count} of {members} at {site}"
                );
            }
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (text, expected) in [
            ("g=9@a*0", "the weight `0` is not a whole number above 0"),
            ("g=9@a*40%", "the weight `40%`"),
            ("g=9@e*2", "`g=9@e*2`: no site `e`"),
            ("g=9@a:nat", "Rates and `nat` go before the sites"),
            ("g=9:fast", "`fast` is not one of up=RATE"),
            ("g=9:cores=0", "`0` is not a number of cores from 1 to 1024"),
            ("g=9:cores=2:nat:cores=3", "`cores=3` sets the cores a second time"),
            ("down=50Mbps", "must follow its group after a colon"),
        ] {
            let error = turns(text, 9).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
