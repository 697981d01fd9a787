//! The site of each of a job's nodes, as programs, scripts and result tables name it. Pure.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use crate::similarity::most_similar;

/// The site of each node. The default is that of a job without a topology. Clones share their data.
#[derive(Debug, Clone, Default)]
pub struct Sites(Option<Arc<Placed>>);

#[derive(Debug)]
struct Placed {
    names: Vec<String>,
    /// For each node, an index into `names`.
    of_nodes: Vec<u32>,
    /// The positions at each site, in ascending order. Sites of the same name count as one.
    members: OnceLock<BTreeMap<String, Vec<u32>>>,
}

impl Placed {
    fn members(&self) -> &BTreeMap<String, Vec<u32>> {
        self.members.get_or_init(|| {
            let mut members: BTreeMap<_, _> =
                self.names.iter().map(|name| (name.clone(), Vec::new())).collect();
            for (position, site) in (1..).zip(&self.of_nodes) {
                members.get_mut(&self.names[*site as usize]).expect("every name has an entry").push(position);
            }
            members
        })
    }
}

impl PartialEq for Sites {
    fn eq(&self, other: &Sites) -> bool {
        let [own, others] =
            [self, other].map(|sites| sites.0.as_ref().map(|placed| (&placed.names, &placed.of_nodes)));
        own == others
    }
}

impl Sites {
    /// `of_nodes` has an index into `names` for each node.
    pub(crate) fn named(names: Vec<String>, of_nodes: Vec<u32>) -> Sites {
        Sites(Some(Arc::new(Placed { names, of_nodes, members: OnceLock::new() })))
    }

    /// Whether the job has no topology.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The name of a node's site.
    pub fn of(&self, position: u32) -> Option<&str> {
        let placed = self.0.as_ref()?;
        Some(&placed.names[*placed.of_nodes.get(position.checked_sub(1)? as usize)? as usize])
    }

    /// The positions at the site with exactly this name.
    pub fn members(&self, name: &str) -> Option<&[u32]> {
        self.0.as_ref()?.members().get(name).map(Vec::as_slice)
    }

    /// Each site's name and positions.
    pub fn all(&self) -> impl Iterator<Item = (&str, &[u32])> {
        self.0.iter().flat_map(|placed| placed.members()).map(|(name, members)| (&name[..], &members[..]))
    }

    /// The positions at each site of a text such as `Paris+Tokyo`. As in `--groups`, a site's number from 1 works too.
    pub fn find(&self, text: &str) -> Result<Vec<&[u32]>, String> {
        let Some(placed) = &self.0 else { return Err(format!("the site `{text}` needs --topology")) };
        if let Some(members) = self.members(text) {
            return Ok(vec![members]);
        }
        let numbered =
            |word: &str| self.members(placed.names.get(word.parse::<usize>().ok()?.checked_sub(1)?)?);
        let find = |word: &str| {
            self.members(word).or_else(|| numbered(word)).ok_or_else(|| {
                let near = most_similar(word, placed.names.iter().map(String::as_str));
                let first = || format!("its first is `{}`", placed.names[0]);
                let hint = near.map_or_else(first, |near| format!("did you mean `{near}`?"));
                format!("the topology has no site `{word}`; {hint}")
            })
        };
        text.split('+').map(find).collect()
    }
}
