//! Formats commands so that a shell reads them back unchanged.

/// Quotes words for a shell.
pub fn shell_line(words: &[String]) -> String {
    // A job's stored arguments can contain NUL, and must still be shown.
    let quoter = shlex::Quoter::new().allow_nul(true);
    let quote = |word: &String| {
        // shlex would also quote `--seed=1`, `1,2` and `5%`, which are safe in an argument and fill every printed command.
        let rest = word.replace(['=', ',', '%'], "-");
        if quoter.quote(&rest).is_ok_and(|quoted| quoted == rest) {
            return word.clone();
        }
        quoter.quote(word).expect("only NUL can't be quoted").into_owned()
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_words_are_quoted() {
        let words = ["splay", "--loss=1%,2%", "a=$b", "a b", "it's", ""].map(str::to_owned);
        assert_eq!(shell_line(&words), r#"splay --loss=1%,2% 'a=$b' 'a b' "it's" ''"#);
    }
}
