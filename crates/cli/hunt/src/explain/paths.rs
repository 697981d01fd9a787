//! Takes apart the names of variables and fields, such as `log[4].votes["a.b"]`.

/// The keys of a path without their dots, brackets and quotes: `log`, `4`, `votes` and `a.b`.
pub fn keys_of(path: &str) -> Vec<String> {
    let (mut keys, mut rest) = (Vec::new(), path);
    while !rest.is_empty() {
        let (key, after) = if let Some(quoted) = rest.strip_prefix("[\"") {
            quoted.split_once("\"]").unwrap_or((quoted, ""))
        } else if let Some(bracketed) = rest.strip_prefix('[') {
            bracketed.split_once(']').unwrap_or((bracketed, ""))
        } else {
            let word = rest.strip_prefix('.').unwrap_or(rest);
            word.split_at(word.find(['.', '[']).unwrap_or(word.len()))
        };
        keys.push(key.to_owned());
        rest = after;
    }
    keys
}

/// The name of a field of an exposed state: `dead[3]` for the path `.dead[3]`, and `state[3]` for `[3]`.
pub fn field_name(path: &str) -> String {
    path.strip_prefix('.').map_or_else(|| format!("state{path}"), str::to_owned)
}

/// Whether the paths are equal, or one of them leads into the other.
pub fn overlap(one: &[String], other: &[String]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_key_may_contain_dots() {
        assert_eq!(keys_of(r#"log[4].votes["a.b"]"#), ["log", "4", "votes", "a.b"]);
        assert_eq!(keys_of(".dead[3]"), ["dead", "3"]);
        assert!(keys_of("").is_empty());
    }
}
