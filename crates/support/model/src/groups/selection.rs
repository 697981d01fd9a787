//! The nodes that a name selects: a group (`replicas`), a site (`Tokyo`), or a group's members at some sites
//! (`replicas@Paris+Tokyo`). If a group and a site have the same name, it means the group, and `@Tokyo` means the site.

use super::Groups;
use crate::similarity::most_similar;
use crate::sites::Sites;

enum Selection<'a> {
    Group(&'a str),
    /// The positions at each site, and the group to which they are limited.
    AtSites(Vec<&'a [u32]>, Option<&'a str>),
}

impl Groups {
    pub fn with_sites(self, sites: Sites) -> Groups {
        Groups(self.0, sites)
    }

    pub fn sites(&self) -> &Sites {
        &self.1
    }

    /// Whether a name is that of a group.
    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|sized| sized.group.name == name)
    }

    fn select<'a>(&'a self, name: &'a str) -> Result<Selection<'a>, String> {
        if self.has(name) {
            return Ok(Selection::Group(name));
        }
        if let Some(members) = self.sites().members(name) {
            return Ok(Selection::AtSites(vec![members], None));
        }
        match name.split_once('@') {
            Some(("", sites)) => Ok(Selection::AtSites(self.sites().find(sites)?, None)),
            Some((group, sites)) if self.has(group) => {
                Ok(Selection::AtSites(self.sites().find(sites)?, Some(group)))
            }
            Some((group, _)) => Err(format!("the job has no group `{group}`: see --groups")),
            None if self.sites().is_empty() => Err(format!("the job has no group `{name}`: see --groups")),
            None => {
                let known = self
                    .sizes()
                    .map(|(group, _)| group.name())
                    .chain(self.sites().all().map(|(site, _)| site));
                let hint = most_similar(name, known).map(|near| format!("; did you mean `{near}`?"));
                Err(format!("the job has no group or site `{name}`{}", hint.unwrap_or_default()))
            }
        }
    }

    fn is_in(&self, group: Option<&str>, position: u32) -> bool {
        group.is_none() || self.member(position).map(|(name, _)| name) == group
    }

    /// The positions that a name selects, in ascending order.
    pub fn members(&self, name: &str) -> Result<Vec<u32>, String> {
        Ok(match self.select(name)? {
            Selection::Group(group) => self.positions(group).into_iter().flatten().collect(),
            Selection::AtSites(sites, group) => {
                let mut members = sites.concat();
                members.retain(|position| self.is_in(group, *position));
                members.sort_unstable();
                members.dedup();
                members
            }
        })
    }

    /// Whether a name selects a node.
    pub fn includes(&self, name: &str, position: u32) -> Result<bool, String> {
        Ok(match self.select(name)? {
            Selection::Group(group) => self.is_in(Some(group), position),
            Selection::AtSites(sites, group) => {
                self.is_in(group, position)
                    && sites.iter().any(|members| members.binary_search(&position).is_ok())
            }
        })
    }
}
