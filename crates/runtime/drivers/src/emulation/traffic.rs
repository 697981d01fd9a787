//! Traffic of a job that the workers of a process share: the rates of the job as a whole, and the network
//! that is emulated between its instances.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

use splay_model::Node;
use splay_model::access::Access;
use splay_model::faults::AccessSchedules;
use splay_model::groups::Groups;
use splay_model::queues::Queues;
use splay_model::seed::{Purpose, Seed, SplitMix64};
use splay_model::token_bucket::TokenBucket;
use splay_model::topology::{LinkLoad, NetworkPath, PathTable, Topology, access_links};

use splay_tcp_model::links::{LinkId, Stage};
use splay_tcp_model::tcp;

use super::links::SharedLinks;

/// Identifies a connection at both ends: the address of the dialling socket, and the port that it has dialled.
pub(super) type ConnectionKey = (SocketAddr, u16);

fn canonical((from, port): ConnectionKey) -> ConnectionKey {
    (SocketAddr::new(from.ip().to_canonical(), from.port()), port)
}

/// Rates and network of a job on this machine.
#[derive(Debug)]
pub struct JobTraffic {
    origin: Instant,
    send: Option<Mutex<TokenBucket>>,
    receive: Option<Mutex<TokenBucket>>,
    emulation: Option<EmulatedNetwork>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A bucket or a table of ways is consistent between two calls.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl JobTraffic {
    /// Makes the traffic of a job: rates in bytes a second for all instances together (0: no limit), and a
    /// network.
    pub fn new(send: u64, receive: u64, emulation: Option<EmulatedNetwork>) -> JobTraffic {
        let bucket = |rate: u64| (rate > 0).then(|| Mutex::new(TokenBucket::new(rate)));
        JobTraffic { origin: Instant::now(), send: bucket(send), receive: bucket(receive), emulation }
    }

    /// Time since this was made, the same for all workers.
    pub(super) fn elapsed(&self) -> Duration {
        self.origin.elapsed()
    }

    pub(super) fn emulation(&self) -> Option<&EmulatedNetwork> {
        self.emulation.as_ref()
    }

    /// Whether there is an emulated network, and not only rate limits.
    pub fn has_network(&self) -> bool {
        self.emulation.is_some()
    }

    /// Name of an instance's site in the topology; `None`: there is no network, or it is outside.
    pub fn site(&self, position: u32) -> Option<String> {
        let network = self.emulation.as_ref().filter(|network| network.knows(position))?;
        Some(lock(network.ways.as_ref()?).name(network.sites[position as usize - 1] as usize))
    }

    /// Sets new addresses of the instances. Their sites stay.
    pub fn set_nodes(&self, nodes: &[Node]) {
        if let Some(network) = &self.emulation {
            *network.book.write().unwrap_or_else(PoisonError::into_inner) = AddressBook::new(nodes);
        }
    }

    /// Load that the instances here have put on links with a capacity since the last call; `None`: there was
    /// none, neither now nor then.
    pub fn loads(&self) -> Option<Vec<LinkLoad>> {
        let SharedLinks { links, shares, .. } = &mut *self.emulation.as_ref()?.links();
        shares.loads(self.elapsed(), links)
    }

    /// Takes the sums of all machines' loads, this one's included, on links that several use. The instances
    /// here then keep to their part.
    pub fn share(&self, sums: &[LinkLoad]) {
        if let Some(network) = &self.emulation {
            let SharedLinks { links, shares, .. } = &mut *network.links();
            shares.share(sums, links);
        }
    }

    pub(super) fn job(&self, direction: Direction) -> Option<MutexGuard<'_, TokenBucket>> {
        match direction {
            Direction::Send => self.send.as_ref().map(lock),
            Direction::Receive => self.receive.as_ref().map(lock),
        }
    }
}

/// Direction of bytes, seen from an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Send,
    Receive,
}

impl Direction {
    /// Names of the limits: of an instance, of a job.
    pub(super) fn limits(self) -> [&'static str; 2] {
        match self {
            Direction::Send => ["send_bytes_per_second", "job_send_bytes_per_second"],
            Direction::Receive => ["receive_bytes_per_second", "job_receive_bytes_per_second"],
        }
    }
}

/// Addresses of the instances.
#[derive(Debug)]
struct AddressBook {
    /// Position by address and first port.
    positions: BTreeMap<(IpAddr, u16), u32>,
    addresses: Vec<Option<(IpAddr, u16)>>,
}

impl AddressBook {
    fn new(nodes: &[Node]) -> AddressBook {
        let address = |node: &Node| {
            let ip: IpAddr = node.ip.parse().ok()?;
            // An unspecified address belongs to no instance.
            (!ip.is_unspecified()).then(|| (ip.to_canonical(), node.port))
        };
        let addresses: Vec<_> = nodes.iter().map(address).collect();
        let positions = (1..).zip(&addresses).filter_map(|(position, at)| Some(((*at)?, position))).collect();
        AddressBook { positions, addresses }
    }
}

/// A network between the instances of a job.
///
/// An instance is known by the address of its node and any of its ports, so a sender knows the path. An
/// answer to a port that the system chose does not reveal its path. The other end, which knows both, then
/// emulates both directions.
#[derive(Debug)]
pub struct EmulatedNetwork {
    book: RwLock<AddressBook>,
    ports: u16,
    sites: Vec<u32>,
    /// By instance; empty if none has an access link.
    access: Vec<Access>,
    schedules: AccessSchedules,
    seed: Seed,
    /// `None`: only faults affect the instances.
    ways: Option<Mutex<PathTable>>,
    /// Faults may affect every connection.
    follows_all: bool,
    links: Mutex<SharedLinks>,
    /// If each splayd applies its own nodes' access links: the number of instances at each site.
    populations: Option<BTreeMap<u32, u32>>,
    /// Options of the accepted sockets of this process, for the ends that have dialled them.
    accepted: Mutex<BTreeMap<ConnectionKey, tcp::Options>>,
}

impl EmulatedNetwork {
    /// Makes the network of `topology`, with the instance of position n at `sites[n - 1]`. Each node has
    /// `ports` consecutive ports. Random choices follow from the seed. A node whose address is a name is not
    /// known.
    pub fn new(
        topology: Arc<Topology>,
        nodes: &[Node],
        ports: u16,
        sites: Vec<u32>,
        seed: Seed,
    ) -> EmulatedNetwork {
        let ways = Some(Mutex::new(PathTable::new(topology)));
        EmulatedNetwork { ways, sites, follows_all: false, ..EmulatedNetwork::for_faults(nodes, ports, seed) }
    }

    /// Allows faults on every connection.
    pub fn with_faults(self) -> EmulatedNetwork {
        EmulatedNetwork { follows_all: true, ..self }
    }

    /// Allows faults on a job's network, or on a perfect one if the job has none. Access links follow the `schedules`.
    pub fn faulty(
        network: Option<EmulatedNetwork>,
        schedules: &AccessSchedules,
        nodes: &[Node],
        ports: u16,
        seed: Seed,
    ) -> EmulatedNetwork {
        let network = network
            .map_or_else(|| EmulatedNetwork::for_faults(nodes, ports, seed), EmulatedNetwork::with_faults);
        network.links().links.follow_schedules(schedules.clone());
        EmulatedNetwork { schedules: schedules.clone(), ..network }
    }

    /// Makes the network that a job's topology and groups ask for, if any. `placed` has the site of each instance.
    pub fn of_job(
        placed: Option<(Arc<Topology>, Vec<u32>)>,
        groups: &Groups,
        nodes: &[Node],
        ports: u16,
        seed: Seed,
    ) -> Option<EmulatedNetwork> {
        let sites = placed.as_ref().map(|(topology, sites)| (&**topology, &sites[..]));
        let access = access_links(nodes.len() as u32, groups, sites, None);
        let network = match placed {
            Some((topology, sites)) => EmulatedNetwork::new(topology, nodes, ports, sites, seed),
            None if access.is_empty() => return None,
            None => EmulatedNetwork { follows_all: false, ..EmulatedNetwork::for_faults(nodes, ports, seed) },
        };
        Some(EmulatedNetwork { access, ..network })
    }

    pub fn with_queues(self, queues: Queues) -> EmulatedNetwork {
        EmulatedNetwork {
            links: Mutex::new(SharedLinks::new(queues, self.schedules.clone(), self.seed)),
            ..self
        }
    }

    /// Leaves each node's access link to the process that hosts it. All processes of the job must do the same.
    pub fn with_own_links(self) -> EmulatedNetwork {
        let mut populations = BTreeMap::new();
        self.sites.iter().for_each(|site| *populations.entry(*site).or_default() += 1);
        EmulatedNetwork { populations: Some(populations), ..self }
    }

    /// The uplinks and the downlinks that only a node's own process applies. They include those of a site that it has to itself.
    pub(super) fn own_links(&self, position: u32) -> [Vec<Stage>; 2] {
        let Some(populations) = self.populations.as_ref().filter(|_| self.has_site(position)) else {
            return Default::default();
        };
        let (site, access) = (self.sites[position as usize - 1], self.access(position));
        let of_site = self
            .ways
            .as_ref()
            .filter(|_| populations[&site] == 1)
            .map(|ways| lock(ways).access_links(site as usize));
        let [site_up, site_down] = of_site.unwrap_or_default().map(|link| link.as_ref().map(Stage::from));
        let up = access.up_bps.map(|rate| Stage::new(LinkId::Up(position), rate));
        let down = access.down_bps.map(|rate| Stage::new(LinkId::Down(position), rate));
        [[up, site_up], [site_down, down]].map(|links| links.into_iter().flatten().collect())
    }

    pub(super) fn has_own_links(&self, position: u32) -> bool {
        self.own_links(position).iter().any(|links| !links.is_empty())
    }

    pub(super) fn access(&self, position: u32) -> Access {
        let own = self.access.get((position as usize).wrapping_sub(1)).copied().unwrap_or_default();
        self.schedules.complete(position, own)
    }

    pub(super) fn is_behind_nat(&self, position: u32) -> bool {
        self.access(position).is_behind_nat
    }

    /// Makes a perfect network that faults may affect.
    pub fn for_faults(nodes: &[Node], ports: u16, seed: Seed) -> EmulatedNetwork {
        EmulatedNetwork {
            book: RwLock::new(AddressBook::new(nodes)),
            ports: ports.max(1),
            sites: vec![0; nodes.len()],
            access: Vec::new(),
            schedules: AccessSchedules::default(),
            seed,
            ways: None,
            follows_all: true,
            links: Mutex::new(SharedLinks::new(Queues::default(), AccessSchedules::default(), seed)),
            populations: None,
            accepted: Mutex::default(),
        }
    }

    pub(super) fn has_site(&self, position: u32) -> bool {
        (1..=self.sites.len()).contains(&(position as usize))
    }

    /// Whether an instance has a site and an address.
    pub(super) fn knows(&self, position: u32) -> bool {
        self.address(position).is_some() && self.has_site(position)
    }

    fn book(&self) -> RwLockReadGuard<'_, AddressBook> {
        self.book.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn address(&self, position: u32) -> Option<(IpAddr, u16)> {
        *self.book().addresses.get((position as usize).checked_sub(1)?)?
    }

    /// Finds the instance at an address, seen from another.
    pub(super) fn position_of(&self, address: SocketAddr, seen_from: u32) -> Option<u32> {
        let mut ip = address.ip().to_canonical();
        if ip.is_loopback() || ip.is_unspecified() {
            ip = self.address(seen_from)?.0;
        }
        let port = address.port();
        let (&(found, first), &position) = self.book().positions.range(..=(ip, port)).next_back()?;
        let within = found == ip && u32::from(port) < u32::from(first) + u32::from(self.ports);
        within.then_some(position).filter(|&position| self.knows(position))
    }

    /// Whether others know an instance by this port.
    pub(super) fn is_own(&self, position: u32, port: u16) -> bool {
        self.address(position).is_some_and(|(_, first)| {
            port >= first && u32::from(port) < u32::from(first) + u32::from(self.ports)
        })
    }

    /// The path between the sites of two instances.
    pub(super) fn path(&self, from: u32, to: u32) -> NetworkPath {
        let site = |position: u32| self.sites[position as usize - 1] as usize;
        self.ways.as_ref().map_or(NetworkPath::DIRECT, |ways| lock(ways).between(site(from), site(to)))
    }

    /// The path that one flow takes, if there are several equally good ones.
    pub(super) fn path_of_flow(&self, from: u32, to: u32, flow: u64) -> NetworkPath {
        let (path, site) = (self.path(from, to), |position: u32| self.sites[position as usize - 1] as usize);
        let Some(ways) = self.ways.as_ref().filter(|_| path.is_multipath) else { return path };
        // The simulator numbers its hosts from 0.
        let key = self.seed.derive(Purpose::Multipath { from: from - 1, to: to - 1 });
        lock(ways).of_flow(site(from), site(to), SplitMix64::keyed(key, flow).next_u64())
    }

    /// Whether connections to an instance are emulated even if their path has no effect.
    pub(super) fn follows_all_to(&self, position: u32) -> bool {
        self.follows_all || self.is_behind_nat(position)
    }

    /// Sets the options of an accepted socket; `None`: it is closed.
    pub(super) fn set_accepted_options(&self, key: ConnectionKey, options: Option<tcp::Options>) {
        match options {
            Some(options) => lock(&self.accepted).insert(canonical(key), options),
            None => lock(&self.accepted).remove(&canonical(key)),
        };
    }

    /// The options of an accepted socket; `None`: it is not in this process.
    pub(super) fn accepted_options(&self, key: ConnectionKey) -> Option<tcp::Options> {
        lock(&self.accepted).get(&canonical(key)).copied()
    }

    pub(super) fn seed(&self) -> Seed {
        self.seed
    }

    pub(super) fn links(&self) -> MutexGuard<'_, SharedLinks> {
        lock(&self.links)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(ip: &str, port: u16) -> Node {
        Node { ip: ip.into(), port }
    }

    #[test]
    fn instances_are_known_by_all_their_ports() {
        let topology = Arc::new(Topology::parse("0,5,9\n5,0,7\n9,7,0").unwrap());
        let nodes = [node("192.0.2.1", 100), node("192.0.2.1", 110), node("192.0.2.2", 100), node("name", 1)];
        let network = EmulatedNetwork::new(topology, &nodes, 3, vec![2, 0, 1, 0], Seed::new(1));
        let at = |text: &str| network.position_of(text.parse().unwrap(), 1);
        assert_eq!((at("192.0.2.1:100"), at("192.0.2.1:102"), at("192.0.2.1:103")), (Some(1), Some(1), None));
        assert_eq!((at("192.0.2.1:112"), at("192.0.2.2:101"), at("192.0.2.2:99")), (Some(2), Some(3), None));
        assert_eq!((at("127.0.0.1:110"), at("[::ffff:192.0.2.2]:100")), (Some(2), Some(3)));
        assert!(network.is_own(2, 112) && !network.is_own(2, 113) && !network.knows(4) && !network.knows(0));
        assert_eq!(network.path(1, 2).latency, Duration::from_millis(9));
    }

    #[test]
    fn an_instance_that_moves_keeps_its_place() {
        let topology = Arc::new(Topology::parse("0,5,9\n5,0,7\n9,7,0").unwrap());
        let nodes =
            |third: (&str, u16)| [node("192.0.2.1", 100), node("192.0.2.2", 100), node(third.0, third.1)];
        let network = EmulatedNetwork::new(topology, &nodes(("0.0.0.0", 1)), 1, vec![0, 1, 2], Seed::new(1));
        let traffic = JobTraffic::new(0, 0, Some(network));
        let at = |text: &str| traffic.emulation().unwrap().position_of(text.parse().unwrap(), 1);
        assert_eq!((traffic.site(3), at("127.0.0.1:1")), (None, None), "nobody hosts it");
        traffic.set_nodes(&nodes(("192.0.2.2", 300)));
        let site = traffic.site(3);
        assert_eq!((site.is_some(), at("192.0.2.2:300")), (true, Some(3)));
        traffic.set_nodes(&nodes(("192.0.2.9", 100)));
        assert_eq!((at("192.0.2.2:300"), at("192.0.2.9:100")), (None, Some(3)));
        assert_eq!(traffic.site(3), site);
        assert_eq!(traffic.emulation().unwrap().path(1, 3).latency, Duration::from_millis(9));
    }

    #[test]
    fn a_spoke_belongs_to_the_only_node_at_its_site() {
        let star = r#"<topology><vertices><vertex int_idx="0" role="gateway"/>
            <vertex int_idx="1" role="virtnode" int_vn="1"/><vertex int_idx="2" role="virtnode" int_vn="2"/>
            <vertex int_idx="3" role="virtnode" int_vn="3"/></vertices><edges>
            <edge int_idx="1" int_src="1" int_dst="0" specs="client-stub"/>
            <edge int_idx="2" int_src="0" int_dst="2" specs="client-stub"/>
            <edge int_idx="3" int_src="0" int_dst="3" specs="client-stub"/></edges>
            <specs><client-stub dbl_plr="0" dbl_kbps="800" int_delayms="1" int_qlen="10"/></specs></topology>"#;
        let nodes = [node("192.0.2.1", 1), node("192.0.2.2", 1), node("192.0.2.3", 1)];
        let topology = Arc::new(Topology::parse(star).unwrap());
        let network = EmulatedNetwork::new(topology, &nodes, 1, vec![0, 1, 1], Seed::new(1)).with_own_links();
        assert_eq!([1, 2, 3].map(|position| network.has_own_links(position)), [true, false, false]);
        let [up, down] = network.own_links(1).map(|links| links[0].id);
        assert_eq!(up, LinkId::Link(network.path(1, 2).links[0].number));
        assert_eq!(down, LinkId::Link(network.path(3, 1).links[1].number));
    }
}
