//! Access to XML elements with errors that name line and element.

use std::str::FromStr;

use roxmltree::{Document, Node};

use super::TopologyError;

/// Parses a document.
pub fn document(text: &str) -> Result<Document<'_>, TopologyError> {
    // Files of other programs may have a document type, which is not fetched.
    let options = roxmltree::ParsingOptions { allow_dtd: true, ..Default::default() };
    Document::parse_with_options(text, options)
        .map_err(|error| TopologyError::new(error.pos().row, "XML", error.to_string()))
}

/// Finds the lines of many elements. [`Element::line`] reads the file from its start, which is right for an error alone.
pub struct Lines(Vec<usize>);

impl Lines {
    pub fn of(document: &Document<'_>) -> Lines {
        Lines(document.input_text().match_indices('\n').map(|(at, _)| at).collect())
    }

    pub fn line(&self, element: Element<'_, '_>) -> u32 {
        let start = element.0.range().start;
        self.0.partition_point(|&end| end < start) as u32 + 1
    }
}

/// An element with its position in the file.
#[derive(Clone, Copy)]
pub struct Element<'a, 'd>(pub Node<'a, 'd>);

impl<'a, 'd> Element<'a, 'd> {
    pub fn line(self) -> u32 {
        self.0.document().text_pos_at(self.0.range().start).row
    }

    /// The element with its first attribute, which distinguishes it: `<edge int_idx="4">`.
    pub fn described(self) -> String {
        let name = self.0.tag_name().name();
        match self.0.attributes().next() {
            Some(first) => format!("<{name} {}=\"{}\">", first.name(), first.value()),
            None => format!("<{name}>"),
        }
    }

    pub fn wrong(self, problem: impl Into<String>) -> TopologyError {
        TopologyError::new(self.line(), self.described(), problem)
    }

    pub fn child(self, name: &str) -> Option<Element<'a, 'd>> {
        self.children(name).next()
    }

    pub fn children(self, name: &str) -> impl Iterator<Item = Element<'a, 'd>> + use<'a, 'd, '_> {
        self.elements().filter(move |child| child.0.tag_name().name() == name)
    }

    pub fn elements(self) -> impl Iterator<Item = Element<'a, 'd>> + use<'a, 'd> {
        self.0.children().filter(Node::is_element).map(Element)
    }

    pub fn text(self, name: &str) -> Option<&'a str> {
        self.0.attribute(name)
    }

    pub fn required(self, name: &str) -> Result<&'a str, TopologyError> {
        self.text(name).ok_or_else(|| self.wrong(format!("the attribute `{name}` is missing")))
    }

    pub fn number<T: FromStr>(self, name: &str) -> Result<Option<T>, TopologyError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let read = text.trim().parse().map(Some);
        read.map_err(|_| self.wrong(format!("`{name}` is `{text}`, which is not a valid number here")))
    }

    /// Parses a finite number that is not negative.
    pub fn amount(self, name: &str) -> Result<Option<f64>, TopologyError> {
        match self.number::<f64>(name)? {
            Some(value) if !(value >= 0.0 && value.is_finite()) => {
                Err(self.wrong(format!("`{name}` is `{value}`, which must be 0 or more")))
            }
            other => Ok(other),
        }
    }
}
