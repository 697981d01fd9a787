//! What the text of `--on` turned out to mean, so that an experiment never takes one set of machines for another.
//!
//! A sweep has to know which runs are missing before it waits for an allocation, so it can only go by the request. But a request
//! depends on more than its text: an SSH name can be pointed at another host, and Slurm reads options from the environment. Each
//! run therefore records what its request resolved to and what it was granted, and only counts for a request that resolves in the
//! same way.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

/// Separates the name of some machines from that of their network.
pub(crate) const IN_NETWORK: &str = " in ";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Identity {
    /// For people: `ssh:a,b`, or `slurm cluster=lab partition=debug nodes=3`.
    pub name: String,
    /// The same, with the destinations in place of SSH names. `None`: only the name is known.
    pub resolved: Option<String>,
    /// The Slurm partitions that the user has asked for, as opposed to the default one.
    pub partition: Option<String>,
    /// The latest Slurm allocation, once there has been one.
    pub allocated: Option<AllocatedNodes>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AllocatedNodes {
    pub partition: String,
    /// By node, separated by commas. Nodes without features are left out.
    pub features: BTreeMap<String, String>,
}

/// What Slurm has given to one run. A site's rules can overrule both the default partition and the user's choice.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Grant {
    pub partition: String,
    /// The distinct feature lists of the run's nodes.
    pub features: BTreeSet<String>,
    /// See [`Identity::partition`].
    pub requested_partition: Option<String>,
}

impl Identity {
    pub fn named(name: String) -> Identity {
        Identity { name, ..Identity::default() }
    }

    pub fn grant_for(&self, hosts: &[String]) -> Option<Grant> {
        let allocated = self.allocated.as_ref()?;
        Some(Grant {
            partition: allocated.partition.clone(),
            features: hosts.iter().filter_map(|host| allocated.features.get(host).cloned()).collect(),
            requested_partition: self.partition.clone(),
        })
    }

    /// Whether a run that has recorded these facts counts for this request.
    pub fn accepts(&self, resolved: &str, grant: Option<&Grant>) -> bool {
        let Some(own) = &self.resolved else { return false };
        if own != resolved && !are_same_hosts(own, resolved) {
            return false;
        }
        match (&self.partition, grant) {
            (Some(wanted), Some(grant)) => {
                *wanted == grant.partition || grant.requested_partition == self.partition
            }
            _ => true,
        }
    }
}

impl Grant {
    pub fn is_as_requested(&self) -> bool {
        self.requested_partition.as_ref().is_none_or(|list| list.split(',').any(|one| one == self.partition))
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition={}", self.partition)?;
        for features in &self.features {
            write!(f, " features={features}")?;
        }
        Ok(())
    }
}

/// Whether two values of [`Identity::resolved`] are lists of the same SSH hosts, in the same network.
fn are_same_hosts(one: &str, other: &str) -> bool {
    let split = |resolved: &str| {
        let list = resolved.strip_prefix("ssh:")?;
        let (hosts, network) = list.split_once(IN_NETWORK).unwrap_or((list, ""));
        Some((Vec::from_iter(hosts.split(',').map(str::to_owned)), network.to_owned()))
    };
    let (Some((hosts, network)), Some((other_hosts, other_network))) = (split(one), split(other)) else {
        return false;
    };
    let are_among = |some: &[String], all: &[String]| {
        some.iter().all(|host| all.iter().any(|known| is_same_destination(host, known)))
    };
    network == other_network && are_among(&hosts, &other_hosts) && are_among(&other_hosts, &hosts)
}

/// Addresses decide if both are known. Otherwise names do, because a lookup can fail for a while, or away from the site.
pub(crate) fn is_same_destination(one: &str, other: &str) -> bool {
    match (one.split_once('='), other.split_once('=')) {
        (Some((_, address)), Some((_, other_address))) => address == other_address,
        _ => one.split('=').any(|login| other.split('=').any(|other_login| login == other_login)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_slurm_has_moved_only_counts_for_a_request_that_it_would_move_again() {
        let request = |partition: Option<&str>| Identity {
            resolved: Some("slurm partition=debug".to_owned()),
            partition: partition.map(str::to_owned),
            allocated: Some(AllocatedNodes { partition: "short".to_owned(), features: BTreeMap::new() }),
            ..Identity::default()
        };
        let (default, explicit) = (request(None), request(Some("debug")));
        let counts = |stored: &Identity, now: &Identity| {
            now.accepts("slurm partition=debug", stored.grant_for(&[]).as_ref())
        };
        assert!(counts(&default, &default) && counts(&explicit, &explicit));
        assert!(!counts(&default, &explicit));
        assert!(!explicit.grant_for(&[]).unwrap().is_as_requested());
    }
}
