//! Topologies from a few parameters and a seed: `star:n=50,latency=20ms`. The same text and seed give the
//! same topology on every machine.

mod shapes;

use std::str::FromStr;
use std::time::Duration;

use super::{Graph, TopologyError};
use crate::groups::Groups;
use crate::quantity::{check_delay_unit, duration, duration_text, positive_duration, rate, share};
use crate::seed::Seed;

pub use crate::regions::{REGIONS, region_rtt_ms};

/// Each link takes several hundred bytes. A million sites with the default settings need up to three million.
const MAX_LINKS: u64 = 5_000_000;

/// Kinds of generated topologies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// Every site is connected to one router.
    Star,
    /// Half of the sites are connected to each of two routers, with one narrow link between these.
    Dumbbell,
    /// Stub domains, whose routers have the sites, are connected to domains of transit routers.
    TransitStub,
    /// Each router joins others, preferably those with many links (Barabási and Albert), and has one site.
    ScaleFree,
    /// Sites are distributed over regions of the world with the distances of [`region_rtt_ms`].
    Regions,
}

impl Shape {
    const ALL: [(&'static str, Shape); 5] = [
        ("star", Shape::Star),
        ("dumbbell", Shape::Dumbbell),
        ("transit-stub", Shape::TransitStub),
        ("scale-free", Shape::ScaleFree),
        ("regions", Shape::Regions),
    ];

    /// Keys besides `n`, `latency`, `bandwidth`, `loss` and `queue`.
    fn keys(self) -> &'static [&'static str] {
        match self {
            Shape::Star => &[],
            Shape::Dumbbell => &["bottleneck", "bottleneck-latency", "bottleneck-queue"],
            Shape::TransitStub => &["transits", "transit-size", "stubs", "stub-size"],
            Shape::ScaleFree => &["m"],
            Shape::Regions => &["regions"],
        }
    }
}

/// Properties of a link.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Link {
    /// One-way delay.
    pub latency: Duration,
    /// Bits per second; `None`: unlimited.
    pub bandwidth_bps: Option<u64>,
    /// Probability that a packet is lost.
    pub loss: f64,
    /// Packets that the link queues.
    pub queue_packets: Option<u32>,
}

/// Parameters of a topology.
#[derive(Debug, Clone, PartialEq)]
pub struct Generator {
    /// Kind.
    pub shape: Shape,
    /// Number of sites; `None`: the number of instances.
    pub sites: Option<u32>,
    /// Links between a site and its router.
    pub access: Link,
    /// Dumbbell: link between the routers.
    pub bottleneck: Link,
    /// Transit-stub: number of transit domains.
    pub transits: u32,
    /// Transit-stub: routers per transit domain.
    pub transit_size: u32,
    /// Transit-stub: stub domains per transit router.
    pub stubs: u32,
    /// Transit-stub: routers per stub domain.
    pub stub_size: u32,
    /// Scale-free: links that each new router adds.
    pub links_each: u32,
    /// Regions: number of [`REGIONS`], from the first on.
    pub regions: u32,
    /// Regions: the groups of the job, which take the regions in turn, each for itself.
    pub groups: Groups,
}

impl Generator {
    /// Whether a text names a generator rather than a file.
    pub fn is_named(text: &str) -> bool {
        let name = text.split(':').next().unwrap_or("");
        Shape::ALL.iter().any(|(known, _)| *known == name)
    }

    /// The text of the topology that stands for `--latency` on real sockets.
    pub fn of_latency(latency: &str) -> Result<String, String> {
        if latency.contains('(') {
            return Err(format!(
                "`{latency}` needs a simulation: real sockets take a constant, such as 20ms"
            ));
        }
        check_delay_unit(latency)?;
        Ok(format!("star:latency={}", duration_text(positive_duration(latency)? / 2)))
    }

    fn of(shape: Shape) -> Generator {
        let milliseconds = |ms| Link {
            latency: Duration::from_micros(ms),
            bandwidth_bps: None,
            loss: 0.0,
            queue_packets: None,
        };
        let access = match shape {
            Shape::Star => milliseconds(10_000),
            Shape::Dumbbell => milliseconds(1_000),
            Shape::TransitStub | Shape::ScaleFree => milliseconds(1_000),
            Shape::Regions => milliseconds(250),
        };
        let bottleneck = Link { bandwidth_bps: Some(10_000_000), ..milliseconds(20_000) };
        Generator {
            shape,
            sites: None,
            access,
            bottleneck,
            transits: 2,
            transit_size: 4,
            stubs: 3,
            stub_size: 4,
            links_each: 2,
            regions: REGIONS.len() as u32,
            groups: Groups::default(),
        }
    }

    /// Makes the topology. It has `sites` sites unless the parameters set their number.
    pub fn generate(&self, sites: u32, seed: Seed) -> Result<Graph, TopologyError> {
        let sites = self.sites.unwrap_or(sites);
        let wrong = |field: &str, problem: &str| Err(TopologyError::new(None, field, problem));
        if sites == 0 {
            return wrong("n", "must be at least 1");
        }
        if self.links_between_routers(sites).saturating_add(sites.into()) > MAX_LINKS {
            return wrong("the generated topology", &format!("would have more than {MAX_LINKS} links"));
        }
        // Each node has a site of its own, within its region.
        Ok(shapes::make(self, sites, seed)?.naming_nodes(self.shape == Shape::Regions))
    }

    /// An upper bound, apart from the few links of a dumbbell or of regions.
    fn links_between_routers(&self, sites: u32) -> u64 {
        match self.shape {
            Shape::TransitStub => {
                let with_stubs = 1 + u64::from(self.stubs) * u64::from(self.stub_size);
                let routers =
                    (u64::from(self.transits) * u64::from(self.transit_size)).saturating_mul(with_stubs);
                // Each one adds a link to its domain's ring, and perhaps a chord.
                routers.saturating_mul(2)
            }
            Shape::ScaleFree => u64::from(sites) * u64::from(self.links_each.min(sites)),
            Shape::Star | Shape::Dumbbell | Shape::Regions => 0,
        }
    }
}

impl FromStr for Generator {
    type Err = TopologyError;

    /// Parses `SHAPE` or `SHAPE:KEY=VALUE,KEY=VALUE`.
    fn from_str(text: &str) -> Result<Generator, TopologyError> {
        let (name, rest) = text.split_once(':').unwrap_or((text, ""));
        let shape = Shape::ALL.iter().find(|(known, _)| *known == name).ok_or_else(|| {
            let known: Vec<&str> = Shape::ALL.iter().map(|(known, _)| *known).collect();
            TopologyError::new(
                None,
                format!("topology `{name}`"),
                format!("is not one of {}", known.join(", ")),
            )
        })?;
        let mut made = Generator::of(shape.1);
        for setting in rest.split(',').map(str::trim).filter(|setting| !setting.is_empty()) {
            let (key, value) = setting.split_once('=').ok_or_else(|| {
                TopologyError::new(None, format!("{name}: `{setting}`"), "is not of the form KEY=VALUE")
            })?;
            let (key, value) = (key.trim(), value.trim());
            let wrong = |problem: String| TopologyError::new(None, format!("{name}: {key}"), problem);
            let common = ["n", "latency", "bandwidth", "loss", "queue"];
            if !common.contains(&key) && !shape.1.keys().contains(&key) {
                let known: Vec<&str> = common.iter().chain(shape.1.keys()).copied().collect();
                return Err(wrong(format!("is not one of {}", known.join(", "))));
            }
            let count = || match value.parse::<u32>() {
                Ok(0) | Err(_) => Err(wrong(format!("`{value}` is not a positive whole number"))),
                Ok(count) => Ok(count),
            };
            match key {
                "n" => made.sites = Some(count()?),
                "latency" => made.access.latency = duration(value).map_err(wrong)?,
                "bandwidth" => made.access.bandwidth_bps = Some(rate(value).map_err(wrong)?),
                "loss" => made.access.loss = share(value).map_err(wrong)?,
                "queue" => made.access.queue_packets = Some(count()?),
                "bottleneck" => made.bottleneck.bandwidth_bps = Some(rate(value).map_err(wrong)?),
                "bottleneck-latency" => made.bottleneck.latency = duration(value).map_err(wrong)?,
                "bottleneck-queue" => made.bottleneck.queue_packets = Some(count()?),
                "transits" => made.transits = count()?,
                "transit-size" => made.transit_size = count()?,
                "stubs" => made.stubs = count()?,
                "stub-size" => made.stub_size = count()?,
                "m" => made.links_each = count()?,
                "regions" => {
                    made.regions = count()?;
                    if made.regions as usize > REGIONS.len() {
                        return Err(wrong(format!("there are only {}", REGIONS.len())));
                    }
                }
                _ => unreachable!("only known keys come here"),
            }
        }
        Ok(made)
    }
}
