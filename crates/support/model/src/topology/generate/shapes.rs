//! Layout of each kind of generated topology.

use std::collections::BTreeSet;
use std::f64::consts::TAU;
use std::time::Duration;

use super::{Generator, Link as Quality, Shape};
use crate::regions::{REGIONS, region_rtt_ms};
use crate::seed::{Purpose, Seed, SplitMix64};
use crate::topology::{Graph, Link, Role, TopologyError, Vertex};

/// Delay of links between routers of one stub domain, between a stub domain and its transit router, within a
/// transit domain and between transit domains.
const STUB: Duration = Duration::from_millis(2);
const STUB_TRANSIT: Duration = Duration::from_millis(5);
const TRANSIT: Duration = Duration::from_millis(10);
const TRANSIT_DOMAINS: Duration = Duration::from_millis(30);

/// Delays of links between routers of a scale-free graph, uniformly distributed.
const SCALE_FREE_MS: std::ops::RangeInclusive<u32> = 5..=25;

struct Draft {
    vertices: Vec<Vertex>,
    links: Vec<Link>,
    joined: BTreeSet<(u32, u32)>,
    sites: Vec<u32>,
}

/// A link without limit or loss.
fn backbone(latency: Duration) -> Quality {
    Quality { latency, bandwidth_bps: None, loss: 0.0, queue_packets: None }
}

impl Draft {
    fn vertex(&mut self, name: String, role: Role, at: (f64, f64)) -> u32 {
        let index = self.vertices.len() as u32;
        self.vertices.push(Vertex { name, role, at: Some(at) });
        index
    }

    /// Links two vertices in both directions, unless they are linked.
    fn join(&mut self, a: u32, b: u32, quality: Quality) {
        if a == b || !self.joined.insert((a.min(b), a.max(b))) {
            return;
        }
        for (from, to) in [(a, b), (b, a)] {
            let Quality { latency, bandwidth_bps, loss, queue_packets } = quality;
            self.links.push(Link { from, to, latency, bandwidth_bps, loss, queue_packets });
        }
    }

    /// Adds a site to a router.
    fn site(&mut self, router: u32, at: (f64, f64), access: Quality) {
        let name = format!("p{}", self.sites.len() + 1);
        let site = self.vertex(name, Role::Host, at);
        self.sites.push(site);
        self.join(site, router, access);
    }

    /// Links routers in a ring with some chords, so that no single link carries all traffic.
    fn domain(&mut self, routers: &[u32], quality: Quality, random: &mut SplitMix64) {
        for (index, &router) in routers.iter().enumerate() {
            self.join(router, routers[(index + 1) % routers.len()], quality);
            if routers.len() > 3 && random.below(2) == 0 {
                self.join(router, routers[random.below(routers.len() as u32) as usize], quality);
            }
        }
    }
}

/// Returns the `index`-th of `count` points on a circle.
fn around(center: (f64, f64), radius: f64, index: u32, count: u32) -> (f64, f64) {
    let angle = TAU * f64::from(index) / f64::from(count.max(1));
    (center.0 + radius * angle.cos(), center.1 + radius * angle.sin())
}

pub(super) fn make(wanted: &Generator, sites: u32, seed: Seed) -> Result<Graph, TopologyError> {
    let mut draft =
        Draft { vertices: Vec::new(), links: Vec::new(), joined: BTreeSet::new(), sites: Vec::new() };
    let mut random = seed.stream(Purpose::Topology);
    match wanted.shape {
        Shape::Star => star(&mut draft, wanted, sites),
        Shape::Dumbbell => dumbbell(&mut draft, wanted, sites),
        Shape::TransitStub => transit_stub(&mut draft, wanted, sites, &mut random),
        Shape::ScaleFree => scale_free(&mut draft, wanted, sites, &mut random),
        Shape::Regions => regions(&mut draft, wanted, sites)?,
    }
    Graph::new(draft.vertices, draft.links, draft.sites)
}

fn star(draft: &mut Draft, wanted: &Generator, sites: u32) {
    let hub = draft.vertex("hub".to_owned(), Role::Router, (0.0, 0.0));
    for index in 0..sites {
        draft.site(hub, around((0.0, 0.0), 100.0, index, sites), wanted.access);
    }
}

fn dumbbell(draft: &mut Draft, wanted: &Generator, sites: u32) {
    let sides = [-60.0, 60.0].map(|x| (draft.vertex(format!("r{x:+}"), Role::Router, (x, 0.0)), x));
    draft.join(sides[0].0, sides[1].0, wanted.bottleneck);
    let half = sites.div_ceil(2);
    for index in 0..sites {
        let (router, x) = sides[(index >= half) as usize];
        let count = if index < half { half } else { sites - half };
        let row = f64::from(index % half) - f64::from(count - 1) / 2.0;
        draft.site(router, (x * 2.0, row * 20.0), wanted.access);
    }
}

fn transit_stub(draft: &mut Draft, wanted: &Generator, sites: u32, random: &mut SplitMix64) {
    let mut domains: Vec<Vec<u32>> = Vec::new();
    let mut stub_routers = Vec::new();
    for domain in 0..wanted.transits {
        let center =
            around((0.0, 0.0), if wanted.transits > 1 { 200.0 } else { 0.0 }, domain, wanted.transits);
        let mut transit = Vec::new();
        for number in 0..wanted.transit_size {
            let at = around(center, 60.0, number, wanted.transit_size);
            let router = draft.vertex(format!("t{}.{}", domain + 1, number + 1), Role::Router, at);
            transit.push(router);
            for stub in 0..wanted.stubs {
                let middle = around(at, 45.0, stub, wanted.stubs);
                let mut routers = Vec::new();
                for index in 0..wanted.stub_size {
                    let at = around(middle, 14.0, index, wanted.stub_size);
                    let name = format!("s{}.{}.{}.{}", domain + 1, number + 1, stub + 1, index + 1);
                    let stub_router = draft.vertex(name, Role::Router, at);
                    routers.push(stub_router);
                    stub_routers.push((stub_router, at));
                }
                draft.domain(&routers, backbone(STUB), random);
                draft.join(router, routers[0], backbone(STUB_TRANSIT));
            }
        }
        draft.domain(&transit, backbone(TRANSIT), random);
        domains.push(transit);
    }
    // The domains form a ring over random routers of each.
    for index in 0..domains.len() {
        let pick = |of: &Vec<u32>, random: &mut SplitMix64| of[random.below(of.len() as u32) as usize];
        let here = pick(&domains[index], random);
        let there = pick(&domains[(index + 1) % domains.len()], random);
        draft.join(here, there, backbone(TRANSIT_DOMAINS));
    }
    for index in 0..sites {
        let (router, at) = stub_routers[random.below(stub_routers.len() as u32) as usize];
        draft.site(router, around(at, 6.0, index, 7), wanted.access);
    }
}

fn scale_free(draft: &mut Draft, wanted: &Generator, sites: u32, random: &mut SplitMix64) {
    // A router is listed once per link, so that a random choice prefers routers with many links.
    let mut ends: Vec<u32> = Vec::new();
    let mut routers = Vec::new();
    let delay = |random: &mut SplitMix64| {
        let span = SCALE_FREE_MS.end() - SCALE_FREE_MS.start() + 1;
        backbone(Duration::from_millis(u64::from(SCALE_FREE_MS.start() + random.below(span))))
    };
    for index in 0..sites {
        // A sunflower: the oldest routers, with the most links, are in the middle.
        let at = (12.0 * f64::from(index).sqrt(), f64::from(index) * 2.399_963);
        let at = (at.0 * at.1.cos(), at.0 * at.1.sin());
        let router = draft.vertex(format!("r{}", index + 1), Role::Router, at);
        let mut chosen = BTreeSet::new();
        let wished = wanted.links_each.min(index) as usize;
        if index <= wanted.links_each {
            // The first routers are all linked to each other.
            chosen.extend(routers.iter().copied());
        }
        while chosen.len() < wished {
            chosen.insert(ends[random.below(ends.len() as u32) as usize]);
        }
        for other in chosen {
            let quality = delay(random);
            draft.join(router, other, quality);
            ends.extend([router, other]);
        }
        routers.push(router);
    }
    for router in routers {
        let at = draft.vertices[router as usize].at.unwrap_or_default();
        draft.site(router, (at.0 + 4.0, at.1 + 4.0), wanted.access);
    }
}

fn regions(draft: &mut Draft, wanted: &Generator, sites: u32) -> Result<(), TopologyError> {
    let count = wanted.regions as usize;
    let named = REGIONS[..count].iter();
    let hubs: Vec<u32> =
        named.map(|(name, x, y)| draft.vertex((*name).to_owned(), Role::Router, (*x, *y))).collect();
    for a in 0..count {
        for b in 0..a {
            // Half of a round trip.
            let one_way = Duration::from_micros(u64::from(region_rtt_ms(a, b)) * 500);
            draft.join(hubs[a], hubs[b], backbone(one_way));
        }
    }
    let mut placed = vec![0; count];
    let regions = wanted.groups.regions(sites, count);
    for region in regions.map_err(|problem| TopologyError::new(None, "--groups", problem))? {
        let (_, x, y) = REGIONS[region];
        let turn = placed[region];
        placed[region] += 1;
        draft.site(hubs[region], around((x, y), 6.0 + f64::from(turn / 12), turn, 12), wanted.access);
    }
    Ok(())
}
