//! Node lists: the nodes that each instance of a job receives. Pure: one implementation for every engine and
//! for the controller.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::churn::{ChurnSchedule, LiveSet, NodeAction};
use crate::environment::Environment;
use crate::processor::Cores;
use crate::seed::{Purpose, Seed, draw};
use crate::topology::Sites;
use crate::{Job, ListType, Node};

/// An error that prevents the node lists of a job.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ListError {
    /// The job has no instance.
    #[error("a job needs at least 1 instance")]
    Empty,
    /// The last port would be beyond 65535.
    #[error(
        "{total} instances from port {first_port} need ports up to {last}, but the highest port is 65535"
    )]
    Ports {
        /// Number of instances.
        total: u32,
        /// Port of the first instance.
        first_port: u16,
        /// Port that the last instance would have.
        last: u64,
    },
}

/// Returns the nodes of a job on this machine: 127.0.0.1 with one port each, from `first_port` on.
pub fn loopback_nodes(total: u32, first_port: u16) -> Result<Vec<Node>, ListError> {
    loopback_nodes_with_ports(total, first_port, 1)
}

/// Like [`loopback_nodes`], but each node has `ports` consecutive ports, and is named after the first.
pub fn loopback_nodes_with_ports(total: u32, first_port: u16, ports: u16) -> Result<Vec<Node>, ListError> {
    let last = u64::from(first_port) + (u64::from(total) * u64::from(ports)).saturating_sub(1);
    if total == 0 {
        return Err(ListError::Empty);
    }
    if last > u64::from(u16::MAX) {
        return Err(ListError::Ports { total, first_port, last });
    }
    let node = |port| Node { ip: "127.0.0.1".to_owned(), port };
    Ok((first_port..=last as u16).step_by(ports.into()).map(node).collect())
}

/// The nodes of a job by position.
#[derive(Debug, Clone)]
enum Addresses {
    Listed {
        nodes: Arc<[Node]>,
        /// Never iterated.
        positions: OnceLock<HashMap<SocketAddr, u32>>,
    },
    /// Each node has the IP address after that of its predecessor, and the same port.
    Consecutive { first: SocketAddrV4, total: u32 },
}

/// The parts of a job that churn does not change.
#[derive(Debug, Clone)]
pub(crate) struct JobData {
    pub reference: String,
    addresses: Addresses,
    pub list_type: ListType,
    list_size: u32,
    seed: Seed,
    pub name: String,
    pub environment: BTreeMap<String, String>,
    pub cores: Cores,
    pub etcd: String,
    sites: Sites,
    /// The nodes that start at time 0, in ascending order; `None`: all of them do.
    first_nodes: Option<Arc<[u32]>>,
}

/// The nodes from which lists are chosen.
#[derive(Debug, Clone)]
enum Members {
    All,
    Live(Arc<LiveSet>),
    /// The list of one instance.
    Chosen(Arc<[u32]>),
}

/// An instance keeps a list of up to this length instead of the set of all nodes that were live at its start.
const MAX_CHOSEN_NODES: u32 = 256;

#[derive(Debug, Clone)]
struct Lists {
    data: Arc<JobData>,
    members: Members,
    /// See [`NodeLists::among`]. `None`: the members are all nodes.
    instant: Option<u64>,
    started_us: u64,
}

/// The node lists of one job. A list depends only on the job's nodes, type, size and seed and on the
/// instance's position, so any engine can compute it when it is needed. Clones share their data.
#[derive(Debug, Clone)]
pub struct NodeLists(Arc<Lists>);

impl NodeLists {
    /// Makes the lists of a job with these nodes, in the order of their positions. `list_size` is the
    /// greatest length of a list; `None`: a head list has all nodes, a random list all others.
    pub fn new(
        reference: impl Into<String>,
        nodes: Vec<Node>,
        list_type: ListType,
        list_size: Option<u32>,
        seed: Seed,
    ) -> Result<NodeLists, ListError> {
        let addresses = Addresses::Listed { nodes: nodes.into(), positions: OnceLock::new() };
        NodeLists::of(reference.into(), addresses, list_type, list_size, seed)
    }

    /// As [`NodeLists::new`], for `total` nodes with consecutive IP addresses. They take no memory.
    pub fn consecutive(
        reference: String,
        (first, total): (SocketAddrV4, u32),
        list_type: ListType,
        list_size: Option<u32>,
        seed: Seed,
    ) -> Result<NodeLists, ListError> {
        NodeLists::of(reference, Addresses::Consecutive { first, total }, list_type, list_size, seed)
    }

    fn of(
        reference: String,
        addresses: Addresses,
        list_type: ListType,
        list_size: Option<u32>,
        seed: Seed,
    ) -> Result<NodeLists, ListError> {
        let data = Arc::new(JobData {
            reference,
            addresses,
            list_type,
            list_size: list_size.unwrap_or(u32::MAX),
            seed,
            name: String::new(),
            environment: BTreeMap::new(),
            cores: Cores::default(),
            etcd: String::new(),
            sites: Sites::default(),
            first_nodes: None,
        });
        let lists = NodeLists(Arc::new(Lists { data, members: Members::All, instant: None, started_us: 0 }));
        if lists.total() == 0 { Err(ListError::Empty) } else { Ok(lists) }
    }

    pub(crate) fn data(&self) -> &JobData {
        &self.0.data
    }

    fn data_mut(&mut self) -> &mut JobData {
        Arc::make_mut(&mut Arc::make_mut(&mut self.0).data)
    }

    /// Adds the job's name and environment.
    pub fn with_name(mut self, name: &str, environment: &Environment) -> NodeLists {
        let data = self.data_mut();
        data.name = name.to_owned();
        data.environment = environment.variables.clone();
        data.cores = environment.cores.clone();
        self
    }

    /// Adds the URL of the key store that the instances share.
    pub fn with_etcd(mut self, url: &str) -> NodeLists {
        self.data_mut().etcd = url.to_owned();
        self
    }

    /// Adds the site of each node.
    pub fn with_sites(mut self, sites: Sites) -> NodeLists {
        self.data_mut().sites = sites;
        self
    }

    pub fn sites(&self) -> &Sites {
        &self.data().sites
    }

    /// Adds which nodes start at time 0. Without churn, all of them do.
    pub fn with_first_nodes(mut self, churn: Option<&ChurnSchedule>) -> NodeLists {
        self.data_mut().first_nodes = churn.map(|schedule| {
            let at_start = schedule.events().iter().take_while(|event| event.at.is_zero());
            at_start.filter(|event| event.action == NodeAction::Start).map(|event| event.node).collect()
        });
        self
    }

    /// The nodes that start at time 0, in ascending order. Unlike a node list, they are the same at any time.
    pub fn first_nodes(&self) -> NodeList<'_> {
        match &self.data().first_nodes {
            Some(positions) => NodeList::Listed(Cow::Borrowed(positions)),
            None => NodeList::First(self.total()),
        }
    }

    pub fn is_first(&self, position: u32) -> bool {
        self.data().first_nodes.as_ref().is_none_or(|first| first.binary_search(&position).is_ok())
    }

    /// Adds the time when the job began, since 1970.
    pub fn with_start(mut self, at: Duration) -> NodeLists {
        Arc::make_mut(&mut self.0).started_us = u64::try_from(at.as_micros()).unwrap_or(u64::MAX);
        self
    }

    pub(crate) fn started_us(&self) -> u64 {
        self.0.started_us
    }

    /// The job's seed.
    pub fn seed(&self) -> Seed {
        self.data().seed
    }

    /// Number of instances.
    pub fn total(&self) -> u32 {
        match &self.data().addresses {
            Addresses::Listed { nodes, .. } => nodes.len() as u32,
            Addresses::Consecutive { total, .. } => *total,
        }
    }

    /// The node at a position, 1 to [`NodeLists::total`].
    pub fn node(&self, position: u32) -> Cow<'_, Node> {
        match &self.data().addresses {
            Addresses::Listed { nodes, .. } => Cow::Borrowed(&nodes[position as usize - 1]),
            Addresses::Consecutive { first, .. } => {
                Cow::Owned(Node { ip: nth_ip(*first, position).to_string(), port: first.port() })
            }
        }
    }

    /// The address of the node at a position; `None`: the node has a host name.
    pub fn address(&self, position: u32) -> Option<SocketAddr> {
        match &self.data().addresses {
            Addresses::Listed { nodes, .. } => {
                let node = &nodes[position as usize - 1];
                Some(SocketAddr::new(node.ip.parse().ok()?, node.port))
            }
            Addresses::Consecutive { first, .. } => Some((nth_ip(*first, position), first.port()).into()),
        }
    }

    /// The position of the node with an address.
    pub fn position(&self, address: SocketAddr) -> Option<u32> {
        match (&self.data().addresses, address) {
            (Addresses::Listed { positions, .. }, _) => {
                let entry = |position| Some((self.address(position)?, position));
                positions
                    .get_or_init(|| (1..=self.total()).filter_map(entry).collect())
                    .get(&address)
                    .copied()
            }
            (Addresses::Consecutive { first, total }, SocketAddr::V4(address)) => {
                let index = address.ip().to_bits().wrapping_sub(first.ip().to_bits());
                (index < *total && address.port() == first.port()).then(|| index + 1)
            }
            (Addresses::Consecutive { .. }, SocketAddr::V6(_)) => None,
        }
    }

    /// Returns the job of the instance at a position.
    pub fn job(&self, position: u32) -> Job {
        let lists = match self.0.members {
            Members::Live(_) if self.data().list_size <= MAX_CHOSEN_NODES => {
                self.with_members(Members::Chosen(self.list(position).iter().collect()), self.0.instant)
            }
            _ => self.clone(),
        };
        Job { lists, position, is_restart: false }
    }

    /// Returns the lists while only some nodes are live. A head list has them in their order. `instant` gives
    /// random lists of different times different seeds; at instant 0 with all nodes live they are those of the start.
    pub fn among(&self, live: impl Into<LiveSet>, instant: u64) -> NodeLists {
        self.with_members(Members::Live(Arc::new(live.into())), Some(instant))
    }

    fn with_members(&self, members: Members, instant: Option<u64>) -> NodeLists {
        NodeLists(Arc::new(Lists {
            data: self.0.data.clone(),
            members,
            instant,
            started_us: self.0.started_us,
        }))
    }

    /// Whether one is a clone of the other.
    pub fn is_same(&self, other: &NodeLists) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Whether both are the lists of the same instant, with the same addresses. Either may be reduced to one instance's list.
    pub fn is_same_instant(&self, other: &NodeLists) -> bool {
        Arc::ptr_eq(&self.0.data, &other.0.data) && self.0.instant == other.0.instant
    }

    /// The nodes from which the lists are chosen, in the order of their starts.
    pub fn live(&self) -> NodeList<'_> {
        match &self.0.members {
            Members::All => NodeList::First(self.total()),
            Members::Live(live) => NodeList::Live(live, live.len()),
            Members::Chosen(chosen) => NodeList::Listed(Cow::Borrowed(chosen)),
        }
    }

    /// Whether a position is among [`NodeLists::live`].
    pub fn is_live(&self, position: u32) -> bool {
        match &self.0.members {
            Members::All => (1..=self.total()).contains(&position),
            Members::Live(live) => live.contains(position),
            Members::Chosen(chosen) => chosen.contains(&position),
        }
    }

    /// Returns the node list of the instance at a position.
    pub fn list(&self, position: u32) -> NodeList<'_> {
        let JobData { list_type, list_size, seed, .. } = *self.data();
        let (members, instant) = (self.live(), self.0.instant.unwrap_or(0));
        if matches!(self.0.members, Members::Chosen(_)) {
            return members;
        }
        if list_type == ListType::Head {
            return members.shortened(list_size);
        }
        let mut numbers = seed.stream(Purpose::NodeList { position, instant });
        let Ok(chosen) = members.draw_others::<Infallible>(position, list_size, |from, bound| {
            Ok(from + numbers.below(bound - from))
        });
        NodeList::Listed(chosen.into())
    }
}

fn nth_ip(first: SocketAddrV4, position: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(first.ip().to_bits() + position - 1)
}

/// The positions in the node list of an instance.
#[derive(Debug, Clone)]
pub enum NodeList<'a> {
    /// The positions from 1 to this one.
    First(u32),
    /// The first N live nodes.
    Live(&'a LiveSet, u32),
    Listed(Cow<'a, [u32]>),
}

impl NodeList<'_> {
    pub fn len(&self) -> u32 {
        match self {
            NodeList::First(length) | NodeList::Live(_, length) => *length,
            NodeList::Listed(positions) => positions.len() as u32,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn shortened(mut self, most: u32) -> Self {
        match &mut self {
            NodeList::First(length) | NodeList::Live(_, length) => *length = most.min(*length),
            NodeList::Listed(positions) => positions.to_mut().truncate(most as usize),
        }
        self
    }

    /// The position at an index below the length.
    pub fn get(&self, index: u32) -> u32 {
        match self {
            NodeList::First(_) => index + 1,
            NodeList::Live(live, _) => live.get(index),
            NodeList::Listed(positions) => positions[index as usize],
        }
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = u32> {
        (0..self.len()).map(|index| self.get(index))
    }

    pub fn index_of(&self, position: u32) -> Option<u32> {
        let index = match self {
            NodeList::First(_) => Some(position - 1),
            NodeList::Live(live, _) => live.index_of(position),
            NodeList::Listed(positions) => {
                (0..).zip(&**positions).find(|(_, at)| **at == position).map(|at| at.0)
            }
        };
        index.filter(|index| *index < self.len())
    }

    /// Draws up to `amount` different positions other than `own`. See [`draw`] for `random`.
    pub fn draw_others<E>(
        &self,
        own: u32,
        amount: u32,
        random: impl FnMut(u32, u32) -> Result<u32, E>,
    ) -> Result<Vec<u32>, E> {
        let own = self.index_of(own);
        let mut drawn = draw(self.len() - u32::from(own.is_some()), amount, random)?;
        for index in &mut drawn {
            *index = self.get(*index + u32::from(own.is_some_and(|own| *index >= own)));
        }
        Ok(drawn)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn lists(total: u32, list_type: ListType, size: Option<u32>, seed: u64) -> NodeLists {
        let nodes = loopback_nodes(total, 20000).expect("ports fit");
        NodeLists::new("test", nodes, list_type, size, Seed::new(seed)).expect("not empty")
    }

    fn ports(job: &Job) -> Vec<u16> {
        job.nodes().iter().map(|node| node.port).collect()
    }

    fn jobs(lists: &NodeLists) -> impl Iterator<Item = Job> {
        (1..=lists.total()).map(|position| lists.job(position))
    }

    #[test]
    fn head_is_the_first_nodes_for_everyone() {
        for job in jobs(&lists(5, ListType::Head, Some(3), 1)) {
            assert_eq!(ports(&job), [20000, 20001, 20002]);
            assert_eq!(*job.me(), Node { ip: "127.0.0.1".into(), port: 19999 + job.position as u16 });
            assert_eq!((job.total(), job.list_type()), (5, ListType::Head));
        }
    }

    #[test]
    fn consecutive_addresses_are_those_of_a_list() {
        let node = |ip: &str| Node { ip: ip.to_owned(), port: 7 };
        let nodes = ["10.0.0.254", "10.0.0.255", "10.0.1.0"].map(node).to_vec();
        let first = "10.0.0.254:7".parse().unwrap();
        for lists in [
            NodeLists::new("test", nodes.clone(), ListType::Head, None, Seed::new(1)).unwrap(),
            NodeLists::consecutive("test".to_owned(), (first, 3), ListType::Head, None, Seed::new(1))
                .unwrap(),
        ] {
            assert_eq!(lists.job(2).nodes(), nodes);
            assert_eq!(lists.address(3), "10.0.1.0:7".parse().ok());
            let position = |text: &str| lists.position(text.parse().unwrap());
            let found = ["10.0.1.0:7", "10.0.1.0:8", "10.0.1.1:7", "10.0.0.253:7"].map(position);
            assert_eq!(found, [Some(3), None, None, None]);
        }
    }

    #[test]
    fn random_lists_are_golden() {
        assert_eq!(ports(&lists(10, ListType::Random, Some(4), 42).job(1)), [20007, 20005, 20009, 20004]);
    }

    #[test]
    fn random_lists_name_everyone_equally_often() {
        let mut named = [0u32; 50];
        for seed in 0..200 {
            for job in jobs(&lists(50, ListType::Random, Some(5), seed)) {
                ports(&job).iter().for_each(|port| named[usize::from(port - 20000)] += 1);
            }
        }
        // 200 * 50 * 5 / 50 = 1000 expected, standard deviation about 30.
        assert!(named.iter().all(|count| (850..1150).contains(count)), "{named:?}");
    }

    #[test]
    fn a_single_instance_has_an_empty_random_list() {
        assert!(lists(1, ListType::Random, None, 3).job(1).nodes().is_empty());
    }

    #[test]
    fn impossible_jobs_are_refused() {
        assert_eq!(loopback_nodes(0, 20000), Err(ListError::Empty));
        assert!(matches!(
            NodeLists::new("x", vec![], ListType::Head, None, Seed::new(0)),
            Err(ListError::Empty)
        ));
        assert_eq!(
            loopback_nodes(2, 65535).unwrap_err().to_string(),
            "2 instances from port 65535 need ports up to 65536, but the highest port is 65535"
        );
        assert_eq!(loopback_nodes(1, 65535).expect("fits")[0].port, 65535);
    }

    #[test]
    fn written_form_is_stable() {
        let json = serde_json::to_string(&lists(2, ListType::Head, Some(1), 0).job(2)).unwrap();
        assert_eq!(
            json,
            concat!(
                r#"{"ref":"test","me":{"ip":"127.0.0.1","port":20001},"position":2,"total":2,"#,
                r#""list_type":"head","nodes":[{"ip":"127.0.0.1","port":20000}]}"#
            )
        );
    }

    #[test]
    fn lists_among_some_nodes_name_these_alone() {
        let head = lists(10, ListType::Head, Some(3), 1);
        let job = head.among(vec![7, 2, 9, 4], 5).job(4);
        assert_eq!(ports(&job), [20006, 20001, 20008]);
        assert_eq!((job.position, job.total(), job.me().port), (4, 10, 20003));
        let random = lists(10, ListType::Random, None, 1);
        let mut seen = ports(&random.among(vec![7, 2, 9, 4], 5).job(4));
        seen.sort_unstable();
        assert_eq!(seen, [20001, 20006, 20008]);
        assert!(random.among(vec![4], 0).job(4).nodes().is_empty());
    }

    #[test]
    fn random_lists_differ_from_instant_to_instant() {
        let random = lists(100, ListType::Random, Some(5), 1);
        let at = |instant| ports(&random.among(Vec::from_iter(1..=100), instant).job(7));
        assert_eq!(at(0), ports(&random.job(7)));
        assert!(at(1) != at(0) && at(1) != at(2) && at(1) == at(1));
    }

    proptest! {
        #[test]
        fn random_lists_hold_others_once(
            total in 1u32..300, size in proptest::option::of(0u32..400), seed: u64, at: u32,
        ) {
            let position = at % total + 1;
            let job = lists(total, ListType::Random, size, seed).job(position);
            let mut seen = ports(&job);
            prop_assert_eq!(seen.len() as u32, size.unwrap_or(total).min(total - 1));
            prop_assert!(!seen.contains(&job.me().port));
            prop_assert!(seen.iter().all(|&port| (20000..20000 + total as u16).contains(&port)));
            seen.sort_unstable();
            seen.dedup();
            prop_assert_eq!(seen.len(), job.nodes().len());
            prop_assert_eq!(ports(&job), ports(&lists(total, ListType::Random, size, seed).job(position)));
        }

        #[test]
        fn head_lists_are_a_prefix(total in 1u32..300, size in proptest::option::of(0u32..400)) {
            let lists = lists(total, ListType::Head, size, 0);
            let expected = size.unwrap_or(total).min(total);
            for job in jobs(&lists) {
                prop_assert_eq!(ports(&job), (20000..20000 + expected as u16).collect::<Vec<_>>());
            }
        }
    }
}
