//! Latency matrices: measured delays between sites, such as those of King or PlanetLab.

use std::time::Duration;

use super::TopologyError;

/// The header of [`Matrix::to_list`].
const LIST_HEADER: &str = "from,to,latency_ms,loss\n";

/// A one-way delay and a loss for every ordered pair of sites.
#[derive(Debug, Clone, PartialEq)]
pub struct Matrix {
    sites: usize,
    /// Names of the sites; empty: they have none.
    names: Vec<String>,
    /// Milliseconds, row by row: from, then to.
    milliseconds: Vec<f32>,
    /// Probabilities from 0 to 1, in the same order; empty: no packet is lost.
    losses: Vec<f32>,
}

impl Matrix {
    /// Makes a matrix of a square of one-way milliseconds, row by row. `names` may be empty.
    pub fn new(milliseconds: Vec<f32>, names: Vec<String>) -> Matrix {
        let sites = milliseconds.len().isqrt();
        assert_eq!(sites * sites, milliseconds.len(), "readers check that their values are a square");
        Matrix { sites, names, milliseconds, losses: Vec::new() }
    }

    /// Sets the loss of each pair, in the order of the delays. `losses` may be empty.
    pub fn with_losses(self, losses: Vec<f32>) -> Matrix {
        assert!(
            losses.is_empty() || losses.len() == self.milliseconds.len(),
            "readers give each pair a loss"
        );
        Matrix { losses, ..self }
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

    /// The probability that a packet from one site to another is lost.
    #[inline]
    pub fn loss(&self, from: usize, to: usize) -> f64 {
        self.losses.get(from * self.sites + to).map_or(0.0, |loss| f64::from(*loss))
    }

    pub fn greatest_loss(&self) -> f64 {
        self.losses.iter().copied().fold(0.0, f32::max).into()
    }

    /// Writes a line of one-way milliseconds for each site, with commas between them. A square has no place for losses, so a
    /// matrix with losses becomes a list whose sites are numbered from 1.
    pub fn to_csv(&self) -> String {
        if !self.losses.is_empty() {
            return self.to_list(&Vec::from_iter((1..=self.sites).map(|site| site.to_string())));
        }
        let line = |row: &[f32]| row.iter().map(f32::to_string).collect::<Vec<String>>().join(",") + "\n";
        self.milliseconds.chunks(self.sites.max(1)).map(line).collect()
    }

    /// Writes a row for each pair of sites, which have these names.
    pub fn to_list(&self, names: &[String]) -> String {
        let mut text = LIST_HEADER.to_owned();
        for (pair, milliseconds) in self.milliseconds.iter().enumerate() {
            let (from, to) = (&names[pair / self.sites], &names[pair % self.sites]);
            let loss = self.losses.get(pair).unwrap_or(&0.0);
            text += &format!("{from},{to},{milliseconds},{loss:?}\n");
        }
        text
    }

    /// Parses what [`Matrix::to_csv`] writes.
    pub(super) fn from_csv(text: &str) -> Result<Matrix, TopologyError> {
        let Some(list) = text.strip_prefix(LIST_HEADER) else {
            return Ok(Matrix::new(numbers(text, text.lines().count())?, Vec::new()));
        };
        let cells = numbers(list, 4)?;
        let [milliseconds, losses]: [Vec<f32>; 2] =
            [2, 3].map(|column| cells.chunks(4).map(|row| row[column]).collect());
        if milliseconds.len().isqrt().pow(2) != milliseconds.len() {
            return Err(TopologyError::new(None, "list", "doesn't have a row for each pair of sites"));
        }
        Ok(Matrix::new(milliseconds, Vec::new()).with_losses(losses))
    }
}

/// Parses rows that each have `width` numbers.
fn numbers(text: &str, width: usize) -> Result<Vec<f32>, TopologyError> {
    let mut all = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let row: Option<Vec<f32>> = line.split(',').map(|cell| cell.parse().ok()).collect();
        let row = row.filter(|row| row.len() == width && row.iter().all(|value| *value >= 0.0));
        let wrong = || TopologyError::new(number, "row", format!("is not a list of {width} latencies"));
        all.extend(row.ok_or_else(wrong)?);
    }
    Ok(all)
}
