//! Tables of latencies: matrices, and lists with two sites and a latency in each row. This file makes a delay for each
//! pair of sites from the only reading. A list that doesn't cover all pairs describes the links of a graph instead.

mod links;
mod list;
mod losses;
mod matrix;
mod values;

#[cfg(test)]
mod link_tests;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use splay_model::quantity::counted;
use splay_model::topology::{Matrix, Topology, TopologyError};

use crate::table::header::Header;
use crate::table::{Reading, Row, Table, TableError};
use links::Links;
use list::List;
use matrix::Layout;
use values::Scale;

/// Greatest number of sites: their square takes 1.6 GB of memory.
const MAX_SITES: usize = 20_000;

/// Relative difference up to which two columns say the same, such as round trips and their rounded halves.
const AGREEMENT: f32 = 0.01;

/// Explicit choices of the user. Columns are headers, or numbers from 1.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LatencyOptions {
    /// The column of the site where a path begins.
    pub from: Option<String>,
    /// The column of the site where it ends.
    pub to: Option<String>,
    /// The column of the latency.
    pub value: Option<String>,
    /// A column, and the cell that the rows to read have in it.
    pub only: Option<(String, String)>,
    /// Seconds of one unit.
    pub unit: Option<f64>,
    /// Whether the values are round trips.
    pub round_trip: Option<bool>,
    /// Whether the first row names the columns.
    pub header: Option<bool>,
}

/// The result of a reading.
enum Content {
    Pairs(Latencies),
    Links(Links),
}

/// A latency for every pair of sites.
struct Latencies {
    sites: usize,
    /// Empty: the sites have no names.
    names: Vec<String>,
    /// One way, row by row; `NaN`: missing.
    milliseconds: Vec<f32>,
    /// In the same order; empty: no packet is lost.
    losses: Vec<f32>,
    note: String,
    warnings: Vec<TopologyError>,
}

impl Latencies {
    fn missing(sites: usize, names: Vec<String>, first: &Row<'_>) -> Result<Latencies, TableError> {
        if sites > MAX_SITES {
            return Err(first.error("table", format!("has more than {MAX_SITES} sites")));
        }
        let milliseconds = vec![f32::NAN; sites * sites];
        Ok(Latencies {
            sites,
            names,
            milliseconds,
            losses: Vec::new(),
            note: String::new(),
            warnings: Vec::new(),
        })
    }

    fn name(&self, site: usize) -> String {
        self.names.get(site).cloned().unwrap_or_else(|| (site + 1).to_string())
    }

    /// Finds two sites without a delay between them, whose delays to the others show that they are not at one place.
    fn unmeasured_zero(&self) -> Option<TopologyError> {
        let rows: Vec<&[f32]> = self.milliseconds.chunks(self.sites.max(1)).collect();
        let (one, other) = rows.iter().enumerate().find_map(|(one, row)| {
            let other = (0..self.sites).find(|other| *other != one && row[*other] == 0.0)?;
            (*row != rows[other]).then(|| (self.name(one), self.name(other)))
        })?;
        let problem = format!(
            "sites {one} and {other} are 0 ms apart, but their other delays differ: was this pair measured?"
        );
        Some(TopologyError::new(None, "latencies", problem))
    }

    /// Takes missing values from the other direction. A missing delay within a site is 0.
    fn mirror(&mut self) -> Result<(), TopologyError> {
        let (sites, values) = (self.sites, &mut self.milliseconds);
        let (mut first_unknown, mut unknown) = (None, 0);
        for from in 0..sites {
            values[from * sites + from] = values[from * sites + from].max(0.0);
            for to in 0..from {
                let (there, back) = (from * sites + to, to * sites + from);
                match (values[there].is_nan(), values[back].is_nan()) {
                    (true, true) => {
                        unknown += 1;
                        first_unknown.get_or_insert([to, from]);
                    }
                    (true, false) => values[there] = values[back],
                    (false, true) => values[back] = values[there],
                    (false, false) => {}
                }
            }
        }
        let Some([one, other]) = first_unknown.map(|ends| ends.map(|site| self.name(site))) else {
            return Ok(());
        };
        let mut problem = format!("no latency is given between sites {one} and {other}");
        if let Some(question) = ask_about_spellings(&self.names) {
            problem = format!("{question} {problem}");
        }
        if unknown > 1 {
            problem.push_str(&format!(", or for {}", counted(unknown - 1, "other pair")));
        }
        Err(TopologyError::new(None, "latencies", problem))
    }
}

/// Finds two names that differ only in capital letters and punctuation. `10.0.1.11` and `10.0.11.1` differ in more.
fn ask_about_spellings(names: &[String]) -> Option<String> {
    let numbers = |name: &str| -> Vec<usize> {
        name.split(|c: char| !c.is_ascii_digit()).map(str::len).filter(|digits| *digits > 0).collect()
    };
    let mut known = HashMap::new();
    let (one, other) =
        names.iter().find_map(|name| Some((known.insert((plain(name), numbers(name)), name)?, name)))?;
    Some(format!("do `{one}` and `{other}` name the same site?"))
}

/// A name without capital letters and punctuation.
fn plain(name: &str) -> String {
    name.to_lowercase().chars().filter(|c| c.is_alphanumeric()).collect()
}

enum Form<'a> {
    Matrix(Layout),
    List(List<'a>),
}

/// A form, and what options and comments say about its values.
struct LatencyReading<'a>(Form<'a>, Scale<'a>);

impl Reading for LatencyReading<'_> {
    const COMMAND: &'static str = "splay topology convert";
    const OPTIONS: &'static str = "--from COLUMN --to COLUMN --value COLUMN";
    const CONTENT: &'static str = "a square, a triangle or a list of latencies such as `from,to,ms`";
    type Result = Content;

    fn options(&self) -> String {
        match &self.0 {
            Form::Matrix(layout) => layout.options(),
            Form::List(list) => list.options(),
        }
    }

    fn read(&self, table: &Table<'_>) -> Result<Content, TableError> {
        match &self.0 {
            Form::Matrix(layout) => layout.read(table, self.1).map(Content::Pairs),
            Form::List(list) => list.read(table, self.1),
        }
    }

    fn agree(one: &Content, other: &Content) -> bool {
        let is_near =
            |(a, b): (&f32, &f32)| (a - b).abs() <= AGREEMENT * a.max(*b) || a.is_nan() && b.is_nan();
        match (one, other) {
            (Content::Pairs(one), Content::Pairs(other)) => {
                one.sites == other.sites && one.milliseconds.iter().zip(&other.milliseconds).all(is_near)
            }
            (Content::Links(one), Content::Links(other)) => {
                let [one, other] = [&one.milliseconds, &other.milliseconds];
                one.keys().eq(other.keys()) && one.values().zip(other.values()).all(is_near)
            }
            _ => false,
        }
    }
}

/// Reads a table. The note says in one line how it was understood. Errors have commands for `file`.
pub(crate) fn read(
    text: &str,
    file: &str,
    options: &LatencyOptions,
    warnings: &mut Vec<TopologyError>,
) -> Result<(Topology, String), TopologyError> {
    let p2psim = from_p2psim(text);
    let mut table = Table::read(p2psim.as_deref().unwrap_or(text), options.header)?;
    let (mut scale, declared_column) = Scale::of_comments(&table, options, warnings)?;
    if let Some((column, cell)) = &options.only {
        table.keep_rows(column, cell)?;
        // In a long table, the cell names the quantity: `metric=rtt_us`.
        if Header::parse(cell).is_latency() {
            scale.add_header(&table.rows[0], cell)?;
        }
    }
    let names_columns = options.from.is_some() || options.to.is_some() || options.value.is_some();
    let layouts = if names_columns || links::are_declared(&table) {
        Vec::new()
    } else {
        matrix::layouts(&table, options.header)
    };
    // The headers of a matrix are sites, whatever else their words mean.
    let columns = if layouts.is_empty() { table.columns()? } else { Vec::new() };
    let value = options.value.as_deref().or(declared_column).filter(|_| layouts.is_empty());
    let lists = list::readings(&table, &columns, [options.from.as_deref(), options.to.as_deref(), value])?;
    if let ([list], None) = (&lists[..], value) {
        list.check_rows_are_alike(&table, file)?;
    }
    let forms = layouts.into_iter().map(Form::Matrix).chain(lists.into_iter().map(Form::List));
    let readings: Vec<LatencyReading<'_>> = forms.map(|form| LatencyReading(form, scale)).collect();
    let (topology, note) = match table.only_reading(&readings, file)? {
        Content::Links(links) => links.into_topology(warnings)?,
        Content::Pairs(mut latencies) => {
            warnings.append(&mut latencies.warnings);
            latencies.mirror()?;
            warnings.extend(latencies.unmeasured_zero());
            let matrix = Matrix::new(latencies.milliseconds, latencies.names).with_losses(latencies.losses);
            (Topology::Matrix(matrix), latencies.note)
        }
    };
    Ok((topology, note + &table.skipped()))
}

/// Rewrites a file of p2psim (`topology`, `node`, `i,j microseconds`) as a list with the same numbers of lines.
fn from_p2psim(text: &str) -> Option<String> {
    let mut lines = text.lines().map(|line| line.trim_start_matches([' ', '\t']));
    let first = lines.clone().find(|line| !line.is_empty() && !line.starts_with('#'))?;
    let as_list = |line: &str| match line.chars().next() {
        Some('0'..='9' | '#') => line.replace(',', " ") + "\n",
        _ if line == first => "# unit us\n".to_owned(),
        _ => "\n".to_owned(),
    };
    first.starts_with("topology ").then(|| lines.by_ref().map(as_list).collect())
}

/// Writes a matrix with the names of its sites, as a table that has one reading.
pub fn named_csv(matrix: &Matrix) -> String {
    let names: Vec<String> =
        (0..matrix.sites()).map(|site| format!("\"{}\"", matrix.name(site).replace('"', "\"\""))).collect();
    if matrix.greatest_loss() > 0.0 {
        return matrix.to_list(&names);
    }
    let values = matrix.to_csv();
    let rows: String =
        names.iter().zip(values.lines()).map(|(name, row)| format!("{name},{row}\n")).collect();
    format!("one-way latency (ms),{}\n{rows}", names.join(","))
}
