//! The metrics of a run. Reads what the engine has written; runs nothing.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use splay_engines::report::results::read_json;
use splay_model::statistics::{median, percentile};

use crate::parts;

/// A row of samples.csv.
#[derive(Debug, Clone, PartialEq, Deserialize, Serialize)]
pub struct Sample {
    pub seconds: f64,
    pub instance: u32,
    #[serde(skip_serializing)]
    pub measure: String,
    pub value: f64,
    pub key: String,
}

/// The samples of a run.
pub fn samples(folder: &Path) -> Vec<Sample> {
    parts::read_part(folder, "samples.csv").into_deserialize().flatten().collect()
}

/// Counters of the engine over time: name, then seconds and value of each row.
pub fn counters(folder: &Path) -> BTreeMap<String, Vec<(f64, f64)>> {
    let mut counters: BTreeMap<String, Vec<(f64, f64)>> = BTreeMap::new();
    let mut reader = parts::read_part(folder, "counters.csv");
    let names: Vec<String> =
        reader.headers().map(|row| row.iter().map(str::to_owned).collect()).unwrap_or_default();
    for row in reader.records().flatten() {
        // The first column is the run, the second the time.
        let Some(Ok(at)) = row.get(1).map(str::parse) else { continue };
        for (name, value) in names.iter().zip(&row).skip(2) {
            // The value is empty if the engine cannot count it.
            if let Ok(value) = value.parse() {
                counters.entry(name.clone()).or_default().push((at, value));
            }
        }
    }
    counters
}

/// Metrics that every run has. They keep their names if the program measures something of the same name.
pub const OF_ENGINE: [&str; 4] = ["duration", "messages", "bytes", "calls"];

/// Computes the metrics of a run from its files: the engine's counters for each instance, and count, mean, median and 99th
/// percentile of each measure. The mean has the measure's name, or `NAME.mean` if another metric has that.
pub fn of_run(folder: &Path) -> BTreeMap<String, f64> {
    let summary = read_json(&folder.join("summary.json"));
    let instances = summary["instances"].as_f64().unwrap_or(1.0).max(1.0);
    let mut figures = BTreeMap::new();
    let mut add = |name: &str, value: Option<f64>| {
        if let Some(value) = value {
            figures.insert(name.to_owned(), value);
        }
    };
    add("duration", summary["duration_seconds"].as_f64());
    let messages = counters(folder).remove("messages");
    add("messages", messages.map(|rows| rows.iter().map(|row| row.1).sum::<f64>() / instances));
    add("bytes", summary["usage"]["sent_bytes"].as_f64().map(|all| all / instances));
    add("calls", summary["usage"]["calls_made"].as_f64().map(|all| all / instances));
    for (kind, counts) in summary["messages"].as_object().into_iter().flatten() {
        add(&format!("messages:{kind}"), counts["sent"].as_f64().map(|all| all / instances));
        add(&format!("bytes:{kind}"), counts["bytes"].as_f64().map(|all| all / instances));
    }
    let mut measures: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for sample in samples(folder) {
        measures.entry(sample.measure).or_default().push(sample.value);
    }
    for (name, values) in &mut measures {
        values.sort_by(f64::total_cmp);
        add(&format!("{name}.count"), Some(values.len() as f64));
        add(&format!("{name}.median"), median(values));
        add(&format!("{name}.p99"), percentile(values, 0.99));
    }
    for (name, values) in measures {
        let mean = values.iter().sum::<f64>() / values.len() as f64;
        let is_taken = OF_ENGINE.contains(&name.as_str()) || figures.contains_key(&name);
        figures.insert(if is_taken { format!("{name}.mean") } else { name }, mean);
    }
    figures
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_metric_has_a_name_of_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        write("summary.json", r#"{"instances": 1, "duration_seconds": 2.5}"#);
        let samples =
            ["duration,10", "duration,20", "hops,1", "hops.count,7"].map(|sample| format!("1,1,{sample},\n"));
        write("samples.csv", &format!("seconds,instance,measure,value,key\n{}", samples.concat()));
        parts::keep_parts(folder.path(), "r1").unwrap();
        let figures = of_run(folder.path());
        let value = |name: &str| figures[name];
        assert_eq!([value("duration"), value("duration.mean"), value("duration.median")], [2.5, 15.0, 15.0]);
        assert_eq!([value("hops"), value("hops.count"), value("hops.count.mean")], [1.0, 1.0, 7.0]);
    }

    #[test]
    fn files_of_a_run_become_metrics() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        write(
            "summary.json",
            r#"{"instances": 4, "duration_seconds": 2.5, "usage": {"sent_bytes": 400, "calls_made": 8}}"#,
        );
        write(
            "samples.csv",
            "seconds,instance,measure,value,key\n1,1,hops,3,\"two\nlines\"\n1,2,hops,1,a\n2,1,hops,2,\n",
        );
        write(
            "counters.csv",
            "seconds,live,messages,bytes,calls,drops,cpu_seconds\n0,4,10,0,0,,0.1\n1,4,20,0,0,,0.1\n",
        );
        parts::keep_parts(folder.path(), "r1").unwrap();
        assert_eq!(samples(folder.path())[0].key, "two\nlines");
        let figures = of_run(folder.path());
        assert_eq!(figures["bytes"], 100.0);
        assert_eq!(
            (figures["hops"], figures["hops.count"], figures["hops.median"], figures["hops.p99"]),
            (2.0, 3.0, 2.0, 3.0)
        );
        assert_eq!(figures["messages"], 7.5);
        assert_eq!(counters(folder.path())["messages"], [(0.0, 10.0), (1.0, 20.0)]);
        assert!(!counters(folder.path()).contains_key("drops"));
    }
}
