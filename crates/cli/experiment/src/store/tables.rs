//! The tables of all runs, each in one compressed file that pandas, R and DuckDB read with a single line. Such a file is the
//! parts of the runs, one after the other.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufReader, Read};

use flate2::read::MultiGzDecoder;
use splay_common::failure::Failure;

use crate::metrics::parts::{TABLES, compressed, required_width, whole_rows, width};
use crate::metrics::row::RunRecord;
use crate::store::Store;

/// Puts the rows of each run of a table into the run's folder.
pub fn divide(table: impl Read, name: &str, store: &Store) -> std::io::Result<()> {
    let mut text = Vec::new();
    BufReader::new(table).read_to_end(&mut text)?;
    let mut parts: BTreeMap<&[u8], Vec<u8>> = BTreeMap::new();
    for row in whole_rows(&text).skip(1) {
        let run = row.split(|&byte| byte == b',').next().unwrap_or_default();
        parts.entry(run).or_default().extend_from_slice(row);
    }
    for (run, rows) in parts {
        // A name that is no run's would be a path to another folder.
        let run = String::from_utf8_lossy(run);
        if run.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            let folder = store.run(&run);
            fs::create_dir_all(&folder)?;
            fs::write(folder.join(format!("{name}.gz")), compressed(&rows)?)?;
        }
    }
    Ok(())
}

/// Writes the tables of all these runs, also those without a row.
pub fn write_all(store: &Store, records: &[RunRecord]) -> Result<(), Failure> {
    for (name, columns) in TABLES {
        let widths: Vec<usize> =
            records.iter().map(|record| width(&store.run(&record.id), (name, columns))).collect();
        let widest = widths.iter().copied().max().unwrap_or_else(|| required_width(columns));
        let columns = columns.split(',').take(widest).collect::<Vec<_>>().join(",");
        let path = store.folder().join(format!("{name}.gz"));
        let mut all = Vec::new();
        for (record, &own) in records.iter().zip(&widths) {
            let part = store.run(&record.id).join(format!("{name}.gz"));
            let Ok(mut bytes) = fs::read(&part) else { continue };
            let missing = widest - own;
            if !record.succeeded() || missing > 0 {
                // A run that was killed can end with half a row.
                let mut rows = Vec::new();
                // The readable part counts.
                let _ = MultiGzDecoder::new(&bytes[..]).read_to_end(&mut rows);
                let ending = ",".repeat(missing) + "\n";
                let rows = whole_rows(&rows)
                    .flat_map(|row| [&row[..row.len() - 1], ending.as_bytes()])
                    .collect::<Vec<_>>()
                    .concat();
                bytes = compressed(&rows).map_err(|source| Failure::Write { path: part, source })?;
            }
            all.push(bytes);
        }
        let header = compressed(format!("run,{columns}\n").as_bytes());
        all.insert(0, header.map_err(|source| Failure::Write { path: path.clone(), source })?);
        store.write(&path, &all.concat())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::{parts, samples};

    #[test]
    fn runs_without_groups_or_sites_get_empty_cells() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::new(folder.path(), "e");
        let runs = [("a1", ""), ("b2", ",slow"), ("c3", ",,\"Paris, TX\"")];
        for (id, ending) in runs {
            fs::create_dir_all(store.run(id)).unwrap();
            fs::write(store.run(id).join("samples.csv"), format!("header\n0.5,1,hops,2,{ending}\n")).unwrap();
            parts::keep_parts(&store.run(id), id, None).unwrap();
        }
        let records = runs.map(|(id, _)| RunRecord { id: id.to_owned(), ..RunRecord::default() });
        let table = |count: usize| {
            write_all(&store, &records[..count]).unwrap();
            let file = fs::File::open(store.folder().join("samples.csv.gz")).unwrap();
            std::io::read_to_string(MultiGzDecoder::new(file)).unwrap()
        };
        let header = "run,seconds,instance,measure,value,key";
        assert_eq!(table(1), format!("{header}\na1,0.5,1,hops,2,\n"));
        assert_eq!(table(2), format!("{header},group\na1,0.5,1,hops,2,,\nb2,0.5,1,hops,2,,slow\n"));
        let rows = "a1,0.5,1,hops,2,,,\nb2,0.5,1,hops,2,,slow,\nc3,0.5,1,hops,2,,,\"Paris, TX\"\n";
        assert_eq!(table(3), format!("{header},group,site\n{rows}"));
        let sites = runs.map(|(id, _)| samples::Samples::read(&store.run(id)).unwrap().labels.remove(0).site);
        assert_eq!(sites, [None, None, Some("Paris, TX".to_owned())]);
    }
}
