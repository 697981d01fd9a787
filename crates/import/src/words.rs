//! Splits names of columns and attributes into words: `avgRtt_ms` is avg, rtt, ms. Pure.

pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Splits `avgrtt` into words that are all known.
fn known_parts<'a>(word: &'a str, is_known: &dyn Fn(&str) -> bool) -> Option<Vec<&'a str>> {
    if word.is_empty() {
        return Some(Vec::new());
    }
    if is_digits(word) {
        return Some(vec![word]);
    }
    // Single letters would turn every word into known ones.
    let ends: Vec<usize> = word.char_indices().map(|(at, c)| at + c.len_utf8()).skip(1).collect();
    ends.into_iter().rev().filter(|&end| is_known(&word[..end])).find_map(|end| {
        let mut parts = known_parts(&word[end..], is_known)?;
        parts.insert(0, &word[..end]);
        Some(parts)
    })
}

/// Splits a text into words in lower case. Known words are separated even without a mark between them; others where a
/// capital letter or a digit begins.
pub(crate) fn split_words(text: &str, is_known: &dyn Fn(&str) -> bool) -> Vec<String> {
    /// Longer words would take long to split, and are no names.
    const MOST_BYTES: usize = 40;
    let mut found = Vec::new();
    for token in text.split(|c: char| !c.is_alphanumeric()).filter(|token| !token.is_empty()) {
        let lower = token.to_lowercase();
        if is_known(&lower) || is_digits(&lower) {
            found.push(lower);
            continue;
        }
        if let Some(parts) = (lower.len() <= MOST_BYTES).then(|| known_parts(&lower, is_known)).flatten() {
            found.extend(parts.into_iter().map(str::to_owned));
            continue;
        }
        let (mut part, mut previous) = (String::new(), None);
        for c in token.chars() {
            let begins = previous.is_some_and(|previous: char| {
                c.is_uppercase() && previous.is_lowercase() || c.is_ascii_digit() != previous.is_ascii_digit()
            });
            if begins {
                found.push(std::mem::take(&mut part));
            }
            part.extend(c.to_lowercase());
            previous = Some(c);
        }
        found.push(part);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_split_into_words() {
        let known = |word: &str| ["avg", "rtt", "ms", "node"].contains(&word);
        for (text, words) in [
            ("avgRtt_ms", "avg rtt ms"),
            ("RTTavg (ms)", "rtt avg ms"),
            ("node12", "node 12"),
            ("someThing2", "some thing 2"),
            ("Latenz µs", "latenz µs"),
        ] {
            assert_eq!(split_words(text, &known).join(" "), words, "{text}");
        }
    }
}
