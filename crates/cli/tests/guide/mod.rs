//! Every command and every listing of the guide, run as its reader would. `GUIDE_TEST=nbd` runs
//! `nbd.md` only.
//!
//! A page is read from top to bottom in a folder of its own, where nothing is but `apps/` and what the
//! page has brought there:
//!
//! * a `lua`, `toml` or `csv` block that shows a whole file of `docs/code/` puts what it shows into the folder, as
//!   a reader saves it; a command further down must name it. An excerpt puts its whole file there.
//!   So does a link to it. `scripts/generate` keeps listings as the files are. A block after `<!-- file: NAME -->` is saved under that name;
//! * a `sh` block is run; its status must be 0, or what `sh,status=1` says;
//! * a `text` or `json` block right after it is what it prints (`transcript.rs` tells what may differ);
//!   `text,unordered`: in any order;
//! * `sh,needs=PROGRAM` and the output after it are passed over, with a notice, where the program is not
//!   installed; in CI it must be;
//! * a block of any of these kinds that is marked `not-run` is passed over, and a comment that begins with
//!   `<!-- Not run` must follow, which tells why.
//!
//! Of a page of the reference, the blocks before its first heading of the second level run.

mod lua_states;
mod page;
pub mod transcript;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use crate::support::{Outcome, Workspace, free_ports, is_installed};
use assert_cmd::Command;
use page::{Block, Page};

fn docs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").canonicalize().expect("docs")
}

/// Pages whose commands another test runs: those of a testbed, inside one (`testbed.rs`).
const ELSEWHERE: [&str; 1] = ["course/testbed.md"];

/// The guide consists of the pages that a reader follows from top to bottom. `link` is relative to docs/.
fn is_in_guide(link: &str) -> bool {
    ["course/", "tasks/", "services/", "operating/permanent-testbed.md"]
        .iter()
        .any(|start| link.starts_with(start))
}

/// The other pages of the guide, in the order of the book.
fn pages() -> Vec<Page> {
    let summary = fs::read_to_string(docs().join("SUMMARY.md")).expect("SUMMARY.md");
    let links = summary.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    links
        .filter(|link| is_in_guide(link) && !ELSEWHERE.contains(link))
        .map(|link| Page::read(&docs().join(link)))
        .collect()
}

#[test]
fn every_page_and_every_program_has_its_place() {
    let mut pages = pages();
    pages.extend(ELSEWHERE.map(|page| Page::read(&docs().join(page))));
    let mut paths: BTreeSet<PathBuf> = pages.iter().map(|page| page.path.clone()).collect();
    for page in &pages {
        let listed = page.blocks.iter().filter_map(|block| block.listing.clone().map(|listing| listing.file));
        // Pictures and what commands are given besides listings.
        let linked = page.links.iter().map(|link| page.path.with_file_name(link));
        paths.extend(listed.chain(linked).filter_map(|path| path.canonicalize().ok()));
    }
    let mut folders = Vec::from(["code", "course", "tasks", "services"].map(|folder| docs().join(folder)));
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).expect("a folder of the guide") {
            let path = entry.expect("readable").path();
            if path.is_dir() {
                folders.push(path);
            } else {
                assert!(paths.contains(&path), "no page shows {}", path.display());
            }
        }
    }
}

#[test]
fn every_command_of_the_course_has_its_output() {
    let index = fs::read_to_string(docs().join("README.md")).expect("the manual's index");
    let course = index.split("\n## ").find(|section| section.starts_with("Course")).expect("a course");
    for link in course.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
        let page = Page::read(&docs().join(link));
        for (index, block) in page.blocks.iter().enumerate() {
            let has_output =
                page.blocks.get(index + 1).is_some_and(|next| matches!(next.language(), "text" | "json"));
            assert!(block.language() != "sh" || block.has("not-run") || has_output, "{link}:{}", block.line);
        }
    }
}

/// Pages whose commands compute for half a minute.
const COSTLY: [&str; 2] = ["measuring", "propagation"];

#[test]
#[ignore = "full tier: runs in real time"]
fn the_guide_runs() {
    match selected() {
        Some(name) => run_pages(|page| page == name),
        None => run_pages(|page| !COSTLY.contains(&page)),
    }
}

/// These are written like pages, but are too detailed for a reader.
#[test]
#[ignore = "full tier: takes several seconds"]
fn the_guides_programs_withstand_faults_and_dishonest_students() {
    let sessions = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/guide/sessions");
    for name in ["grading.md", "rbd.md"] {
        run(&Page::read(&sessions.join(name))).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn the_costly_pages_of_the_guide_run() {
        super::run_pages(|page| super::COSTLY.contains(&page));
    }
}

/// Most pages wait. With all of them at once, those that compute delay the examples in real time by a second.
const PAGES_AT_ONCE: usize = 5;

fn run_pages(is_chosen: impl Fn(&str) -> bool) {
    let mut pages = pages();
    pages.retain(|page| page.path.file_stem().and_then(|stem| stem.to_str()).is_some_and(&is_chosen));
    assert!(!pages.is_empty(), "the guide has no such page");
    let waiting = Mutex::new(pages.into_iter());
    let next = || waiting.lock().expect("no thread panics with the lock").next();
    let read = || std::iter::from_fn(next).filter_map(|page| run(&page).err()).collect::<Vec<_>>();
    let failures: Vec<String> = std::thread::scope(|scope| {
        let readers: Vec<_> = (0..PAGES_AT_ONCE).map(|_| scope.spawn(read)).collect();
        readers.into_iter().flat_map(|thread| thread.join().expect("no page panics")).collect()
    });
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
}

/// The reference pages for users and operators, each with only the blocks of its first example.
fn reference_pages() -> Vec<Page> {
    const WITHOUT_EXAMPLE: [&str; 4] = ["applications", "figures", "glossary", "options"];
    let mut pages = Vec::new();
    let folders = ["reference", "operating"].map(|folder| fs::read_dir(docs().join(folder)).expect(folder));
    for entry in folders.into_iter().flatten() {
        let path = entry.expect("readable").path();
        if is_in_guide(&path.strip_prefix(docs()).expect("below docs/").to_string_lossy()) {
            continue;
        }
        let name = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".md"));
        if name.is_none_or(|name| {
            WITHOUT_EXAMPLE.contains(&name) || selected().is_some_and(|selected| selected != name)
        }) {
            continue;
        }
        let first_heading =
            fs::read_to_string(&path).expect("a page").lines().position(|line| line.starts_with("## "));
        let mut page = Page::read(&path);
        page.blocks.retain(|block| first_heading.is_none_or(|heading| block.line <= heading));
        assert!(page.blocks.iter().any(|block| block.language() == "sh"), "{}: no example", path.display());
        pages.push(page);
    }
    pages
}

#[test]
#[ignore = "full tier: runs in real time"]
fn each_page_of_the_reference_begins_with_an_example_that_runs() {
    let failures: Vec<String> = reference_pages().iter().filter_map(|page| run(page).err()).collect();
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
}

#[test]
fn the_rings_picture_is_drawn_again() {
    let workspace = Workspace::new();
    fs::copy(docs().join("code/ring/stabilize.lua"), workspace.path().join("stabilize.lua")).expect("there");
    let first_port = free_ports(8).to_string();
    let words = ["run", "stabilize.lua", "-n", "8", "--first-port", &first_port, "--plot", "ring"];
    Outcome::of(workspace.splay(&words)).ended(0);
    let shown = fs::read_to_string(docs().join("course/ring.svg")).expect("the guide's picture");
    for picture in [shown, workspace.read("runs/stabilize/latest/ring.svg")] {
        let tree = roxmltree::Document::parse(&picture).expect("well-formed");
        let nodes = tree.descendants().filter(|element| element.attribute("class") == Some("node")).count();
        assert_eq!(nodes, 8, "{picture}");
        let said =
            tree.descendants().find(|element| element.has_tag_name("desc")).and_then(|desc| desc.text());
        assert_eq!(said, Some("8 of 8 know the next on the ring"));
    }
}

/// Makes the folder in which a reader begins a page.
fn folder_for(page: &Page) -> Result<tempfile::TempDir, String> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    // Pages may name the checkout's applications.
    std::os::unix::fs::symlink(docs().join("../apps"), folder.path().join("apps"))
        .expect("its files are ours");
    // A reader copies the programs that the page links to.
    for link in page.links.iter().filter(|link| link.starts_with("../code/") && link.ends_with(".lua")) {
        let program = page.path.with_file_name(link);
        fs::copy(&program, folder.path().join(program.file_name().expect("a file")))
            .map_err(|error| format!("{}: {error}", program.display()))?;
    }
    Ok(folder)
}

/// Runs a page; an error tells the line and what is wrong with it.
fn run(page: &Page) -> Result<(), String> {
    let folder = folder_for(page)?;
    let splay = assert_cmd::cargo::cargo_bin("splay");
    let programs = splay.parent().expect("in a folder");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap_or_default());

    let mut output = None; // of the block before this one, if it was run
    let mut skipped = false; // the block before this one was
    for (index, block) in page.blocks.iter().enumerate() {
        let at = |what: String| format!("{}:{}: {what}", page.path.display(), block.line);
        if block.has("not-run") {
            if !block.after.starts_with("<!-- Not run") {
                return Err(at("not run, and the line after it does not say why".into()));
            }
            output = None;
            continue;
        }
        if let Some(program) = block.value("needs")
            && !is_installed(program)
        {
            skipped = true;
            continue;
        }
        if std::mem::take(&mut skipped) && matches!(block.language(), "text" | "json") {
            continue;
        }
        if let Some(name) = &block.saved_as {
            fs::write(folder.path().join(name), &block.text).map_err(|error| at(error.to_string()))?;
            continue;
        }
        match block.language() {
            "lua" | "toml" | "csv" => {
                put(page, index, folder.path()).map_err(at)?;
                output = None;
            }
            "sh" => output = Some(execute(block, folder.path(), &path).map_err(at)?),
            "text" | "json" => {
                let Some(printed) = output.take() else {
                    return Err(at("no command stands before this output".into()));
                };
                let matches = if block.has("unordered") {
                    transcript::same_lines(&block.text, &printed)
                } else {
                    transcript::same(&block.text, &printed)
                };
                if let Some(warning) = transcript::unshown_warning(&block.text, &printed) {
                    return Err(at(format!("the page doesn't show `{warning}`")));
                }
                let commands = &page.blocks[index - 1].text;
                let is_simulated = commands.contains("splay sim") && !commands.contains("splay run");
                if !matches || (is_simulated && transcript::other_time(&block.text, &printed).is_some()) {
                    return Err(at(format!("expected\n{}--- but it printed\n{printed}", block.text)));
                }
            }
            other => return Err(at(format!("a block of `{other}` is neither run nor marked `not-run`"))),
        }
    }
    Ok(())
}

/// The environment chooses which page runs, not how it does.
#[allow(clippy::disallowed_methods)]
fn selected() -> Option<String> {
    std::env::var("GUIDE_TEST").ok()
}

/// Puts the file of a listing into the folder.
fn put(page: &Page, index: usize, folder: &Path) -> Result<(), String> {
    let block = &page.blocks[index];
    let Some(listing) = &block.listing else {
        return Err("a listing that is no file of docs/code".into());
    };
    let current = fs::read_to_string(&listing.file).map_err(|error| format!("a listing's file: {error}"))?;
    if !current.contains(&block.text) || (!listing.part && current != block.text) {
        return Err("the listing is not what its file is; `./scripts/generate` writes it anew".into());
    }
    let name = listing.file.file_name().expect("a file").to_string_lossy().into_owned();
    let runs =
        |block: &Block| block.language() == "sh" && !block.has("not-run") && block.text.contains(&name);
    if !listing.part && !page.blocks[index..].iter().any(runs) {
        return Err(format!("no command below names {name}"));
    }
    fs::write(folder.join(&name), current).map_err(|error| format!("{name}: {error}"))
}

/// The output of a block of commands.
fn execute(block: &Block, folder: &Path, path: &str) -> Result<String, String> {
    let mut shell = Command::new("sh");
    shell.args(["-e", "-c", &format!("exec 2>&1\n{}", block.text)]);
    // Pages share the cores, so a command can take nearly as long as the whole test.
    shell.current_dir(folder).env("PATH", path).timeout(Duration::from_secs(200));
    let outcome = Outcome::of(shell);
    let expected = block.value("status").map_or(0, |status| status.parse().expect("status=NUMBER"));
    if outcome.status == Some(expected) {
        Ok(outcome.out)
    } else {
        Err(format!("{}--- ended with {:?} and printed\n{}", block.text, outcome.status, outcome.out))
    }
}
