//! Chooses the files that a detached command takes to its first machine.
//!
//! Nobody can tell in advance which files a program will open, and the user's machine won't be there to ask. So the command takes
//! the whole working folder, except for what may be secret. The files that the command is known to need go along even then, or
//! nothing would be left under `umask 077`. The plan lists what was left out, so that a run which asks for it fails.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::detached_plan::{LeftOut, Reason};

/// A larger working folder is more likely a home directory than a study.
const MAX_BYTES: u64 = 256 << 20;

/// Files by which the folders of a controller, of `splay up` and of a splayd are recognized.
const TESTBED_FILES: [&str; 4] =
    ["controller.db", "tls/key.pem", "controller/tls/key.pem", "controller.json"];

/// How the logs of `splay etcd` and of an object store begin. Both lie beside a file named `lock`.
const STORE_LOGS: [&str; 2] = ["log-0", "objects.0"];

/// All paths are relative to the working folder.
#[derive(Debug, Default)]
pub struct Selection {
    /// Each folder comes before its content.
    pub sent: Vec<PathBuf>,
    pub left_out: Vec<LeftOut>,
    bytes: u64,
}

struct Chooser<'a> {
    /// The working folder, without links.
    root: PathBuf,
    runs: &'a Path,
    needed: &'a BTreeSet<PathBuf>,
}

/// `needed` are files and whole folders. The results in `runs` are neither sent nor listed.
pub fn select(working_folder: &Path, runs: &Path, needed: &BTreeSet<PathBuf>) -> io::Result<Selection> {
    let chooser = Chooser { root: working_folder.canonicalize()?, runs, needed };
    let mut selection = Selection::default();
    chooser.add_folder(Path::new(""), None, &mut selection)?;
    Ok(selection)
}

impl Chooser<'_> {
    /// `inherited` is why the folder would have been left out, if it didn't contain something that's needed.
    fn add_folder(
        &self,
        folder: &Path,
        inherited: Option<Reason>,
        selection: &mut Selection,
    ) -> io::Result<()> {
        let mut paths = Vec::new();
        for entry in fs::read_dir(self.root.join(folder))? {
            paths.push(folder.join(entry?.file_name()));
        }
        paths.sort();
        for path in paths {
            let on_disk = self.root.join(&path);
            // Sockets, pipes and broken links have nothing to copy.
            if path == self.runs || !(on_disk.is_file() || on_disk.is_dir()) {
                continue;
            }
            let reason = match self.needed.contains(&path) {
                true if on_disk.is_file() => None,
                true => {
                    self.reason_against(&path)?.max(inherited.filter(|reason| *reason == Reason::Testbed))
                }
                false => self.reason_against(&path)?.max(inherited),
            };
            let holds_needed = self.needed.iter().any(|needed| *needed != path && needed.starts_with(&path));
            match reason {
                Some(reason) if !holds_needed => {
                    selection.left_out.push(LeftOut { path: path.into(), reason });
                }
                _ if on_disk.is_dir() => {
                    self.refuse_loop(&path)?;
                    selection.sent.push(path.clone());
                    self.add_folder(&path, reason, selection)?;
                }
                _ => selection.add_file(path, on_disk.metadata()?.len())?,
            }
        }
        Ok(())
    }

    /// A word such as `testbed` or `target` can name a folder by coincidence, so the files of such folders have to be named one by one.
    fn reason_against(&self, path: &Path) -> io::Result<Option<Reason>> {
        let on_disk = self.root.join(path);
        let mut reasons = vec![reason_of(&on_disk)?, is_hidden(path).then_some(Reason::Hidden)];
        if on_disk.is_symlink() {
            let target = on_disk.canonicalize()?;
            reasons.push((!target.starts_with(&self.root)).then_some(Reason::Link));
            for above in target.ancestors().take_while(|above| !self.root.starts_with(above)) {
                reasons.extend([reason_of(above)?, is_hidden(above).then_some(Reason::Link)]);
            }
        }
        let counts = |reason: &Reason| match reason {
            Reason::OwnerOnly => !path.ancestors().any(|above| self.needed.contains(above)),
            Reason::Link | Reason::Hidden => !self.needed.contains(path),
            Reason::Cache | Reason::Store | Reason::Testbed => true,
        };
        Ok(reasons.into_iter().flatten().filter(counts).max())
    }

    fn refuse_loop(&self, folder: &Path) -> io::Result<()> {
        let target = self.root.join(folder).canonicalize()?;
        for above in folder.ancestors().skip(1) {
            if self.root.join(above).canonicalize()?.starts_with(&target) {
                let text = format!("the link {} leads to a folder that contains it", folder.display());
                return Err(io::Error::other(text));
            }
        }
        Ok(())
    }
}

impl Selection {
    fn add_file(&mut self, path: PathBuf, bytes: u64) -> io::Result<()> {
        self.bytes += bytes;
        if self.bytes > MAX_BYTES {
            let (limit, path) = (MAX_BYTES >> 20, path.display());
            let text = format!("it exceeds {limit} MiB at {path}; run the command in a folder of its own");
            return Err(io::Error::other(text));
        }
        self.sent.push(path);
        Ok(())
    }
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_bytes().starts_with(b"."))
}

/// What speaks against a file or folder, wherever it is.
fn reason_of(path: &Path) -> io::Result<Option<Reason>> {
    let metadata = path.metadata()?;
    Ok(if TESTBED_FILES.iter().any(|name| path.join(name).exists()) {
        Some(Reason::Testbed)
    } else if is_store(path)? {
        Some(Reason::Store)
    } else if path.join("CACHEDIR.TAG").exists() {
        Some(Reason::Cache)
    } else if metadata.permissions().mode() & 0o044 == 0 {
        Some(Reason::OwnerOnly)
    } else {
        None
    })
}

fn is_store(path: &Path) -> io::Result<bool> {
    if !path.join("lock").is_file() {
        return Ok(false);
    }
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name();
        if STORE_LOGS.iter().any(|log| name.as_bytes().starts_with(log.as_bytes())) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// A home with a `study`. Names that contain `secret` are owner-only, or all of them are.
    fn home(files: &[&str], links: &[(&str, &str)], is_all_private: bool) -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        for file in files {
            let path = home.path().join("study").join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, file).unwrap();
            for part in path.ancestors().take_while(|part| *part != home.path()) {
                let is_private = is_all_private || part.ends_with("secret");
                let mode = fs::Permissions::from_mode(if is_private { 0o700 } else { 0o755 });
                fs::set_permissions(part, mode).unwrap();
            }
        }
        for (link, target) in links {
            symlink(target, home.path().join("study").join(link)).unwrap();
        }
        home
    }

    fn chosen(home: &tempfile::TempDir, needed: &[&str]) -> (String, String) {
        let needed = needed.iter().map(PathBuf::from).collect();
        let selection = select(&home.path().join("study"), "runs".as_ref(), &needed).unwrap();
        let sent = selection.sent.iter().map(|path| path.display().to_string());
        let left = selection.left_out.iter().map(|one| format!("{}:{:?}", one.path.display(), one.reason));
        (sent.collect::<Vec<_>>().join(" "), left.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn what_may_be_secret_stays_even_behind_a_link() {
        let files = [
            "a.lua",
            ".env",
            "data/secret",
            "secret/key",
            "../keys/id",
            "testbed/controller/tls/key.pem",
            "objects/lock",
            "objects/objects.0000000000000001",
            "target/CACHEDIR.TAG",
            "runs/old",
        ];
        let links =
            [("b.lua", "a.lua"), ("env", ".env"), ("key", "secret/key"), ("keys", "../keys"), ("up", "..")];
        let (sent, left) = chosen(&home(&files, &links, false), &[]);
        assert_eq!(sent, "a.lua b.lua data");
        assert_eq!(
            left,
            ".env:Hidden data/secret:OwnerOnly env:Link key:OwnerOnly keys:Link objects:Store secret:OwnerOnly \
             target:Cache testbed:Testbed up:Link"
        );
    }

    #[test]
    fn what_is_needed_goes_without_its_neighbours() {
        let files =
            ["a.lua", "token", "lib/b.lua", "lib/notes", "data/x/1", "../shared/c.lua", "../shared/key"];
        let home = home(&files, &[("shared", "../shared"), ("data/id", "../../shared/key")], true);
        let (sent, left) = chosen(&home, &["a.lua", "lib/b.lua", "data", "shared/c.lua"]);
        assert_eq!(sent, "a.lua data data/x data/x/1 lib lib/b.lua shared shared/c.lua");
        assert_eq!(left, "data/id:Link lib/notes:OwnerOnly shared/key:Link token:OwnerOnly");
    }

    #[test]
    fn a_word_that_names_a_testbed_does_not_send_its_keys() {
        let home = home(&["testbed/controller/tls/key.pem", "testbed/controller.log"], &[], false);
        assert_eq!(chosen(&home, &["testbed"]), (String::new(), "testbed:Testbed".to_owned()));
        let (sent, left) = chosen(&home, &["testbed/controller.log"]);
        assert_eq!((&*sent, &*left), ("testbed testbed/controller.log", "testbed/controller:Testbed"));
    }

    #[test]
    fn a_hidden_file_or_a_link_goes_if_it_is_named_but_a_cache_does_not() {
        let home =
            home(&[".settings", "../traces/day", "target/CACHEDIR.TAG"], &[("traces", "../traces")], false);
        let (sent, left) = chosen(&home, &[".settings", "traces", "target"]);
        assert_eq!((&*sent, &*left), (".settings traces traces/day", "target:Cache"));
    }

    #[test]
    fn a_folder_is_refused_from_the_first_byte_over_the_limit() {
        let home = home(&["big"], &[], false);
        let big = fs::File::options().write(true).open(home.path().join("study/big")).unwrap();
        big.set_len(MAX_BYTES).unwrap();
        assert_eq!(chosen(&home, &[]).0, "big");
        big.set_len(MAX_BYTES + 1).unwrap();
        let error = select(&home.path().join("study"), "runs".as_ref(), &BTreeSet::new()).unwrap_err();
        assert!(error.to_string().contains("exceeds 256 MiB at big"), "{error}");
    }

    #[test]
    fn a_loop_of_links_is_refused() {
        let home = home(&["a.lua"], &[("again", ".")], false);
        let error = select(&home.path().join("study"), "runs".as_ref(), &BTreeSet::new()).unwrap_err();
        assert!(error.to_string().contains("again leads to a folder that contains it"), "{error}");
    }
}
