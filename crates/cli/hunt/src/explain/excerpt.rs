//! Shortens the arguments of a long message to the entries that concern a violation.

use super::paths::keys_of;

/// An argument, or an entry of a table.
struct Entry<'a> {
    /// The index of its table; `None`: it is an argument.
    parent: Option<usize>,
    /// Its key as the message writes it; `None`: it is an argument, or an element of a list.
    label: Option<&'a str>,
    /// As [`keys_of`] gives it; empty for an argument.
    key: String,
    value: &'a str,
    children: Vec<usize>,
    /// The index after its last descendant.
    end: usize,
}

/// The entries of a message, each followed by its descendants.
pub struct Outline<'a> {
    entries: Vec<Entry<'a>>,
    arguments: Vec<usize>,
}

/// Splits a text at the separators that are outside tables and strings.
fn split<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let (mut parts, mut start, mut depth) = (Vec::new(), 0, 0);
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (at, letter) in text.char_indices() {
        match letter {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '{' => depth += 1,
            '}' => depth -= 1,
            _ if depth == 0 && at >= start && text[at..].starts_with(separator) => {
                parts.push(&text[start..at]);
                start = at + separator.len();
            }
            _ => {}
        }
    }
    if start < text.len() {
        parts.push(&text[start..]);
    }
    parts
}

impl<'a> Outline<'a> {
    /// `arguments`: values as Lua writes them, separated by commas.
    pub fn of(arguments: &'a str) -> Outline<'a> {
        let mut outline = Outline { entries: Vec::new(), arguments: Vec::new() };
        outline.arguments = outline.add_entries(arguments, None);
        outline
    }

    fn add_entries(&mut self, text: &'a str, parent: Option<usize>) -> Vec<usize> {
        let mut added = Vec::new();
        for (part, position) in split(text, ", ").into_iter().zip(1..) {
            let (label, value) = match split(part, " = ")[..] {
                [label, value] => (Some(label), value),
                _ => (None, part),
            };
            let key = match label {
                Some(label) if label.starts_with('[') => keys_of(label).concat(),
                Some(label) => label.to_owned(),
                None if parent.is_some() => format!("{position}"),
                None => String::new(),
            };
            let index = self.entries.len();
            self.entries.push(Entry { parent, label, key, value, children: Vec::new(), end: 0 });
            if let Some(inner) = value.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
                self.entries[index].children = self.add_entries(inner.trim(), Some(index));
            }
            self.entries[index].end = self.entries.len();
            added.push(index);
        }
        added
    }

    /// The entries with this key, followed by those that have it as a string.
    fn find(&self, key: &str) -> Vec<usize> {
        let (all, quoted) = (0..self.entries.len(), format!("\"{key}\""));
        let keyed = all.clone().filter(|&index| self.entries[index].key == key);
        let is_string = |index: &usize| {
            let entry = &self.entries[*index];
            entry.label.is_none() && entry.value == quoted
        };
        keyed.chain(all.filter(is_string)).collect()
    }

    /// Its values at any depth, apart from tables that have entries.
    pub fn plain_values(&self) -> impl Iterator<Item = &'a str> {
        self.entries.iter().filter(|entry| entry.children.is_empty()).map(|entry| entry.value)
    }

    pub fn mentions(&self, key: &str) -> bool {
        !self.find(key).is_empty()
    }

    /// Whether it has a value, written as in Lua, either as such or as a key. The indices of a list don't count.
    pub fn carries(&self, value: &str) -> bool {
        let is_key = |entry: &Entry<'_>| entry.label.is_some() && entry.key == value.trim_matches('"');
        self.entries.iter().any(|entry| entry.value == value || is_key(entry))
    }

    /// Returns as much as fits in `max_chars`, beginning with the field at the end of each path. `None`: the message has
    /// no key of these paths.
    pub fn excerpt(&self, paths: &[Vec<String>], max_chars: usize) -> Option<String> {
        let mut fields = Vec::new();
        for key in paths.iter().filter_map(|path| path.last()) {
            for found in self.find(key) {
                fields.extend(found..self.entries[found].end);
            }
        }
        // The other keys of its table show that a field is missing.
        let mut neighbours = Vec::new();
        for key in paths.iter().flat_map(|path| path.iter().rev().skip(1)) {
            for found in self.find(key) {
                neighbours.push(found);
                neighbours.extend(&self.entries[found].children);
            }
        }
        if fields.is_empty() && neighbours.is_empty() {
            return None;
        }
        let mut shown = vec![false; self.entries.len()];
        let mut reveal = |indices: &[usize]| {
            for &index in indices {
                if !self.try_to_show(index, &mut shown, max_chars) {
                    break;
                }
            }
        };
        reveal(&fields);
        reveal(&self.arguments);
        reveal(&neighbours);
        // A key inside the field often has an entry elsewhere, as a writer has in a vector clock. Each entry takes at
        // least a character, which bounds the search.
        for &field in fields.iter().take(max_chars) {
            let Entry { label: Some(label), parent, .. } = self.entries[field] else { continue };
            let is_namesake = |index: &usize| {
                let other = &self.entries[*index];
                other.label == Some(label) && self.depth(other.parent) < self.depth(parent)
            };
            reveal(&(0..self.entries.len()).filter(is_namesake).collect::<Vec<_>>());
        }
        // Plain fields of the arguments are a message's header, such as its term.
        let header = self.arguments.iter().flat_map(|&argument| &self.entries[argument].children).copied();
        let is_plain = |index: &usize| {
            self.entries[*index].label.is_some() && !self.entries[*index].value.starts_with('{')
        };
        reveal(&header.filter(is_plain).collect::<Vec<_>>());
        Some(self.text(&self.arguments, &shown))
    }

    fn depth(&self, index: Option<usize>) -> usize {
        std::iter::successors(index, |&index| self.entries[index].parent).count()
    }

    /// Shows an entry and the tables around it, unless the text would get too long.
    fn try_to_show(&self, index: usize, shown: &mut [bool], max_chars: usize) -> bool {
        let way = std::iter::successors(Some(index), |&index| self.entries[index].parent);
        let hidden: Vec<usize> = way.filter(|&index| !shown[index]).collect();
        for &index in &hidden {
            shown[index] = true;
        }
        let fits = self.text(&self.arguments, shown).chars().count() <= max_chars;
        for &index in &hidden {
            shown[index] = fits;
        }
        fits
    }

    fn text(&self, siblings: &[usize], shown: &[bool]) -> String {
        let (mut parts, mut has_gap) = (Vec::<String>::new(), false);
        for &index in siblings {
            let Entry { label, key, value, children, .. } = &self.entries[index];
            if !shown[index] {
                has_gap = true;
                if parts.last().is_none_or(|last| last != "…") {
                    parts.push("…".to_owned());
                }
                continue;
            }
            let value = if children.is_empty() {
                (*value).to_owned()
            } else {
                format!("{{{}}}", self.text(children, shown))
            };
            parts.push(match label {
                Some(label) => format!("{label} = {value}"),
                None if has_gap && !key.is_empty() => format!("[{key}] = {value}"),
                None => value,
            });
        }
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excerpt(arguments: &str, path: &str, max_chars: usize) -> Option<String> {
        Outline::of(arguments).excerpt(&[keys_of(path)], max_chars)
    }

    #[test]
    fn an_element_of_a_list_gets_its_index() {
        let text = excerpt(r#"7, {{v = "a, \"}"}, {v = "b"}, {v = "c"}}"#, "log[2]", 30);
        assert_eq!(text.as_deref(), Some(r#"7, {…, [2] = {v = "b"}, …}"#));
    }

    #[test]
    fn a_missing_field_leaves_its_neighbours() {
        let state = "{history = {1, 2, 3}, rows = {b = {x = 1}}}";
        assert_eq!(excerpt(state, "rows.a", 30).as_deref(), Some("{…, rows = {b = {…}}}"));
        assert_eq!(excerpt(state, "other", 30), None);
    }
}
