//! Divides the samples of a run into measures, for the whole run and for each site.
//!
//! The evaluation, each plot and each table all ask for them, and reading a run's table takes far longer than anything else they
//! do. So a report reads each run once, and keeps it in a [`SampleCache`] along with its measures.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use splay_reporters::measures::{ACTIVE, Timed, is_auxiliary, service_throughput, workload_seconds};
use splay_reporters::results::ReadError;

use crate::file::engine::Engine;
use crate::file::metric::{Metrics, seconds_after};
use crate::metrics::row::RunRecord;
use crate::metrics::samples::{CLOCK_TICK, Sample, Samples, nanoseconds};
use crate::metrics::{parts, requests};

/// The samples of all runs together may not fit into memory. With their measures, this many take about 500 MB.
const MAX_CACHED_SAMPLES: usize = 4_000_000;

/// Samples by the name of their measure.
pub type Measures = BTreeMap<String, Rc<[Sample]>>;

/// The measures of each site that has samples, or those of the whole run at the site `None`.
pub type BySite = BTreeMap<Option<String>, Measures>;

/// The runs that have been read, by their identifiers. Once it's full, further runs are read again each time.
#[derive(Default)]
pub struct SampleCache {
    runs: RefCell<BTreeMap<String, Rc<RunSamples>>>,
    samples: Cell<usize>,
}

impl SampleCache {
    /// `folder` has the files of the run.
    pub fn of(&self, folder: &Path, run: &RunRecord) -> Result<Rc<RunSamples>, ReadError> {
        if let Some(known) = self.runs.borrow().get(&run.id) {
            return Ok(known.clone());
        }
        let read = Rc::new(RunSamples::read(folder, &run.figures, run.engine)?);
        if self.samples.get() < MAX_CACHED_SAMPLES {
            self.samples.update(|count| count + read.all.rows.len());
            self.runs.borrow_mut().insert(run.id.clone(), read.clone());
        }
        Ok(read)
    }
}

/// A run's samples, and what they say about its workloads of `splay.load`. All groups and sites share that, so that their
/// throughputs add up.
pub struct RunSamples {
    /// They include those that stand for unsuccessful requests.
    pub all: Samples,
    /// The seconds that each workload covers, by the name of its throughput.
    workload_seconds: BTreeMap<String, Range<i64>>,
    /// The measures that only serve to compute others.
    auxiliary: Vec<String>,
    /// The latest division of the whole run and the latest one by site, each with its warm-up.
    divisions: [RefCell<Option<Division>>; 2],
}

type Division = (Duration, Rc<BySite>);

/// Samples by name, for one site or the whole run.
#[derive(Default)]
struct Part {
    /// The program's own names.
    own: BTreeMap<String, usize>,
    /// `GROUP/NAME`.
    of_groups: BTreeMap<String, usize>,
    /// `GROUP/` for each group.
    prefixes: BTreeSet<String>,
}

fn timed(sample: &Sample) -> Timed {
    (nanoseconds(sample.seconds) / CLOCK_TICK, sample.value)
}

impl RunSamples {
    pub fn read(folder: &Path, of_run: &Metrics, engine: Engine) -> Result<RunSamples, ReadError> {
        let mut all = Samples::read(folder)?;
        let end = seconds_after(of_run, Duration::ZERO);
        let samples_of = |name: &str| -> Vec<Timed> { all.of_measure(name).map(timed).collect() };
        let (mut seconds, mut auxiliary, mut has_workload) = (BTreeMap::new(), Vec::new(), false);
        for name in all.measures() {
            if let Some(covered) = workload_seconds(name, nanoseconds(end) / CLOCK_TICK, samples_of) {
                seconds.insert(name.to_owned(), covered);
            }
            if is_auxiliary(name, samples_of) {
                auxiliary.push(name.to_owned());
            }
            has_workload |= name.ends_with(ACTIVE);
        }
        if has_workload {
            requests::add_unsuccessful(&mut all, &parts::sessions(folder)?.unwrap_or_default(), end, engine);
        }
        Ok(RunSamples { all, workload_seconds: seconds, auxiliary, divisions: Default::default() })
    }

    /// The samples after a warm-up. Those of a group's members are also the measure `GROUP/NAME`, unless the program has that name.
    /// The throughput of a workload is that of all its instances together.
    pub fn measures(&self, warm_up: Duration) -> Measures {
        self.divided(warm_up, false).get(&None).cloned().unwrap_or_default()
    }

    /// The same for each site, or else for the whole run.
    pub fn divided(&self, warm_up: Duration, by_site: bool) -> Rc<BySite> {
        let mut latest = self.divisions[usize::from(by_site)].borrow_mut();
        latest.take_if(|(own, _)| *own != warm_up);
        latest.get_or_insert_with(|| (warm_up, Rc::new(self.divide(warm_up, by_site)))).1.clone()
    }

    fn divide(&self, warm_up: Duration, by_site: bool) -> BySite {
        // Names are looked up once for each label. Each sample then goes straight to its label's lists.
        let mut parts: BTreeMap<Option<String>, Part> = BTreeMap::new();
        let mut lists: Vec<Vec<Sample>> = Vec::new();
        let mut lists_of_label = vec![(None, None); self.all.labels.len()];
        let mut list_for = |names: &mut BTreeMap<String, usize>, name: String| {
            *names.entry(name).or_insert_with(|| {
                lists.push(Vec::new());
                lists.len() - 1
            })
        };
        for (label, (own, of_group)) in self.all.labels.iter().zip(&mut lists_of_label) {
            if by_site && label.site.is_none() {
                continue;
            }
            let part = parts.entry(if by_site { label.site.clone() } else { None }).or_default();
            *own = Some(list_for(&mut part.own, label.measure.clone()));
            if let Some(group) = &label.group {
                part.prefixes.insert(format!("{group}/"));
                *of_group = Some(list_for(&mut part.of_groups, format!("{group}/{}", label.measure)));
            }
        }
        for sample in &self.all.rows {
            let (own, of_group) = lists_of_label[sample.label];
            if let Some(list) = own {
                lists[list].push(sample.clone());
            }
            if let Some(list) = of_group {
                lists[list].push(sample.clone());
            }
        }
        let mut divided = BySite::new();
        for (site, Part { own, of_groups, mut prefixes }) in parts {
            let named = of_groups.into_iter().chain(own);
            let mut measures =
                BTreeMap::from_iter(named.map(|(name, list)| (name, std::mem::take(&mut lists[list]))));
            prefixes.insert(String::new());
            self.sum_up_workloads(&mut measures, &prefixes);
            let site = divided.entry(site).or_default();
            for (name, mut samples) in measures {
                if !warm_up.is_zero() {
                    samples.retain(|sample| sample.is_after(warm_up));
                }
                site.insert(name, samples.into());
            }
        }
        divided
    }

    /// Replaces each instance's throughput by that of all of them, and removes the auxiliary measures.
    fn sum_up_workloads(&self, measures: &mut BTreeMap<String, Vec<Sample>>, prefixes: &BTreeSet<String>) {
        let samples_of = |name: &str| {
            let own = measures.get(name).into_iter().flatten();
            own.filter(|sample| !sample.is_unsuccessful).map(timed).collect()
        };
        let mut throughputs = BTreeMap::new();
        for (name, seconds) in &self.workload_seconds {
            // A site without clients has no throughput, rather than one of 0.
            let workload = name.strip_suffix("throughput").unwrap_or(name);
            if !["throughput", "pending", "latency", ACTIVE]
                .iter()
                .any(|part| measures.contains_key(&format!("{workload}{part}")))
            {
                continue;
            }
            for name in prefixes.iter().map(|prefix| format!("{prefix}{name}")) {
                let counts = service_throughput(&name, seconds.clone(), samples_of).into_iter();
                let sample = |(at, value)| Sample { seconds: at as f64 / 1e6, value, ..Sample::default() };
                throughputs.insert(name, counts.map(sample).collect());
            }
        }
        measures.append(&mut throughputs);
        for name in &self.auxiliary {
            for prefix in prefixes {
                measures.remove(&format!("{prefix}{name}"));
            }
        }
    }
}
