//! The comparison of a plot with its references, and its verdict. Pure.
//!
//! `comparison.json` has each plot's `tolerance`, `verdict` and compared `values`, and the `references`.
//! `form` lists `quick` and `control`, `partial` tells whether runs were selected, and `as_expected` whether
//! the exit status is 0.

use splay_chart::Point;

use crate::file::tolerance::{Difference, Tolerance};

/// A value of a reference, and the measured one.
#[derive(Debug, Clone, PartialEq)]
pub struct Compared {
    /// Line of its plot in the file.
    pub plot: usize,
    /// Index of the reference in its plot.
    pub source: usize,
    pub panel: String,
    pub line: String,
    pub x: String,
    pub reference: f64,
    /// `None`: the runs are planned, but none has a value.
    pub measured: Option<Point>,
    pub verdict: Verdict,
}

impl Compared {
    /// Whether this value of a control differs where the protocol, with the same seeds, has another value that passes.
    pub fn is_noticed(&self, protocol: &[Compared]) -> bool {
        let value = |one: &Compared| one.measured.as_ref().map(|point| point.y);
        let passes = |other: &Compared| {
            (other.plot, &other.panel, &other.line, &other.x) == (self.plot, &self.panel, &self.line, &self.x)
                && other.reference == self.reference
                && matches!(other.verdict, Verdict::Agrees | Verdict::Declared(_))
                && value(other) != value(self)
        };
        self.verdict == Verdict::Differs && protocol.iter().any(passes)
    }
}

/// The judgement of one value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    NotMeasured,
    /// Beyond the tolerance, and the file does not expect it.
    Differs,
    /// Beyond the tolerance, as the file declares with this cause.
    Declared(String),
    Agrees,
    /// The plot has no tolerance, or the reference is unverified.
    None,
}

impl Verdict {
    pub fn word(&self) -> &'static str {
        match self {
            Verdict::NotMeasured => "not measured",
            Verdict::Differs => "differs",
            Verdict::Declared(_) => "differs, as declared",
            Verdict::Agrees => "agrees",
            Verdict::None => "",
        }
    }

    pub fn is_failure(&self) -> bool {
        matches!(self, Verdict::NotMeasured | Verdict::Differs)
    }
}

/// The result of comparing a plot with all of its references.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Comparison {
    /// The rows of its table. Of a formula along a curve, these are only the furthest points.
    pub rows: Vec<Compared>,
    pub tolerance: Option<Tolerance>,
    /// Each with whether a value has needed it.
    declared: Vec<(Difference, bool)>,
    /// One for each value that was judged.
    verdicts: Vec<Verdict>,
    /// Rows of files that belong to no run of the plot.
    pub not_planned: usize,
    /// Formulas that are not compared, because the plot also has a file.
    pub only_drawn: Vec<String>,
}

impl Comparison {
    pub fn new(tolerance: Option<Tolerance>, declared: &[Difference]) -> Comparison {
        Comparison {
            tolerance,
            declared: declared.iter().map(|known| (known.clone(), false)).collect(),
            ..Comparison::default()
        }
    }

    /// Judges and counts a pair of values.
    pub fn judge(&mut self, x: &str, reference: f64, measured: Option<f64>) -> Verdict {
        let Some(tolerance) = self.tolerance else { return Verdict::None };
        let verdict = match measured {
            None => Verdict::NotMeasured,
            Some(value) if tolerance.allows(reference, value) => Verdict::Agrees,
            Some(value) => {
                let applies = |(known, _): &&mut (Difference, bool)| {
                    known.is_about(x, reference) && tolerance.allows(known.measured, value)
                };
                self.declared.iter_mut().find(applies).map_or(Verdict::Differs, |(known, is_used)| {
                    *is_used = true;
                    Verdict::Declared(known.cause.clone())
                })
            }
        };
        self.verdicts.push(verdict.clone());
        verdict
    }

    /// The number of values with a verdict of this kind.
    fn count(&self, kind: &Verdict) -> usize {
        self.verdicts.iter().filter(|verdict| verdict.word() == kind.word()).count()
    }

    pub fn has_verdicts(&self) -> bool {
        !self.verdicts.is_empty()
    }

    pub fn has_failed(&self) -> bool {
        self.tolerance.is_some()
            && (self.verdicts.is_empty() || self.verdicts.iter().any(Verdict::is_failure))
    }

    /// The verdict in one line; `None` without a tolerance.
    pub fn verdict(&self) -> Option<String> {
        let (tolerance, near) = (self.tolerance?, self.count(&Verdict::Agrees));
        let mut verdict = match self.verdicts.len() {
            0 => "no value was compared with the reference".to_owned(),
            all => format!("{near} of {all} values within {tolerance} of the reference"),
        };
        for (count, one, several) in [
            (self.count(&Verdict::Differs), "differs", "differ"),
            (self.count(&Verdict::Declared(String::new())), "differs, as declared", "differ, as declared"),
            (self.count(&Verdict::NotMeasured), "not measured", "not measured"),
            (self.not_planned, "row not planned", "rows not planned"),
        ] {
            if count > 0 {
                verdict += &format!("; {count} {}", if count == 1 { one } else { several });
            }
        }
        Some(verdict)
    }

    /// The declared differences that no value has.
    pub fn unused(&self) -> impl Iterator<Item = &Difference> {
        self.declared.iter().filter(|(_, is_used)| !is_used).map(|(known, _)| known)
    }

    /// The causes of the declared differences that occurred, each once.
    pub fn causes(&self) -> Vec<&str> {
        let mut causes = Vec::new();
        for verdict in &self.verdicts {
            if let Verdict::Declared(cause) = verdict
                && !causes.contains(&cause.as_str())
            {
                causes.push(cause.as_str());
            }
        }
        causes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_comparison_passes() {
        let declared = [
            Difference { x: None, reference: 100.0, measured: 50.0, cause: "no disk".to_owned() },
            Difference { x: None, reference: 101.0, measured: 70.0, cause: "of another value".to_owned() },
            Difference {
                x: Some("8".to_owned()),
                reference: 100.0,
                measured: 70.0,
                cause: "elsewhere".to_owned(),
            },
        ];
        for (measured, has_failed, verdict) in [
            (&[Some(95.0), Some(105.0)][..], false, "2 of 2 values within 5 % of the reference"),
            (&[Some(100.0), Some(106.0)], true, "1 of 2 values within 5 % of the reference; 1 differs"),
            (&[Some(100.0), None], true, "1 of 2 values within 5 % of the reference; 1 not measured"),
            (&[], true, "no value was compared with the reference"),
            (&[Some(52.0)], false, "0 of 1 values within 5 % of the reference; 1 differs, as declared"),
            (&[Some(53.0), Some(70.0)], true, "0 of 2 values within 5 % of the reference; 2 differ"),
        ] {
            let mut comparison = Comparison::new(Tolerance::parse("5%"), &declared);
            for value in measured {
                comparison.judge("4", 100.0, *value);
            }
            assert_eq!(
                (comparison.has_failed(), comparison.verdict().unwrap().as_str()),
                (has_failed, verdict)
            );
        }
        assert!(!Comparison::new(None, &[]).has_failed());
    }
}
