//! The applications that come with the command. [`program`] resolves the program argument of every command: a
//! file, or the name of one of these.
//!
//! Runs find them in [`BUNDLED`], which is the same path for every user. Commands that need real folders, such as those that run a
//! bundled experiment, get a copy [in the user's cache](on_disk).

mod contents;

use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use clap::builder::{PathBufValueParser, TypedValueParser};
pub use splay_files::bundled::path_in_apps;
use splay_files::bundled::{self, BUNDLED};
use splay_model::similarity::most_similar;
use splay_runtime::registry::bundled_files;
pub use splay_runtime::registry::{bundled_file as file, bundled_module as module};
use splay_runtime::requires::{module_files, required};

use contents::{APPLICATIONS, FIGURE_FILES, digest};

/// Files that load an application without `require`: as the default of `over`, or as an experiment's program.
const NAMED_IN_SETTINGS: [(&str, &str); 4] = [
    ("gossipsub.lua", "cyclon"),
    ("rumor.lua", "cyclon"),
    ("plumtree.lua", "hyparview"),
    ("pbft/throughput.toml", "hotstuff"),
];

/// An application that comes with the command.
#[derive(Debug)]
pub struct Application {
    /// The file name without its extension.
    pub name: &'static str,
    pub source: &'static str,
}

/// A file in the folder of an application: an experiment that repeats a figure of its paper, or something that it reads.
#[derive(Debug)]
pub struct FigureFile {
    /// Path in the folder of all applications, such as `chord/path-length.toml`.
    pub name: &'static str,
    pub content: &'static [u8],
}

/// Returns all applications, sorted by name.
pub fn all() -> &'static [Application] {
    &APPLICATIONS
}

/// Finds an application by its name.
pub fn find(name: &str) -> Option<&'static Application> {
    APPLICATIONS.binary_search_by_key(&name, |application| application.name).ok().map(|at| &APPLICATIONS[at])
}

/// Returns a note if a bare name such as `chord` has selected the bundled application, although there is a different `chord.lua` here.
pub fn note_on_unused_copy(app: &Path) -> Option<String> {
    let name = path_in_apps(app)?;
    let differs = fs::read(name).ok()? != file(name)?;
    differs.then(|| format!("running the bundled application; to run your own file, write {name}"))
}

/// Returns names of applications that are similar to an unknown name.
pub fn similar_names(name: &str) -> Vec<&'static str> {
    let names = || APPLICATIONS.iter().map(|application| application.name);
    let parts = |part: &&str| name.len() > 2 && (part.contains(name) || name.contains(*part));
    let mut found: Vec<&str> = most_similar(name, names()).into_iter().chain(names().filter(parts)).collect();
    found.sort_unstable();
    found.dedup();
    found
}

/// Returns advice for the error message about a missing program file.
pub fn advice(path: &Path) -> String {
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    // The documents name applications by their files in the checkout.
    if path.strip_prefix("apps").unwrap_or(path).components().count() != 1
        || path.with_extension("lua").is_file()
    {
        return String::new();
    }
    match (path.extension().is_some(), find(&name)) {
        (true, Some(_)) => format!("; `{name}`, without .lua, is the bundled application"),
        (true, None) => String::new(),
        (false, _) => match &similar_names(&name)[..] {
            [] => {
                "; there's no bundled application with this name either (`splay apps` lists them)".to_owned()
            }
            near => {
                format!("; did you mean the application {}? (`splay apps` lists them)", near.join(" or "))
            }
        },
    }
}

impl Application {
    /// The comment at the beginning of the file, as paragraphs.
    fn paragraphs(&self) -> impl Iterator<Item = String> {
        let comment = self.source.lines().map_while(|line| line.strip_prefix("--"));
        let text = comment.map(str::trim).collect::<Vec<_>>().join("\n");
        text.split("\n\n").map(|paragraph| paragraph.replace('\n', " ")).collect::<Vec<_>>().into_iter()
    }

    /// The first sentence of the header.
    pub fn summary(&self) -> String {
        self.paragraphs().next().unwrap_or_default()
    }

    /// The paper that it implements: authors, title, place and year.
    pub fn paper(&self) -> Option<String> {
        let text = self.paragraphs().nth(1)?;
        let title = text.find('"')?;
        let after = title + 1 + text[title + 1..].find('"')?;
        let year =
            text.as_bytes()[after..].windows(4).position(|four| four.iter().all(u8::is_ascii_digit))?;
        Some(text[..after + year + 4].to_owned())
    }

    /// The text between the paper and the first field: which parts it implements, and what it adds or leaves out.
    pub fn scope(&self) -> Option<String> {
        let is_prose = |text: &String| !text.starts_with("Run:") && !text.starts_with("Interface:");
        let text = self.paragraphs().skip(1).take_while(is_prose).collect::<Vec<_>>().join(" ");
        let after_paper = text.strip_prefix(&self.paper()?)?;
        Some(after_paper.split_once(". ")?.1.to_owned())
    }

    /// The lines of a field such as `Parameters`, from its header or from that of its demonstration.
    pub fn field(&self, name: &str) -> Vec<&'static str> {
        let demo = file(&format!("{}/demo.lua", self.name)).and_then(|demo| str::from_utf8(demo).ok());
        let header = |source: &'static str| source.lines().map_while(|line| line.strip_prefix("--"));
        let start = format!(" {name}: ");
        let mut lines = [self.source]
            .into_iter()
            .chain(demo)
            .flat_map(header)
            .skip_while(|line| !line.starts_with(&start));
        let Some(first) = lines.next() else { return Vec::new() };
        let indent = start.len();
        // The next field begins at the margin.
        let rest = lines.take_while(|line| line.get(..indent).is_some_and(|margin| margin.trim().is_empty()));
        std::iter::once(first).chain(rest).map(|line| line.get(indent..).unwrap_or_default()).collect()
    }

    /// The files of its figures.
    pub fn files(&self) -> impl Iterator<Item = &'static FigureFile> {
        let is_own =
            |file: &&FigureFile| file.name.split_once('/').is_some_and(|(folder, _)| folder == self.name);
        FIGURE_FILES.iter().filter(is_own)
    }

    /// The experiments among its files: the name of each, and the first paragraph of its comment.
    pub fn figures(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.files().filter_map(|file| {
            let name = file.name.strip_suffix(".toml")?;
            let text = std::str::from_utf8(file.content).ok()?;
            let comment = text.lines().map_while(|line| line.strip_prefix('#').map(str::trim));
            Some((name, comment.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")))
        })
    }

    /// The paths in apps/ of everything that it and its experiments load, starting with its main file.
    pub fn needed_files(&self) -> Vec<String> {
        let mut paths = vec![format!("{}.lua", self.name)];
        paths.extend(self.files().map(|file| file.name.to_owned()));
        let mut next = 0;
        while let Some(path) = paths.get(next) {
            let source = if path.ends_with(".lua") { file(path) } else { None };
            let mut modules = required(source.unwrap_or_default()).names;
            modules.extend(
                NAMED_IN_SETTINGS.iter().filter(|(user, _)| user == path).map(|(_, name)| name.to_string()),
            );
            for [path, ..] in modules.iter().map(|name| module_files(name)) {
                if file(&path).is_some() && !paths.contains(&path) {
                    paths.push(path);
                }
            }
            next += 1;
        }
        paths
    }
}

/// Returns the path of an experiment that comes with an application, such as `chord/path-length`. `None`: there is no such.
pub fn figure(name: &Path) -> Result<Option<PathBuf>, String> {
    let wanted = name.with_extension("toml");
    let found = FIGURE_FILES.iter().find(|file| Path::new(file.name) == wanted);
    found.map(|file| Ok(folder()?.join(file.name))).transpose()
}

/// Returns advice for the error message about a missing experiment.
pub fn advice_about_figure(name: &Path) -> String {
    let all = || FIGURE_FILES.iter().filter_map(|file| file.name.strip_suffix(".toml"));
    let name = name.with_extension("").to_string_lossy().into_owned();
    let own: Vec<&str> = all().filter(|figure| figure.split('/').next() == name.split('/').next()).collect();
    match (most_similar(&name, all()), own.is_empty()) {
        (Some(near), _) => format!("; did you mean {near}?"),
        (None, false) => format!("; there is {}", own.join(", ")),
        (None, true) => String::new(),
    }
}

/// Parses a program argument. A file of that name comes before an application that is shipped.
pub fn program() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(resolve)
}

/// As [`program`], for a command that also looks at the folders around a file.
pub fn program_on_disk() -> impl TypedValueParser<Value = PathBuf> {
    program().try_map(on_disk)
}

/// Returns the path under which a run finds a program argument, see [`program`].
pub fn resolve(path: PathBuf) -> PathBuf {
    // A folder is no program, and the figures of an application are in a folder of its name.
    match path.to_str().and_then(find).filter(|_| !path.exists() || path.is_dir()) {
        Some(application) => path_of(application.name).with_extension("lua"),
        None => path_in_apps(&path).map(path_of).unwrap_or(path),
    }
}

/// The path under which a run finds a file of apps/.
pub fn path_of(path_in_apps: &str) -> PathBuf {
    Path::new(BUNDLED).join(path_in_apps)
}

/// The path of a bundled file's copy in the cache. Any other path stays as it is.
pub fn on_disk(path: PathBuf) -> Result<PathBuf, String> {
    match path.strip_prefix(BUNDLED) {
        Ok(within) => Ok(folder()?.join(within)),
        Err(_) => Ok(path),
    }
}

/// The argument that selects a program: its path, or the name of a shipped application.
pub fn argument_of(path: &Path) -> String {
    let name = shipped_name(path).map(str::to_owned);
    name.unwrap_or_else(|| path.display().to_string())
}

/// Describes a program for reports.
pub fn describe(path: &Path) -> String {
    match shipped_name(path) {
        Some(name) => format!("{name}, shipped with splay {}", env!("CARGO_PKG_VERSION")),
        None => path.display().to_string(),
    }
}

/// Removes the folder of the shipped applications from a text that others will read.
pub fn without_folder(text: String) -> String {
    text.replace(&format!("{BUNDLED}/"), "")
}

fn shipped_name(path: &Path) -> Option<&'static str> {
    let name = path_in_apps(path)?.strip_suffix(".lua")?;
    find(name).map(|application| application.name)
}

/// The copy of apps/ in the cache, once this process has needed it.
static FOLDER: OnceLock<Result<PathBuf, String>> = OnceLock::new();

fn folder() -> Result<&'static Path, String> {
    let found = FOLDER.get_or_init(|| {
        let caches = crate::xdg::cache_folder()
            .filter(|folder| folder.is_absolute())
            .map(|folder| folder.join("splay"));
        let user = rustix::process::getuid().as_raw();
        let temporary = std::env::temp_dir().join(format!("splay-{user}"));
        let mut last = String::new();
        for parent in caches.into_iter().chain([temporary]) {
            let folder = parent.join(format!("applications-{:016x}", digest(bundled_files())));
            match store(&folder) {
                Ok(()) => {
                    bundled::note_copy(&folder);
                    return Ok(folder);
                }
                Err(error) => last = format!("cannot write {}: {error}", folder.display()),
            }
        }
        Err(last)
    });
    found.as_deref().map_err(Clone::clone)
}

/// Writes the applications that are missing or changed.
fn store(folder: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    // Another user's folder could change under a program.
    if fs::metadata(folder)?.uid() != rustix::process::getuid().as_raw() {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "the folder belongs to another user"));
    }
    for &(name, content) in bundled_files() {
        let path = folder.join(name);
        if fs::read(&path).is_ok_and(|bytes| bytes == content) {
            continue;
        }
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent)?;
        }
        // A complete file replaces the old one, because other commands may read it.
        let aside = folder.join(format!(".{}-{}", name.replace('/', "-"), std::process::id()));
        fs::write(&aside, content)?;
        fs::rename(&aside, &path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_has_a_summary_and_most_a_paper() {
        for application in all() {
            let summary = application.summary();
            assert!(summary.len() > 20 && summary.ends_with('.'), "{}: {summary}", application.name);
        }
        let chord = find("chord").expect("shipped");
        assert!(chord.summary().starts_with("Chord, a ring of nodes "), "{}", chord.summary());
        let paper = chord.paper().expect("a paper");
        assert!(
            paper.starts_with("I. Stoica et al., \"Chord: ") && paper.ends_with(" 11(1), 2003"),
            "{paper}"
        );
        let parameters = chord.field("Parameters");
        assert!(parameters.iter().any(|line| line.starts_with("timeout=")), "{parameters:?}");
        assert!(!parameters.iter().any(|line| line.contains("Prints")), "{parameters:?}");
        let papers = all().iter().filter(|application| application.paper().is_some()).count();
        assert!(papers >= 18, "{papers}");
    }

    #[test]
    fn the_scope_has_everything_that_is_left_out() {
        for application in all().iter().filter(|application| application.paper().is_some()) {
            let scope = application.scope().unwrap_or_default();
            for label in ["Left out:", "Added:"] {
                let is_declared = application.paragraphs().any(|text| text.contains(label));
                assert_eq!(scope.contains(label), is_declared, "{}: {scope}", application.name);
            }
        }
    }

    #[test]
    fn modules_come_with_those_that_require_them() {
        let main_files = |name| {
            let mut paths = find(name).expect("shipped").needed_files();
            paths.retain(|path| !path.contains('/'));
            paths.sort_unstable();
            paths
        };
        assert_eq!(main_files("splitstream"), ["pastry.lua", "scribe.lua", "splitstream.lua"]);
        assert_eq!(main_files("chord"), ["chord.lua"]);
    }

    #[test]
    fn names_that_are_meant() {
        assert_eq!(similar_names("chrod"), ["chord"]);
        assert_eq!(similar_names("stream"), ["splitstream"]);
        assert_eq!(similar_names("quux"), [""; 0]);
    }

    #[test]
    fn stored_files_are_those_that_are_shipped() {
        let place = tempfile::tempdir().unwrap();
        let folder = place.path().join("deep/er");
        store(&folder).unwrap();
        fs::write(folder.join("chord.lua"), "changed").unwrap();
        store(&folder).unwrap();
        assert_eq!(fs::read_to_string(folder.join("chord.lua")).unwrap(), find("chord").unwrap().source);
        let folders = all().iter().filter(|application| application.files().next().is_some()).count();
        assert_eq!(
            fs::read_dir(&folder).unwrap().count(),
            all().len() + folders + 2,
            "with bench/ and traffic/"
        );
        for file in FIGURE_FILES.iter() {
            assert_eq!(fs::read(folder.join(file.name)).unwrap(), file.content, "{}", file.name);
        }
    }
}
