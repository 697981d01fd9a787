//! Runs that are kept from one hunt to the next: `--corpus FOLDER`. Each is a fault script whose first line has the rest
//! of the run: `# seed 17, instances 5, latency uniform(5ms,60ms)`.

use std::path::{Path, PathBuf};

use splay_common::failure::Failure;
use splay_engines::input::churn;
use splay_model::script::Script;
use splay_model::seed::Seed;
use splay_simulator::recording::hash;

use super::TestCase;
use super::planner::LATENCIES;

const EXTENSION: &str = "faults";

pub struct Corpus {
    folder: PathBuf,
    /// The runs that were there, in the order of their files.
    pub cases: Vec<TestCase>,
}

impl Corpus {
    /// Reads the runs of a folder, which may be missing. `like` has what they do not say.
    pub fn open(folder: &Path, like: &TestCase) -> Result<Corpus, Failure> {
        std::fs::create_dir_all(folder)
            .map_err(|source| Failure::Folder { path: folder.to_owned(), source })?;
        let entries = std::fs::read_dir(folder).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let entries = entries.map_err(|source| Failure::Folder { path: folder.to_owned(), source })?;
        let mut files: Vec<PathBuf> = entries.into_iter().map(|entry| entry.path()).collect();
        files.retain(|path| path.extension().is_some_and(|extension| extension == EXTENSION));
        files.sort();
        let mut cases = files.iter().map(|path| read(path, like)).collect::<Result<Vec<_>, _>>()?;
        cases.retain(|case| {
            case.instances <= like.instances && case.script.twin_count() == like.script.twin_count()
        });
        Ok(Corpus { folder: folder.to_owned(), cases })
    }

    /// Keeps a run, unless it is there.
    pub fn keep(&self, case: &TestCase) -> Result<(), Failure> {
        let text = write(case);
        let path = self.folder.join(format!("{:016x}.{EXTENSION}", hash(text.as_bytes()) as u64));
        if self.cases.contains(case) || path.exists() {
            return Ok(());
        }
        std::fs::write(&path, text).map_err(|source| Failure::Write { path, source })
    }
}

fn write(case: &TestCase) -> String {
    let latency = case.latency.map_or(String::new(), |latency| format!(", latency {latency}"));
    format!("# seed {}, instances {}{latency}\n{}", case.seed, case.instances, case.script)
}

fn read(path: &Path, like: &TestCase) -> Result<TestCase, Failure> {
    let text = churn::read(path)?;
    let first = || {
        let words = text.lines().next()?.strip_prefix("# seed ")?;
        let (run, latency) = match words.split_once(", latency ") {
            Some((run, latency)) => {
                (run, LATENCIES.into_iter().flatten().find(|known| *known == latency).map(Some)?)
            }
            None => (words, None),
        };
        let (seed, instances) = run.split_once(", instances ")?;
        // Some releases wrote the version of their random numbers after the seed.
        let number = seed.split_once(", seeding ").map_or(seed, |(number, _)| number);
        Some((Seed::new(number.parse().ok()?), instances.trim().parse().ok()?, latency))
    };
    let (seed, instances, latency) = first().ok_or_else(|| Failure::Options {
        path: path.to_owned(),
        line: 1,
        message: "a corpus file must begin with a line such as `# seed 17, instances 5`".to_owned(),
    })?;
    let script = if text.lines().skip(1).all(|line| line.trim().is_empty()) {
        Script::default()
    } else {
        Script::parse(&text).map_err(|error| Failure::Source { path: path.to_owned(), error })?
    };
    Ok(TestCase { seed, instances, latency, script, ..like.clone() })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn runs_are_found_again() {
        let folder = tempfile::tempdir().unwrap();
        let like = TestCase::plain(Seed::new(1), 3, Duration::from_secs(9), Script::default());
        let case = TestCase {
            seed: Seed::new(17),
            script: Script::parse("at 1s crash {2}\n").unwrap(),
            latency: LATENCIES[1],
            ..like.clone()
        };
        let corpus = Corpus::open(&folder.path().join("new"), &like).unwrap();
        for case in [&case, &like, &case] {
            corpus.keep(case).unwrap();
        }
        let mut found = Corpus::open(&folder.path().join("new"), &like).unwrap().cases;
        found.sort_by_key(|case| case.seed);
        assert_eq!(found.iter().map(write).collect::<Vec<_>>(), [write(&like), write(&case)]);
        std::fs::write(folder.path().join("x.faults"), "# seed 17, seeding 1, instances 3\n").unwrap();
        assert_eq!(Corpus::open(folder.path(), &like).unwrap().cases[0].seed, Seed::new(17));
        std::fs::write(folder.path().join("x.faults"), "at 1s crash {2}\n").unwrap();
        assert!(
            Corpus::open(folder.path(), &like).is_err_and(|error| error.to_string().contains("# seed 17"))
        );
    }
}
