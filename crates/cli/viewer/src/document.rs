//! Puts data, style and modules into one HTML file. The modules stay as they are: an import map leads from their names to
//! their sources.

use std::path::Path;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::{Map, json};
use splay_reporters::results::WriteError;

use super::PageData;

macro_rules! modules {
    ($($name:literal)*) => {
        &[$(($name, include_str!(concat!("../page/src/", $name, ".js")))),*]
    };
}

/// Names and sources. They import each other as `#name`.
const MODULES: &[(&str, &str)] = modules!(
    "app" "canvas" "census" "charts" "completion" "controls" "data" "diagram" "dom" "format" "labels" "layout" "legend"
    "lists" "main" "map" "map-layouts" "messages" "names" "overlay" "panel" "panel-message" "panel-node" "panel-run"
    "panel-tree" "player" "questions" "rows" "run" "scene" "search" "server" "sorted" "strip" "styles" "summary"
    "time-axis" "timeline" "tree" "zoom"
);

const PAGE: &str = include_str!("../page/page.html");
const STYLE: &str = include_str!("../page/style.css");

/// Returns the page of a server, which may ask it. `branches` are the titles of all other runs.
pub fn served_page(name: &str, runs: &[&PageData], branches: &[&str]) -> String {
    let runs: Vec<&str> = runs.iter().map(|run| &run.json[..]).collect();
    fill(name, &runs, branches, "; connect-src 'self'")
}

/// Writes the page of a run.
pub fn write_page(path: &Path, name: &str, data: &PageData) -> Result<(), WriteError> {
    std::fs::write(path, fill(name, &[&data.json], &[], ""))
        .map_err(|source| WriteError { path: path.to_owned(), source })
}

/// Texts of programs stay inside the JSON, in which no `<` remains.
fn fill(name: &str, runs: &[&str], branches: &[&str], policy: &str) -> String {
    let data = format!(r#"{{"branches":{},"runs":[{}]}}"#, json!(branches), runs.join(","));
    let title: String = name.chars().filter(|letter| !"<>&\"".contains(*letter)).collect();
    let values = [
        ("{{connect}}", policy),
        ("{{title}}", &title),
        ("/* shared style */", splay_reporters::page::STYLE),
        ("/* style */", STYLE),
        ("{{imports}}", &import_map()),
        ("{{data}}", &data.replace('<', "\\u003c")),
    ];
    // One pass, because a value may contain the mark of another.
    let (mut page, mut rest) = (String::new(), PAGE);
    for (mark, value) in values {
        let (before, after) = rest.split_once(mark).expect("the page has its marks in this order");
        page.extend([before, value]);
        rest = after;
    }
    page + rest
}

fn import_map() -> String {
    let import = |(name, source): &(&str, &str)| (format!("#{name}"), data_url(name, source).into());
    json!({ "imports": Map::from_iter(MODULES.iter().map(import)) }).to_string()
}

/// The address has the source itself. Its last line names it in a browser's error messages.
fn data_url(name: &str, source: &str) -> String {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%').add(b'#').add(b'?').add(b'<');
    let source = format!("{source}//# sourceURL={name}.js");
    format!("data:text/javascript;charset=utf-8,{}", utf8_percent_encode(&source, ESCAPED))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn texts_of_programs_cannot_end_the_data() {
        let data = r#"{"line":"</script><img onerror=alert(1)>"}"#;
        let page = fill("a<b>/* style */", &[data], &["</script>"], "");
        assert_eq!(page.matches("</script>").count(), 3);
        assert!(page.contains(r"\u003c/script>\u003cimg"));
        assert!(page.contains("<title>ab/* style */"));
    }

    #[test]
    fn the_page_has_every_module() {
        let files = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("page/src")).unwrap();
        let files: BTreeSet<String> =
            files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
        assert_eq!(files, MODULES.iter().map(|(name, _)| format!("{name}.js")).collect());
    }
}
