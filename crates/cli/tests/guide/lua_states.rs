//! Runs the manual's simulations with separate Lua states and with a shared one, and requires the same output.
//!
//! Nearly all of them are small, so they would otherwise never meet the shared state that large runs use. A script named `splay`
//! adds the option to each command, and experiment files get the corresponding key.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::page::{Block, Page};
use super::{COSTLY, execute, folder_for, pages, put, reference_pages, selected, transcript};

/// The commands that simulate. `splay test` and `splay bench` have no choice of Lua states.
const SIMULATING: [&str; 5] =
    ["splay sim", "splay hunt", "splay explore", "splay replay", "splay experiment"];

/// Blocks that contain one of these are left out.
const EXCEPTIONS: [&str; 5] = [
    // These use real sockets.
    "splay run",
    "splay up",
    "splay submit",
    // It needs separate states.
    "--sandbox",
    // It reports real time.
    "--profile",
];

fn is_compared(block: &Block) -> bool {
    block.language() == "sh"
        && !block.has("not-run")
        && SIMULATING.iter().any(|command| block.text.contains(command))
        && !EXCEPTIONS.iter().any(|words| block.text.contains(words))
}

/// Returns the line and the output of each block that is compared.
fn simulate(page: &Page, mode: &str) -> Result<Vec<(usize, String)>, String> {
    let folder = folder_for(page)?;
    let programs = tempfile::tempdir().expect("a temporary folder");
    let splay = assert_cmd::cargo::cargo_bin("splay");
    let script = format!(
        "#!/bin/sh
         command=$1
         shift
         case $command in
           sim) set -- --lua-states={mode} \"$@\" ;;
           # With more jobs, the number of runs that finish after a violation varies.
           hunt | explore) set -- --lua-states={mode} --jobs=1 \"$@\" ;;
         esac
         exec '{}' \"$command\" \"$@\"\n",
        splay.display()
    );
    let wrapper = programs.path().join("splay");
    fs::write(&wrapper, script).unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", programs.path().display(), std::env::var("PATH").unwrap());

    let mut outputs = Vec::new();
    for (index, block) in page.blocks.iter().enumerate() {
        let at = |what: String| format!("{}:{}, {mode}: {what}", page.path.display(), block.line);
        if let Some(name) = &block.saved_as {
            fs::write(folder.path().join(name), &block.text).unwrap();
        } else if block.listing.is_some() {
            put(page, index, folder.path()).map_err(at)?;
        } else if is_compared(block) {
            choose_mode_of_experiments(folder.path(), mode);
            outputs.push((block.line, execute(block, folder.path(), &path).map_err(at)?));
        }
    }
    Ok(outputs)
}

fn choose_mode_of_experiments(folder: &std::path::Path, mode: &str) {
    let key = format!("lua_states = \"{mode}\"\n");
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "toml") {
            let text = fs::read_to_string(&path).unwrap();
            if !text.starts_with(&key) {
                fs::write(&path, format!("{key}{text}")).unwrap();
            }
        }
    }
}

fn is_run_identifier(word: &str) -> bool {
    word.strip_suffix(':').is_some_and(|id| id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Removes the mode itself, real times and the names of results folders. Virtual times and recordings' hashes remain.
fn comparable(output: &str) -> Vec<String> {
    const REAL_SECONDS_COLUMN: usize = 3;
    let mut lines = Vec::new();
    let mut is_in_table_of_seeds = false;
    for line in output.lines() {
        let is_progress = line.starts_with("splay: after ") && !line.contains("decisions");
        if is_progress || line.contains(" of virtual time in ") {
            continue;
        }
        let line = line.replace(" --lua-states shared", "").replace(" --lua-states separate", "");
        let mut words: Vec<&str> = line.split([' ', '/']).filter(|word| !word.is_empty()).collect();
        words.retain(|word| !transcript::is_run_folder(word));
        // A run's identifier is a hash of its options, including the mode.
        words.retain(|word| !is_run_identifier(word));
        if is_in_table_of_seeds && words.first().is_some_and(|seed| seed.parse::<u64>().is_ok()) {
            words.remove(REAL_SECONDS_COLUMN);
        } else {
            is_in_table_of_seeds = words.starts_with(&["seed", "status"]);
        }
        lines.push(words.join(" "));
    }
    lines
}

/// Returns the number of blocks that were compared.
fn compare(page: &Page) -> Result<usize, String> {
    let (separate, shared) = (simulate(page, "separate")?, simulate(page, "shared")?);
    for ((line, one), (_, other)) in separate.iter().zip(shared) {
        if comparable(one) != comparable(&other) {
            return Err(format!("{}:{line}: separate:\n{one}--- shared:\n{other}", page.path.display()));
        }
    }
    Ok(separate.len())
}

fn compare_pages(are_costly: bool) {
    let mut failures = Vec::new();
    let mut compared = 0;
    for page in pages().into_iter().chain(reference_pages()) {
        let name = page.path.file_stem().unwrap().to_str().unwrap();
        let is_chosen = selected().map_or(COSTLY.contains(&name) == are_costly, |wanted| wanted == name);
        if is_chosen {
            match compare(&page) {
                Ok(blocks) => compared += blocks,
                Err(failure) => failures.push(failure),
            }
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
    assert!(compared > 0, "no page has a simulation");
}

#[test]
#[ignore = "full tier: slow"]
fn the_manuals_simulations_are_equal_in_both_kinds_of_state() {
    compare_pages(false);
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn the_costly_pages_are_equal_in_both_kinds_of_state() {
        super::compare_pages(true);
    }
}
