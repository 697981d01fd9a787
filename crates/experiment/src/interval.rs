//! The mean of a metric over the seeds, with its confidence interval.

use splay_chart::number;
use statrs::distribution::{ContinuousCDF, StudentsT};

/// Mean of some runs, and half the width of its 95 % confidence interval.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Estimate {
    pub mean: f64,
    /// `None` for a single run.
    pub margin: Option<f64>,
}

impl Estimate {
    pub fn of(values: &[f64]) -> Option<Estimate> {
        Estimate::among(values, 1)
    }

    /// One of several estimates. All of their intervals together have a confidence of 95 % (Bonferroni): of many intervals
    /// of 95 % each, some would be wrong.
    pub fn among(values: &[f64], estimates: usize) -> Option<Estimate> {
        if values.is_empty() {
            return None;
        }
        let count = values.len() as f64;
        let mean = values.iter().sum::<f64>() / count;
        let margin = (values.len() > 1).then(|| {
            let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
            let students = StudentsT::new(0.0, 1.0, count - 1.0).expect("one degree of freedom or more");
            students.inverse_cdf(1.0 - 0.025 / estimates.max(1) as f64) * (variance / count).sqrt()
        });
        Some(Estimate { mean, margin })
    }
}

impl std::fmt::Display for Estimate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&number(self.mean))?;
        match self.margin {
            Some(margin) => write!(f, " ± {}", number(margin)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_is_that_of_students_t() {
        // t = 2.776 for four degrees of freedom; deviation 1.5811.
        let estimate = Estimate::of(&[1.0, 2.0, 3.0, 4.0, 5.0]).unwrap();
        assert_eq!(estimate.to_string(), "3 ± 1.963");
        // One of five: t = 4.604.
        assert_eq!(Estimate::among(&[1.0, 2.0, 3.0, 4.0, 5.0], 5).unwrap().to_string(), "3 ± 3.256");
        assert_eq!(Estimate::of(&[7.0]).unwrap().to_string(), "7");
        assert_eq!(Estimate::of(&[]), None);
    }
}
