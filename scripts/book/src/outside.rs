//! Links from the documents to other files of the repository. The book gets copies of them as text, so it works anywhere.

use std::fs;
use std::path::{Component, Path, PathBuf};
use std::sync::mpsc::Sender;

use mdbook_driver::book::Book;
use mdbook_driver::errors::Result;
use mdbook_preprocessor::{Preprocessor, PreprocessorContext};

/// Turns relative links that leave the book into links to copies, and sends the paths of their files.
pub struct OutsideLinks(pub Sender<PathBuf>);

impl Preprocessor for OutsideLinks {
    fn name(&self) -> &str {
        "outside-links"
    }

    fn run(&self, _: &PreprocessorContext, mut book: Book) -> Result<Book> {
        let docs = Path::new("docs");
        book.for_each_chapter_mut(|chapter| {
            if let Some(source) = &chapter.source_path {
                let folder = docs.join(source.parent().unwrap_or(Path::new("")));
                chapter.content = rewrite(&chapter.content, &folder, docs, &self.0);
            }
        });
        Ok(book)
    }
}

/// Browsers show a file with this ending, and do not download it.
fn copy_of(path: &Path) -> String {
    format!("sources/{}.txt", path.to_string_lossy().trim_end_matches(".md"))
}

/// Copies a file of the repository into the built book. A folder becomes the list of its files.
pub fn copy(repository: &Path, path: &Path, book: &Path) -> Result<()> {
    let (source, copy) = (repository.join(path), book.join(copy_of(path)));
    let text = match fs::read_dir(&source) {
        Ok(entries) => {
            let mut names: Vec<_> =
                entries.flatten().map(|entry| path.join(entry.file_name()).display().to_string()).collect();
            names.sort();
            names.join("\n")
        }
        Err(_) => fs::read_to_string(&source)?,
    };
    fs::create_dir_all(copy.parent().expect("it is in the book"))?;
    // The byte order mark tells the encoding.
    Ok(fs::write(copy, format!("\u{feff}{text}"))?)
}

/// The text with each link to a file outside `book`, or to a README in it, replaced. `folder` is where the text's file is;
/// both are relative to the repository.
fn rewrite(text: &str, folder: &Path, book: &Path, linked: &Sender<PathBuf>) -> String {
    let mut out = String::with_capacity(text.len());
    let mut in_code = false;
    for line in text.split_inclusive('\n') {
        if line.trim_start().starts_with("```") {
            in_code = !in_code;
        }
        let mut rest = line;
        while let Some((before, after)) = rest.split_once("](").filter(|_| !in_code) {
            let (target, end) = after.split_once(')').unwrap_or((after, ""));
            out.push_str(before);
            out.push_str("](");
            match outside(target, folder, book) {
                Some(path) => {
                    out.push_str(&"../".repeat(folder.iter().count() - book.iter().count()));
                    out.push_str(&copy_of(&path));
                    linked.send(path).expect("the receiver outlives the build");
                }
                // The book calls a folder's first page so.
                None => out.push_str(&target.replace("README.md", "index.md")),
            }
            if target.len() < after.len() {
                out.push(')');
            }
            rest = end;
        }
        out.push_str(rest);
    }
    out
}

/// The path in the repository that a link leads to, if it lies outside the book.
fn outside(target: &str, folder: &Path, book: &Path) -> Option<PathBuf> {
    if target.contains("://") || target.starts_with(['#', '/']) || target.starts_with("mailto:") {
        return None;
    }
    let mut path = PathBuf::new();
    for part in folder.join(target.split('#').next()?).components() {
        match part {
            Component::ParentDir => drop(path.pop()),
            Component::CurDir => {}
            part => path.push(part),
        }
    }
    (!path.starts_with(book)).then_some(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_out_of_the_book_and_to_first_pages_change() {
        let text = "[a](b.md) [c](../../apps/c.lua), [d](#d)\n```\n[e](../../e)\n```\n[f](../reference/README.md#g)\n";
        let (linked, paths) = std::sync::mpsc::channel();
        assert_eq!(
            rewrite(text, Path::new("docs/tasks"), Path::new("docs"), &linked),
            text.replace("../../apps/c.lua", "../sources/apps/c.lua.txt").replace("README.md", "index.md")
        );
        assert_eq!(
            rewrite("[x](../README.md", Path::new("docs"), Path::new("docs"), &linked),
            "[x](sources/README.txt"
        );
        assert_eq!(paths.try_iter().collect::<Vec<_>>(), ["apps/c.lua", "README.md"].map(Path::new));
    }
}
