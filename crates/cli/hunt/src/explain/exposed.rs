//! An exposed state as a tree, so that single changes of it can be named and undone.

use std::collections::BTreeMap;

use splay_runtime::codec::benc::{Items, Value, read_node, write_integer};
use splay_runtime::text::is_identifier;
use splay_simulator::dissect::payload::show_value;

use super::paths::field_name;

/// Keys in bencode. A shorter number is a smaller one, so the length comes first.
type Key = (usize, Vec<u8>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tree {
    /// Any other value, in bencode.
    Plain(Vec<u8>),
    Table(BTreeMap<Key, Tree>),
}

/// A field that has another value, is new, or has gone.
#[derive(Debug, Clone)]
pub struct FieldChange {
    path: Vec<Key>,
    old: Option<Tree>,
    new: Option<Tree>,
}

/// Calls a function with the one value of some bencode.
fn with_value<T>(bytes: &[u8], read: impl FnOnce(Value<'_>) -> T) -> Option<T> {
    let list = [b"l", bytes, b"e"].concat();
    Items::new(&list).ok()?.next_item().ok()?.map(read)
}

/// A bencoded value as Lua writes it.
pub fn shown(bytes: &[u8]) -> String {
    let mut text = String::new();
    with_value(bytes, |value| show_value(value, &mut text));
    text
}

fn plain_key((_, key): &Key) -> String {
    let text = shown(key);
    text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(&text).to_owned()
}

impl Tree {
    pub fn read(bytes: &[u8]) -> Tree {
        with_value(bytes, Tree::of).unwrap_or_else(|| Tree::Plain(bytes.to_vec()))
    }

    fn of(value: Value<'_>) -> Tree {
        let raw = value.raw();
        if !value.is_table() || read_node(raw).is_some() {
            return Tree::Plain(raw.to_vec());
        }
        // As a list, a dictionary has keys and values in turn.
        let list = [b"l", &raw[1..]].concat();
        let Ok(mut items) = Items::new(&list) else { return Tree::Plain(raw.to_vec()) };
        let mut fields = BTreeMap::new();
        while let Ok(Some(item)) = items.next_item() {
            let mut key = Vec::new();
            let value = if raw.starts_with(b"l") {
                write_integer(&mut key, fields.len() as i64 + 1);
                Some(item)
            } else {
                key.extend(item.raw());
                items.next_item().ok().flatten()
            };
            fields.extend(value.map(|value| ((key.len(), key), Tree::of(value))));
        }
        Tree::Table(fields)
    }

    /// Lists become dictionaries, which Lua reads as the same tables.
    pub fn bytes(&self) -> Vec<u8> {
        match self {
            Tree::Plain(bytes) => bytes.clone(),
            Tree::Table(fields) => {
                let fields =
                    fields.iter().flat_map(|((_, key), value)| [key.clone(), value.bytes()].concat());
                std::iter::once(b'd').chain(fields).chain(*b"e").collect()
            }
        }
    }

    /// The changes from an earlier state to this one, in the order of their keys.
    pub fn changes(&self, earlier: &Tree) -> Vec<FieldChange> {
        let mut found = Vec::new();
        add_changes(&mut Vec::new(), Some(earlier), Some(self), &mut found);
        found
    }

    /// The value at the end of a path whose keys are written as in [`super::paths::keys_of`].
    pub fn field(&self, path: &[String]) -> Option<&Tree> {
        match (self, path) {
            (_, []) => Some(self),
            (Tree::Table(fields), [first, rest @ ..]) => {
                fields.iter().find(|(key, _)| plain_key(key) == *first)?.1.field(rest)
            }
            (Tree::Plain(_), _) => None,
        }
    }

    pub fn integer(&self) -> Option<i64> {
        self.to_string().parse().ok()
    }

    /// The value as a key of a path.
    pub fn as_key(&self) -> String {
        plain_key(&(0, self.bytes()))
    }

    /// Whether it has an element, in any of the forms that `check.set` accepts.
    pub fn contains(&self, element: &Tree) -> bool {
        let bytes = element.bytes();
        matches!(self, Tree::Table(fields) if fields.iter().any(|(key, value)| is_entry_for(&bytes, key, value)))
    }

    /// This state without a change.
    pub fn without(&self, change: &FieldChange) -> Tree {
        fn undo(tree: Option<Tree>, path: &[Key], old: Option<&Tree>) -> Option<Tree> {
            let (Some(Tree::Table(mut fields)), [key, rest @ ..]) = (tree, path) else { return old.cloned() };
            let inner = undo(fields.remove(key), rest, old);
            fields.extend(inner.map(|inner| (key.clone(), inner)));
            Some(Tree::Table(fields))
        }
        undo(Some(self.clone()), &change.path, change.old.as_ref()).unwrap_or_else(|| self.clone())
    }
}

impl std::fmt::Display for Tree {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&shown(&self.bytes()))
    }
}

fn is_entry_for(element: &[u8], (_, key): &Key, value: &Tree) -> bool {
    match value {
        Tree::Plain(flag) if flag == b"f" => false,
        Tree::Plain(item) if item != b"t" && key.starts_with(b"i") => item == element,
        _ => key == element,
    }
}

fn add_changes(path: &mut Vec<Key>, old: Option<&Tree>, new: Option<&Tree>, found: &mut Vec<FieldChange>) {
    match (old, new) {
        _ if old == new => {}
        (Some(Tree::Table(old)), Some(Tree::Table(new))) => {
            for key in old.keys().filter(|key| !new.contains_key(key)).chain(new.keys()) {
                path.push(key.clone());
                add_changes(path, old.get(key), new.get(key), found);
                path.pop();
            }
        }
        _ => found.push(FieldChange { path: path.clone(), old: old.cloned(), new: new.cloned() }),
    }
}

impl FieldChange {
    /// The keys of its path as Lua writes them: `.log`, `[4]`.
    fn written_keys(&self) -> Vec<String> {
        let key = |(_, key): &Key| {
            let text = shown(key);
            let word = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
            let word = word.filter(|word| is_identifier(word.as_bytes()));
            word.map_or_else(|| format!("[{text}]"), |word| format!(".{word}"))
        };
        self.path.iter().map(key).collect()
    }

    /// The keys of its path as [`super::paths::keys_of`] writes them.
    pub fn keys(&self) -> Vec<String> {
        self.path.iter().map(plain_key).collect()
    }

    pub fn value(&self) -> String {
        self.new.as_ref().map_or("nil".to_owned(), Tree::to_string)
    }

    /// Whether it may add or remove an element of the set whose path has `depth` keys.
    pub fn involves(&self, element: &Tree, depth: usize) -> bool {
        let mut values = self.old.iter().chain(&self.new);
        self.path.get(depth).is_none_or(|key| values.any(|value| is_entry_for(&element.bytes(), key, value)))
    }

    /// Whether the other change adds a later element to the same list. A check that reads the list in order needs this one to
    /// get there.
    pub fn leads_to(&self, other: &FieldChange) -> bool {
        match (self.path.split_last(), other.path.split_last()) {
            (Some((own, list)), Some((later, same))) => {
                list == same && own.1.starts_with(b"i") && own < later && self.old.is_none()
            }
            _ => false,
        }
    }
}

impl std::fmt::Display for FieldChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} = {}", field_name(&self.written_keys().concat()), self.value())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_named_and_undone() {
        let old = Tree::read(b"d4:gonei1e3:logl1:ae4:termi1ee");
        let new = Tree::read(b"d3:logl1:a1:bd1:xi7eee4:termi2ee");
        let changes = new.changes(&old);
        let texts: Vec<String> = changes.iter().map(FieldChange::to_string).collect();
        assert_eq!(texts, ["gone = nil", "log[2] = \"b\"", "log[3] = {x = 7}", "term = 2"]);
        assert!(changes[1].leads_to(&changes[2]) && !changes[2].leads_to(&changes[1]));
        let undone = changes.iter().fold(new, |state, change| state.without(change));
        assert_eq!(Tree::read(&undone.bytes()), old);
    }
}
