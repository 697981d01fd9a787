//! A job's environment: the user's variables, and the settings that shape its nodes and links.
//!
//! Released controllers and clients reject a submission with a field that they don't know, but pass on any variable. So the
//! settings are stored and sent as variables such as `SPLAY_NODE_CORES`, which every release can carry. Only this module knows
//! those names: it parses the variables when a job arrives and writes them when it leaves, and all other code uses the fields.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::groups::Groups;
use crate::processor::{Cores, cores};
use crate::queues::{Queues, is_fifo, queue_length};
use crate::topology::{Pins, SiteNames};

const CORES: &str = "SPLAY_NODE_CORES";
/// Such as `replicas=8,clients=2`.
const GROUP_CORES: &str = "SPLAY_GROUP_CORES";
const QUEUE: &str = "SPLAY_QUEUE";
const QUEUEING: &str = "SPLAY_QUEUEING";
const SITES: &str = "SPLAY_SITES";
const SITE_NAMES: &str = "SPLAY_SITE_NAMES";
const OWN_LINKS: &str = "SPLAY_OWN_LINKS";
const LINK_FAULTS: &str = "SPLAY_LINK_FAULTS";
/// In seconds.
const CHECK_TIME: &str = "SPLAY_CHECK_TIME";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "BTreeMap<String, String>", into = "BTreeMap<String, String>")]
pub struct Environment {
    /// The user's variables, and [those of the groups](Groups::environment), which the Lua libraries read from `job.env`.
    pub variables: BTreeMap<String, String>,
    pub cores: Cores,
    pub queues: Queues,
    /// A job whose nodes share sites has pins too, even if they're empty: splayds up to release 0.3.0 know neither pins nor the
    /// latency within a site.
    pub pins: Option<Pins>,
    /// A testbed gets the topology without them. `None`: the sites have numbers.
    pub site_names: Option<SiteNames>,
    /// Each splayd applies its own nodes' access links. That changes what the splayds send to each other, so all of them need
    /// release 0.6.0 or later.
    pub has_own_links: bool,
    /// The faults include bursty loss or the rates of access links, which splayds up to release 0.6.0 can't read.
    pub has_link_faults: bool,
    /// `--check-time`, unless it's the default.
    pub check_time: Option<Duration>,
}

impl Environment {
    pub fn is_empty(&self) -> bool {
        *self == Environment::default()
    }

    pub fn add_groups(&mut self, groups: &Groups) {
        self.variables.extend(groups.environment());
        for (group, _) in groups.sizes() {
            if let Some(cores) = group.cores {
                self.cores.of_groups.push((group.name().to_owned(), cores));
            }
        }
    }

    /// Fails if a variable has the name of a setting, but not a valid value. A stored job has to open even then, so parsing
    /// leaves such a variable as it is, and whoever accepts or runs a job calls this.
    pub fn check(&self) -> Result<(), String> {
        for (name, text) in &self.variables {
            Environment::default().set(name, text).map_err(|problem| format!("{name}: {problem}"))?;
        }
        Ok(())
    }

    fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        match name {
            CORES => self.cores.of_all = Some(cores(text)?),
            GROUP_CORES => {
                self.cores.of_groups = text.split(',').map(cores_of_group).collect::<Result<_, _>>()?
            }
            QUEUE => self.queues.packets = Some(queue_length(text)?),
            QUEUEING => self.queues.is_fifo = is_fifo(text)?,
            SITES => self.pins = Some(text.parse()?),
            SITE_NAMES => self.site_names = Some(SiteNames::parse(text)),
            OWN_LINKS => self.has_own_links = true,
            LINK_FAULTS => self.has_link_faults = true,
            CHECK_TIME => {
                let time = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
                self.check_time = Some(time.ok_or_else(|| format!("`{text}` is not a number of seconds"))?);
            }
            _ => {
                self.variables.insert(name.to_owned(), text.to_owned());
            }
        }
        Ok(())
    }

    /// The variables together with the settings, which is also what a program sees as `job.env`.
    pub fn to_variables(&self) -> BTreeMap<String, String> {
        let Environment {
            variables,
            cores,
            queues,
            pins,
            site_names,
            has_own_links,
            has_link_faults,
            check_time,
        } = self;
        let of_groups: Vec<String> =
            cores.of_groups.iter().map(|(name, count)| format!("{name}={count}")).collect();
        let settings = [
            (CORES, cores.of_all.map(|count| count.to_string())),
            (GROUP_CORES, (!of_groups.is_empty()).then(|| of_groups.join(","))),
            (QUEUE, queues.packets.map(|packets| packets.to_string())),
            (QUEUEING, queues.is_fifo.then(|| "fifo".to_owned())),
            (SITES, pins.as_ref().map(Pins::to_string)),
            (SITE_NAMES, site_names.as_ref().map(SiteNames::to_string)),
            (OWN_LINKS, has_own_links.then(String::new)),
            (LINK_FAULTS, has_link_faults.then(String::new)),
            (CHECK_TIME, check_time.map(|time| time.as_secs_f64().to_string())),
        ];
        let mut all = variables.clone();
        for (name, text) in settings {
            if let Some(text) = text {
                all.insert(name.to_owned(), text);
            }
        }
        all
    }
}

fn cores_of_group(word: &str) -> Result<(String, u32), String> {
    let (name, count) = word.split_once('=').unwrap_or((word, ""));
    Ok((name.to_owned(), cores(count)?))
}

impl From<BTreeMap<String, String>> for Environment {
    fn from(variables: BTreeMap<String, String>) -> Environment {
        let mut environment = Environment::default();
        for (name, text) in variables {
            if environment.set(&name, &text).is_err() {
                environment.variables.insert(name, text);
            }
        }
        environment
    }
}

impl From<Environment> for BTreeMap<String, String> {
    fn from(environment: Environment) -> Self {
        environment.to_variables()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, text)| (name.to_string(), text.to_string())).collect()
    }

    #[test]
    fn the_variables_of_release_0_7_0_become_fields_and_are_written_back_unchanged() {
        let released = variables(&[
            ("MODE", "fast"),
            ("SPLAY_CHECK_TIME", "2.5"),
            ("SPLAY_GROUP_CORES", "replicas=8,clients=2"),
            ("SPLAY_LINK_FAULTS", ""),
            ("SPLAY_NODE_CORES", "4"),
            ("SPLAY_OWN_LINKS", ""),
            ("SPLAY_QUEUE", "30"),
            ("SPLAY_QUEUEING", "fifo"),
            ("SPLAY_SITES", "clients=2,replicas=0+3"),
            ("SPLAY_SITE_NAMES", "names=Paris%2C TX,b"),
        ]);
        let environment = Environment::from(released.clone());
        assert_eq!(environment.variables, variables(&[("MODE", "fast")]));
        assert_eq!([Some("replicas"), None].map(|group| environment.cores.of_member(group)), [8, 4]);
        assert_eq!(environment.queues, Queues { packets: Some(30), is_fifo: true });
        assert_eq!(environment.to_variables(), released);
    }

    #[test]
    fn an_invalid_setting_is_kept_and_named() {
        for name in [CORES, GROUP_CORES, QUEUE, QUEUEING, SITES, CHECK_TIME] {
            let environment = Environment::from(variables(&[(name, "x")]));
            assert_eq!(environment.to_variables(), variables(&[(name, "x")]));
            assert!(environment.check().unwrap_err().starts_with(name));
        }
    }
}
