//! Draws the overlay that a run exposed, into its results.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};

use splay_common::failure::{Failure, print_status};
use splay_overlay_svg::{Overlay, PictureKind};
use splay_reporters::views::VIEW_FILE;

/// Draws the requested pictures and prints their paths. Returns an exit status: 0 if all were drawn.
pub fn draw(folder: &Path, kinds: &[PictureKind]) -> u8 {
    let mut status = 0;
    for drawn in draw_all(folder, kinds) {
        match drawn {
            Ok((kind, path)) => print_status(&format!("{} drawn in {}", kind.name(), path.display())),
            Err(failure) => {
                status = failure.status();
                print_status(&failure.to_string());
            }
        }
    }
    status
}

/// Draws pictures into the folder of the results and returns their paths.
fn draw_all(folder: &Path, kinds: &[PictureKind]) -> Vec<Result<(PictureKind, PathBuf), Failure>> {
    if kinds.is_empty() {
        return Vec::new();
    }
    let file = folder.join(VIEW_FILE);
    let overlay = if file.exists() { read(&file) } else { Ok(Overlay::default()) };
    let overlay = match overlay {
        Ok(overlay) => overlay,
        Err(failure) => return vec![Err(failure)],
    };
    let one = |&kind: &PictureKind| {
        let text =
            splay_overlay_svg::draw(kind, &overlay).map_err(|source| Failure::Plot { kind, source })?;
        let path = folder.join(kind.file_name());
        write(&path, &text)?;
        Ok((kind, path))
    };
    kinds.iter().map(one).collect()
}

/// Reads the view.json of a run.
pub fn read(path: &Path) -> Result<Overlay, Failure> {
    let failed = |source| Failure::View { path: path.to_owned(), source };
    // SPLAY wrote it, so it may have any size. Parsing while reading stops early in a file that is something else.
    let file = File::open(path).map_err(failed)?;
    serde_json::from_reader(BufReader::new(file)).map_err(|error| failed(error.into()))
}

pub fn write(path: &Path, text: &str) -> Result<(), Failure> {
    fs::write(path, text).map_err(|source| Failure::Write { path: path.to_owned(), source })
}
