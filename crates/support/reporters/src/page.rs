//! The stylesheet that all of SPLAY's pages share, and the frame of a report. A report is a single file that works offline.

use splay_overlay_svg::svg::escape;

pub const STYLE: &str = include_str!("page.css");

/// What the cells of a report's tables contain, which decides how they are aligned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cells {
    Text,
    Numbers,
}

/// A complete page. `kind` says what sort of report it is, and `body` is HTML.
pub fn report(kind: &str, title: &str, cells: Cells, body: &str) -> String {
    let (title, class) = (escape(title), if cells == Cells::Numbers { " numbers" } else { "" });
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>{title}</title>\n<style>\n{STYLE}</style>\n\
         <header><span class=\"product\">SPLAY</span><span class=\"dim\">{kind}</span></header>\n\
         <main class=\"page report{class}\">\n<h1>{title}</h1>\n{body}</main>\n"
    )
}
