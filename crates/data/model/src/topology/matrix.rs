//! Latency matrices: measured delays between sites, such as those of King or PlanetLab.

use std::time::Duration;

use super::TopologyError;

/// A one-way delay for every ordered pair of sites.
#[derive(Debug, Clone, PartialEq)]
pub struct Matrix {
    sites: usize,
    /// Names of the sites; empty: they have none.
    names: Vec<String>,
    /// Milliseconds, row by row: from, then to.
    milliseconds: Vec<f32>,
}

impl Matrix {
    /// Makes a matrix of a square of one-way milliseconds, row by row. `names` may be empty.
    pub fn new(milliseconds: Vec<f32>, names: Vec<String>) -> Matrix {
        let sites = milliseconds.len().isqrt();
        assert_eq!(sites * sites, milliseconds.len(), "readers check that their values are a square");
        Matrix { sites, names, milliseconds }
    }

    /// Number of sites.
    pub fn sites(&self) -> usize {
        self.sites
    }

    /// The name of a site, numbered from 0: that in the file, or its number from 1.
    pub fn name(&self, site: usize) -> String {
        self.names.get(site).cloned().unwrap_or_else(|| (site + 1).to_string())
    }

    /// One-way delay between two sites, numbered from 0, to the microsecond.
    pub fn latency(&self, from: usize, to: usize) -> Duration {
        let milliseconds = f64::from(self.milliseconds[from * self.sites + to]);
        Duration::from_micros((milliseconds * 1e3).round() as u64)
    }

    /// Writes a line of one-way milliseconds for each site, with commas between them.
    pub fn to_csv(&self) -> String {
        let line = |row: &[f32]| row.iter().map(f32::to_string).collect::<Vec<String>>().join(",") + "\n";
        self.milliseconds.chunks(self.sites.max(1)).map(line).collect()
    }

    /// Parses what [`Matrix::to_csv`] writes.
    pub(super) fn from_csv(text: &str) -> Result<Matrix, TopologyError> {
        let sites = text.lines().count();
        let mut milliseconds = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let row: Option<Vec<f32>> = line.split(',').map(|cell| cell.parse().ok()).collect();
            let row = row.filter(|row| row.len() == sites && row.iter().all(|value| *value >= 0.0));
            let wrong = || TopologyError::new(number, "row", format!("is not a list of {sites} latencies"));
            milliseconds.extend(row.ok_or_else(wrong)?);
        }
        Ok(Matrix::new(milliseconds, Vec::new()))
    }
}
