//! Lists the faults that no run of a hunt had, so that nobody reads more into a pass than it shows.

use splay_engines::sim::spec::SimSpec;

use super::kind::FaultKind;
use super::search::SearchStats;

pub struct Untried {
    kinds: Vec<String>,
    /// Faults that have an option of their own: its name, and what it adds.
    options: Vec<(&'static str, &'static str)>,
}

impl Untried {
    pub fn of(stats: &SearchStats, spec: &SimSpec) -> Untried {
        let was_tried = |kind: FaultKind| match kind {
            // The joins and leaves of `--churn` have no rules.
            FaultKind::Join | FaultKind::Leave if spec.common.churn.is_some() => {
                stats.faults.contains_key(&kind.name())
            }
            // If `leave` is listed, it stands for both kinds.
            FaultKind::GracefulLeave if !stats.tried.contains(&FaultKind::Leave) => true,
            _ => stats.tried.contains(&kind),
        };
        let kinds = FaultKind::ALL.iter().copied().filter(|kind| !was_tried(*kind));
        let permanent = (stats.permanent == 0).then_some(("permanent", "permanent faults"));
        let twins = (!stats.faults.contains_key("twin")).then_some(("twins", "Byzantine nodes"));
        Untried {
            kinds: kinds.map(FaultKind::name).collect(),
            options: permanent.into_iter().chain(twins).collect(),
        }
    }

    /// The list in hunt.json.
    pub fn names(&self) -> Vec<&str> {
        self.kinds.iter().map(String::as_str).chain(self.options.iter().map(|(name, _)| *name)).collect()
    }

    /// The list in the summary. It's never empty, because `--permanent` excludes `--twins`.
    pub fn text(&self) -> String {
        let options = self.options.iter().map(|(name, faults)| format!("{faults} (--{name})"));
        let kinds = (!self.kinds.is_empty()).then(|| format!("{} (--kinds)", self.kinds.join(", ")));
        options.chain(kinds).collect::<Vec<_>>().join("; ")
    }
}
