//! Formats commands so that a shell reads them back unchanged.

/// Quotes words for a shell.
pub fn shell_line(words: &[String]) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./,:=@%+".contains(c);
    let quote = |word: &String| {
        if word.chars().all(plain) && !word.is_empty() {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', r"'\''"))
        }
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_words_are_quoted() {
        let words = ["splay", "a b", "it's", ""].map(str::to_owned);
        assert_eq!(shell_line(&words), r"splay 'a b' 'it'\''s' ''");
    }
}
