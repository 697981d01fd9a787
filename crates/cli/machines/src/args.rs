//! The options `--on` and `--network`.

use std::ffi::OsString;
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use clap::Args;
use ipnet::Ipv4Net;
use splay_drivers::real::machine::LocalService;

use crate::credentials::without_credentials;
use crate::detached_plan::{self, Plan};
use crate::identity::{AllocatedNodes, IN_NETWORK, Identity};
use crate::providers::{Provider, Submitter};

#[derive(Debug, Clone, Default, Args)]
pub struct MachineArgs {
    /// Use other machines: ssh:HOST,HOST, ssh:@FILE, slurm or kubernetes.
    ///
    /// The machines don't need SPLAY installed, root access or a shared folder. `slurm:OPTIONS` passes
    /// options to salloc, as in 'slurm:-N 4 -t 30'. `kubernetes:OPTIONS` accepts --pods, --cpu, --memory,
    /// --image, --overrides and --volume, and passes any other options to kubectl. See docs/reference/machines.md.
    #[arg(long, value_name = "MACHINES", help_heading = "Machines")]
    pub on: Option<Target>,
}

#[derive(Debug, Clone, Default, Args)]
pub struct NetworkArgs {
    /// Network for instances on other machines to use, such as 10.10.1.0/24.
    #[arg(long, value_name = "SUBNET", requires = "on", value_parser = subnet)]
    #[arg(help_heading = "Machines", hide_short_help = true)]
    pub network: Option<Ipv4Net>,
    /// On the testbed that this command starts, let jobs reach this service of their own machine: PORT, ADDRESS or
    /// ADDRESS:PORT.
    #[arg(long = "local-service", value_name = "SERVICE", help_heading = "Machines", hide_short_help = true)]
    pub local_services: Vec<LocalService>,
}

fn subnet(text: &str) -> Result<Ipv4Net, &'static str> {
    text.parse().map_err(|_| "must be an IPv4 network, such as 10.10.1.0/24")
}

/// The value of `--on`.
///
/// The same text can mean different machines: `slurm` is whichever allocation the command runs in, and `kubernetes` follows
/// kubectl's current context. So the text is resolved once, at its first use, and everything else follows from the result.
#[derive(Debug, Clone)]
pub struct Target {
    /// As it was typed, with any credentials.
    text: String,
    requested: Provider,
    submitter: Submitter,
    resolved: Arc<OnceLock<Resolved>>,
}

#[derive(Debug)]
struct Resolved {
    provider: Provider,
    identity: Mutex<Identity>,
}

impl Resolved {
    fn new(provider: Provider, identity: Identity) -> Resolved {
        Resolved { provider, identity: Mutex::new(identity) }
    }

    fn identity(&self) -> MutexGuard<'_, Identity> {
        self.identity.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Target {
    fn parse(text: &str) -> Result<Target, String> {
        let requested = Provider::parse(text)?;
        Ok(Target {
            text: text.to_owned(),
            requested,
            submitter: Submitter::Salloc,
            resolved: Arc::default(),
        })
    }

    /// Says that the command will be detached, which changes how Slurm reads the request. Call it before the first use.
    pub fn expect_detaching(&mut self) {
        self.submitter = Submitter::Sbatch;
    }

    fn resolved(&self) -> &Resolved {
        self.resolved.get_or_init(|| {
            let (provider, identity) = self.requested.resolve(self.submitter);
            Resolved::new(provider, identity)
        })
    }

    pub(crate) fn note_allocation(&self, allocated: Option<AllocatedNodes>) {
        self.resolved().identity().allocated = allocated;
    }

    pub(crate) fn provider(&self) -> &Provider {
        &self.resolved().provider
    }

    /// The same machines, reached in another way.
    pub(crate) fn through(&self, provider: Provider) -> Target {
        let resolved = Resolved::new(provider, self.resolved().identity().clone());
        Target { resolved: Arc::new(resolved.into()), ..self.clone() }
    }

    pub fn identity(&self, network: &NetworkArgs) -> Identity {
        let mut identity = self.resolved().identity().clone();
        if let Some(network) = network.network {
            let names = [Some(&mut identity.name), identity.resolved.as_mut()];
            for name in names.into_iter().flatten() {
                *name += &format!("{IN_NETWORK}{network}");
            }
        }
        identity
    }

    /// The arguments of this process, without the credentials in its `--on`.
    pub(crate) fn public_arguments(&self) -> Vec<OsString> {
        let hide = |word: OsString| match word.to_str().and_then(|word| word.strip_suffix(&self.text)) {
            Some(option) => format!("{option}{self}").into(),
            None => word,
        };
        std::env::args_os().skip(1).map(hide).collect()
    }

    /// Whether an identity has everything that this text spells out. That can be decided far from the cluster.
    pub fn describes(&self, identity: &str) -> bool {
        let known: Vec<&str> = identity.split(' ').collect();
        self.requested.words().iter().flat_map(|word| word.split(' ')).all(|word| known.contains(&word))
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Target, String> {
        let Some(folder) = detached_plan::folder() else { return Target::parse(text) };
        let plan = Plan::read(&folder).map_err(|error| error.to_string())?;
        let resolved = Arc::new(Resolved::new(plan.provider(), plan.machines.clone()).into());
        Ok(Target {
            text: text.to_owned(),
            requested: plan.provider(),
            submitter: Submitter::Sbatch,
            resolved,
        })
    }
}

/// Leaves out the credentials.
impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&without_credentials(&self.text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_describes_the_machines_that_have_all_it_spells_out() {
        let describes = |text: &str, identity| text.parse::<Target>().unwrap().describes(identity);
        let identity = "slurm cluster=lab partition=big nodes=3 in 10.0.0.0/8";
        for text in ["slurm", "slurm:-N 3 -t 1", "slurm:-pbig --nodes=3"] {
            assert!(describes(text, identity), "{text}");
        }
        for text in ["slurm:-N 30", "slurm:-N 3 -p debug", "kubernetes", "ssh:a"] {
            assert!(!describes(text, identity), "{text}");
        }
        assert!(describes("ssh:b,a", "ssh:a,b in 10.0.0.0/8") && !describes("ssh:a", "ssh:a,b"));
    }
}
