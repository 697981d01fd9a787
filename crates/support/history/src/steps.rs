//! The steps of a transaction, as bencoded lists.

use crate::Value;
use crate::value::length;

/// Effect of a step on its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Append,
    Write,
    Read,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Step<'a> {
    pub(crate) action: Action,
    pub(crate) key: &'a [u8],
    /// The written value, or the result of a read; `None`: there is no value.
    pub(crate) value: Option<&'a [u8]>,
}

impl<'a> Step<'a> {
    /// Reads a step; `None`: it is none. Its value can be a long list, so this takes whatever follows the key without parsing it.
    pub(crate) fn read(bytes: &'a [u8]) -> Option<Step<'a>> {
        let inside = bytes.strip_prefix(b"l")?.strip_suffix(b"e")?;
        let (action, rest) = inside.split_at(length(inside)?);
        let (key, value) = rest.split_at(length(rest)?);
        let value = if value.is_empty() { None } else { Some(value) };
        let action = match (action, value) {
            (b"6:append", Some(_)) => Action::Append,
            (b"5:write", Some(_)) => Action::Write,
            (b"4:read", _) => Action::Read,
            _ => return None,
        };
        Some(Step { action, key, value })
    }
}

/// Whether the results of a transaction are for its steps. Results may be missing if there is no read.
pub(crate) fn same_steps(steps: &[Value], results: &[Value]) -> bool {
    let steps = steps.iter().filter_map(|step| Step::read(step));
    if results.is_empty() {
        return !steps.into_iter().any(|step| step.action == Action::Read);
    }
    let known = |step: Step<'_>| {
        let value = step.value.filter(|_| step.action != Action::Read);
        (step.action, step.key.to_vec(), value.map(<[u8]>::to_vec))
    };
    steps.map(known).eq(results.iter().filter_map(|step| Step::read(step)).map(known))
}

/// A list with another value at its end.
pub(crate) fn appended(list: Option<&Value>, value: &[u8]) -> Value {
    let list = list.map_or(&b"le"[..], |list| &list[..]);
    [&list[..list.len() - 1], value, b"e"].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::show;

    #[test]
    fn steps_are_lists() {
        let step = Step::read(b"l6:append1:xi12ee").unwrap();
        assert_eq!(
            (step.action, show(step.key), step.value.map(show)),
            (Action::Append, "\"x\"".into(), Some("12".into()))
        );
        assert_eq!(Step::read(b"l4:read1:xe").unwrap().value, None);
        for bad in [&b""[..], b"l", b"l5:write1:xe", b"l4:drop1:xe", b"l9:readx", b"l4:read1:xeX"] {
            assert_eq!(Step::read(bad), None, "{}", String::from_utf8_lossy(bad));
        }
    }

    #[test]
    fn results_repeat_the_steps() {
        let steps = |texts: &[&str]| texts.iter().map(|text| text.as_bytes().into()).collect::<Vec<Value>>();
        let called = steps(&["l4:read1:xe", "l6:append1:xi1ee"]);
        assert!(same_steps(&called, &steps(&["l4:read1:xli5eee", "l6:append1:xi1ee"])));
        for other in [
            &["l4:read1:ye", "l6:append1:xi1ee"][..],
            &["l4:read1:xe", "l6:append1:xi2ee"],
            &["l4:read1:xe"],
            &[],
        ] {
            assert!(!same_steps(&called, &steps(other)), "{other:?}");
        }
        assert!(same_steps(&called[1..], &[]));
    }
}
