//! Explains the fault language in the terminal. The text is the manual's page, so the two can't disagree.

const PAGE: &str = include_str!("../../../../../docs/reference/faults.md");

/// Returns the whole page for `faults`. For a keyword such as `partition`, returns the first section that has an example of it.
pub(super) fn describe(name: &str) -> Option<String> {
    if let "fault" | "faults" = name {
        return Some(without_markup(PAGE));
    }
    let section = PAGE.split("\n## ").skip(1).find(|section| keywords(section).any(|word| word == name))?;
    Some(format!("{}\nFor the whole language, see `splay doc faults`.\n", without_markup(section)))
}

/// The words in a section's example scripts.
fn keywords(section: &str) -> impl Iterator<Item = &str> {
    let scripts = section
        .split("```")
        .filter_map(|block| block.strip_prefix("faults\n").or(block.strip_prefix("churn\n")));
    scripts.flat_map(str::lines).flat_map(|rule| rule.split_whitespace().take_while(|word| *word != "#"))
}

/// Indents code blocks, and removes comments and the targets of links.
fn without_markup(markdown: &str) -> String {
    let (mut text, mut is_code) = (String::new(), false);
    for mut line in markdown.lines().filter(|line| !line.starts_with("<!--")) {
        if line.starts_with("```") {
            is_code = !is_code;
        } else if is_code {
            text.extend(["    ", line, "\n"]);
        } else {
            while let Some((start, target)) = line.split_once("](")
                && let Some((before, label)) = start.rsplit_once('[')
                && let Some((_, after)) = target.split_once(')')
            {
                text.extend([before, label]);
                line = after;
            }
            text.extend([line, "\n"]);
        }
    }
    text
}
