//! Estimates how long runs take. The size of a run decides that, and small runs come first: the mean of all runs so far
//! would promise too little.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::store::plan::PlannedRun;

/// Real time of finished runs by their number of instances.
#[derive(Debug, Default)]
pub struct RunTimes(BTreeMap<u64, (f64, f64)>);

impl RunTimes {
    pub fn add(&mut self, instances: Option<&String>, seconds: f64) {
        let (sum, count) = self.0.entry(size(instances)).or_default();
        *sum += seconds;
        *count += 1.0;
    }

    /// Expected time of these runs, as many at a time as there are jobs; `None`: nothing is known yet.
    pub fn estimate<'a>(&self, runs: impl Iterator<Item = &'a PlannedRun>, jobs: usize) -> Option<Duration> {
        let seconds =
            runs.map(|run| self.expected(size(run.levels.get("instances")))).sum::<Option<f64>>()?;
        Some(Duration::from_secs_f64(seconds / jobs.max(1) as f64))
    }

    fn expected(&self, instances: u64) -> Option<f64> {
        // Without a run of this size, the next smaller one tells the time of an instance.
        let known = self.0.range(..=instances).next_back().or_else(|| self.0.first_key_value())?;
        let (&size, &(sum, count)) = known;
        Some(sum / count * instances.max(1) as f64 / size.max(1) as f64)
    }
}

fn size(instances: Option<&String>) -> u64 {
    instances.and_then(|text| text.parse().ok()).unwrap_or(1)
}

/// A time for people.
pub fn short(time: Duration) -> String {
    match time.as_secs() {
        seconds if seconds < 100 => format!("{seconds} s"),
        seconds if seconds < 6000 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{:.1} h", seconds as f64 / 3600.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_runs_take_longer_than_small_ones() {
        let run = |instances: &str| PlannedRun {
            levels: [("instances".to_owned(), instances.to_owned())].into(),
            ..PlannedRun::default()
        };
        let left = [run("100"), run("1000")];
        let mut times = RunTimes::default();
        assert_eq!(times.estimate(left.iter(), 1), None);
        times.add(Some(&"100".to_owned()), 2.0);
        assert_eq!(times.estimate(left.iter(), 2), Some(Duration::from_secs(11)));
        times.add(Some(&"1000".to_owned()), 8.0);
        assert_eq!(times.estimate(left.iter(), 1), Some(Duration::from_secs(10)));
    }
}
