//! `splay plot`: draws the overlay that instances of a finished run exposed.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, ValueHint};
use splay_common::failure::Failure;
use splay_engines::prompt::attach::socket;
use splay_engines::report::draw::{read, write};
use splay_overlay_svg::PictureKind;
use splay_reporters::views::{MAX_VIEWS_WITHOUT_PLOT, VIEW_FILE};

const EXAMPLES: &str = "\
Examples:
  splay sim chord -n 20 --plot ring
      draw the ring when the run finishes, and save it with the results
  splay plot chord
      redraw the latest run of chord in runs/
  splay plot runs/chord/latest graph -o chord.svg
      draw the same nodes and links as a graph, and write it to this file (- for standard output)

An application describes its overlay in a global table. Each field is either a value or a function
that is called when the instance exits. These functions must not wait:
  view = {
    id = function() return n.id end,        -- ring: a number, or decimal or hexadecimal digits
                                            --   [default: from the SHA-1 of the address]
    size = 2 ^ 40,                          -- ring: size of the ID space (or `bits = 160`)
    links = function() return { successor, { to = finger[2], kind = \"finger\" } } end,
    parent = function() return parent end,  -- tree: a node, nil at the root, false outside
    label = function() return state end,    -- a label next to the node
  }
A node is a table with ip and port. These values are saved in the run's view.json.

Exit status: 0 success, 2 usage error, 3 no such run, or its view.json is unreadable, 6 the
instances published nothing for this kind of picture, or the file can't be written.";

/// Draw the overlay of a finished run as SVG.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct PlotArgs {
    /// The run to draw: its results folder (such as runs/chord/latest), its view.json, or an application's
    /// name for that application's latest run.
    #[arg(value_name = "RUN", value_hint = ValueHint::AnyPath)]
    run: PathBuf,
    /// Kind of picture [default: the first that the application declares fields for].
    #[arg(value_name = "KIND", value_enum)]
    kind: Option<PictureKind>,
    /// Write the picture to this file, or `-` for standard output [default: KIND.svg in the results].
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Look for runs in this folder.
    #[arg(long = "results", value_name = "DIR", default_value = "runs")]
    #[arg(value_hint = ValueHint::DirPath)]
    runs: PathBuf,
}

/// Draws one picture and prints its path.
pub fn execute(args: PlotArgs) -> Result<ExitCode, Failure> {
    let file = find_view_file(&args.runs, args.run)?;
    let overlay = read(&file)?;
    let kind = args.kind.unwrap_or_else(|| PictureKind::of(&overlay));
    let text = splay_overlay_svg::draw(kind, &overlay).map_err(|source| Failure::Plot { kind, source })?;
    let path = args.output.unwrap_or_else(|| file.with_file_name(kind.file_name()));
    if path == Path::new("-") {
        io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
        return Ok(ExitCode::SUCCESS);
    }
    write(&path, &text)?;
    writeln!(io::stdout(), "{}", path.display()).map_err(Failure::Output)?;
    Ok(ExitCode::SUCCESS)
}

/// The path of view.json for a run, or the file that the user named.
fn find_view_file(runs: &Path, run: PathBuf) -> Result<PathBuf, Failure> {
    let within = run.join(VIEW_FILE);
    if within.is_file() {
        return Ok(within);
    }
    if run.extension().is_some_and(|ending| ending == "json") {
        return Ok(run);
    }
    let run = socket::find_run(runs, Some(&run))?;
    let file = run.join(VIEW_FILE);
    if file.is_file() {
        Ok(file)
    } else {
        Err(Failure::NothingShown { why: explain_missing_view(&run), run })
    }
}

/// Explains why a run has no view.json.
fn explain_missing_view(run: &Path) -> String {
    let options = fs::read(run.join("options.json")).unwrap_or_default();
    let options: serde_json::Value = serde_json::from_slice(&options).unwrap_or_default();
    let many = options["instances"].as_u64().is_some_and(|count| count > u64::from(MAX_VIEWS_WITHOUT_PLOT));
    if many && options["plot"].as_array().is_some_and(Vec::is_empty) {
        return format!("views of more than {MAX_VIEWS_WITHOUT_PLOT} instances are kept only with --plot");
    }
    if !run.join("summary.json").is_file() {
        return "the run hasn't finished, or was aborted".to_owned();
    }
    "the application sets no global `view`".to_owned()
}
