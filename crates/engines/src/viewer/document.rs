//! Puts data, style and modules into one HTML file.

use std::path::Path;

use crate::failure::Failure;

/// The modules in the order of their use. They have no build step: their imports and exports are dropped, so names at
/// their top level are unique.
const MODULES: [&str; 10] = [
    include_str!("assets/run.js"),
    include_str!("assets/words.js"),
    include_str!("assets/story.js"),
    include_str!("assets/time.js"),
    include_str!("assets/overlay.js"),
    include_str!("assets/diagram.js"),
    include_str!("assets/crowd.js"),
    include_str!("assets/panel.js"),
    include_str!("assets/served.js"),
    include_str!("assets/main.js"),
];

const PAGE: &str = include_str!("assets/page.html");
const STYLE: &str = include_str!("assets/style.css");

/// Returns the page of some runs, each given as JSON. Texts of programs stay inside the JSON, in which no `<` remains.
pub fn page(name: &str, runs: &[String]) -> String {
    fill(name, runs, "[]", "")
}

/// Returns the page of a server, which may ask it. `branches` are the titles of all other runs.
pub fn served_page(name: &str, runs: &[String], branches: &[&str]) -> String {
    let branches = serde_json::to_string(branches).expect("texts always have a JSON form");
    fill(name, runs, &branches, "; connect-src 'self'")
}

fn fill(name: &str, runs: &[String], branches: &str, policy: &str) -> String {
    let inert = |json: &str| json.replace('<', "\\u003c");
    let title: String = name.chars().filter(|letter| !"<>&\"".contains(*letter)).collect();
    // The data come last, because they may contain anything.
    let frame = PAGE.replace("{{title}}", &title).replace("{{connect}}", policy).replace("/*style*/", STYLE);
    let frame = frame.replace("/*script*/", &script());
    let (head, rest) = frame.split_once("/*branches*/").expect("the page has a place for its branches");
    let (middle, end) = rest.split_once("/*data*/").expect("the page has a place for its data");
    [head, &inert(branches), middle, &inert(&format!("[{}]", runs.join(","))), end].concat()
}

/// Joins the modules.
fn script() -> String {
    let lines = MODULES.iter().flat_map(|module| module.lines()).filter(|line| !line.starts_with("import "));
    lines.map(|line| line.strip_prefix("export ").unwrap_or(line)).flat_map(|line| [line, "\n"]).collect()
}

/// Writes the page of a run, given its data.
pub fn write_page(path: &Path, name: &str, data: &str) -> Result<(), Failure> {
    let page = page(name, &[data.to_owned()]);
    std::fs::write(path, page).map_err(|source| Failure::Write { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_programs_cannot_end_the_data() {
        let page = page("a<b>", &[r#"{"line":"</script><img onerror=alert(1)>"}"#.to_owned()]);
        assert_eq!(page.matches("</script>").count(), 3);
        assert!(page.contains(r"\u003c/script>\u003cimg"));
        assert!(page.contains("<title>ab"));
    }

    #[test]
    fn modules_are_joined() {
        let script = script();
        assert!(!script.contains("\nimport ") && !script.contains("\nexport "));
        let mut names: Vec<&str> = script
            .lines()
            .filter_map(|line| {
                ["class ", "function ", "const "].iter().find_map(|word| line.strip_prefix(word))
            })
            .filter_map(|rest| rest.split(|letter: char| !letter.is_alphanumeric()).next())
            .filter(|name| !name.is_empty())
            .collect();
        names.sort_unstable();
        let count = names.len();
        names.dedup();
        assert_eq!(names.len(), count, "two modules have a top-level name in common");
    }
}
