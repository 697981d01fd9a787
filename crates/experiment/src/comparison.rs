//! The comparison of a plot with its references, and its verdict. Pure.

use crate::plot::Tolerance;

/// A value of a reference, and the measured one.
#[derive(Debug, Clone, PartialEq)]
pub struct Compared {
    pub panel: String,
    pub line: String,
    pub x: String,
    pub reference: f64,
    /// `None`: the runs are planned, but none has a value.
    pub measured: Option<f64>,
    pub is_near: bool,
}

/// The result of comparing a plot with all of its references.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Comparison {
    /// The rows of its table. Of a formula along a curve, these are only the furthest points.
    pub rows: Vec<Compared>,
    pub tolerance: Option<Tolerance>,
    near: usize,
    far: usize,
    unmeasured: usize,
    /// Rows of files that belong to no run of the plot.
    pub not_planned: usize,
}

impl Comparison {
    pub fn new(tolerance: Option<Tolerance>) -> Comparison {
        Comparison { tolerance, ..Comparison::default() }
    }

    /// Counts a pair of values. Returns whether they are near each other, which all are without a tolerance.
    pub fn judge(&mut self, reference: f64, measured: Option<f64>) -> bool {
        let is_near =
            self.tolerance.is_none_or(|most| measured.is_some_and(|value| most.allows(reference, value)));
        match measured {
            None => self.unmeasured += 1,
            Some(_) if is_near => self.near += 1,
            Some(_) => self.far += 1,
        }
        is_near
    }

    pub fn has_failed(&self) -> bool {
        self.tolerance.is_some() && (self.near == 0 || self.far > 0 || self.unmeasured > 0)
    }

    /// The verdict in one line; `None` without a tolerance.
    pub fn verdict(&self) -> Option<String> {
        let (tolerance, near) = (self.tolerance?, self.near);
        let mut verdict = match near + self.far + self.unmeasured {
            0 => "no value was compared with the reference".to_owned(),
            all => format!("{near} of {all} values within {tolerance} of the reference"),
        };
        let rows = if self.not_planned == 1 { "row not planned" } else { "rows not planned" };
        for (count, what) in
            [(self.far, "further away"), (self.unmeasured, "not measured"), (self.not_planned, rows)]
        {
            if count > 0 {
                verdict += &format!("; {count} {what}");
            }
        }
        Some(verdict)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_comparison_passes() {
        for (measured, has_failed, verdict) in [
            (&[Some(95.0), Some(105.0)][..], false, "2 of 2 values within 5 % of the reference"),
            (&[Some(100.0), Some(106.0)], true, "1 of 2 values within 5 % of the reference; 1 further away"),
            (&[Some(100.0), None], true, "1 of 2 values within 5 % of the reference; 1 not measured"),
            (&[], true, "no value was compared with the reference"),
        ] {
            let mut comparison = Comparison::new(Some(Tolerance::Relative(0.05)));
            for value in measured {
                comparison.judge(100.0, *value);
            }
            assert_eq!(
                (comparison.has_failed(), comparison.verdict().unwrap().as_str()),
                (has_failed, verdict)
            );
        }
        assert!(!Comparison::new(None).has_failed());
    }
}
