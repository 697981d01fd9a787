//! The tables of all runs, each in one compressed file that pandas, R and DuckDB read with a single line. Such a file is the
//! parts of the runs, one after the other.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufReader, Read};

use flate2::read::MultiGzDecoder;
use splay_engines::failure::Failure;

use crate::parts::{TABLES, compressed, read_part, whole_rows, without_group};
use crate::row::RunRecord;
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

/// Whether the rows of a run end with a group. Those of releases up to 0.3.0 never do.
fn has_group_column(store: &Store, record: &RunRecord) -> bool {
    TABLES.iter().filter(|(_, columns)| without_group(columns) != *columns).any(|(name, columns)| {
        let first = read_part(&store.run(&record.id), name).into_records().flatten().next();
        first.is_some_and(|row| row.len() > columns.split(',').count())
    })
}

/// Writes the tables of all these runs, also those without a row.
pub fn write_all(store: &Store, records: &[RunRecord]) -> Result<(), Failure> {
    let has_groups = records.iter().any(|record| has_group_column(store, record));
    for (name, columns) in TABLES {
        let columns = if has_groups { columns } else { without_group(columns) };
        let path = store.folder().join(format!("{name}.gz"));
        let mut all = Vec::new();
        for record in records {
            let part = store.run(&record.id).join(format!("{name}.gz"));
            let Ok(mut bytes) = fs::read(&part) else { continue };
            let lacks_group = without_group(columns) != columns && !has_group_column(store, record);
            if !record.succeeded() || lacks_group {
                // Earlier versions kept half a row of a run that was killed.
                let mut rows = Vec::new();
                // The readable part counts.
                let _ = MultiGzDecoder::new(&bytes[..]).read_to_end(&mut rows);
                let ending: &[u8] = if lacks_group { b",\n" } else { b"\n" };
                let rows = whole_rows(&rows)
                    .flat_map(|row| [&row[..row.len() - 1], ending])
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
