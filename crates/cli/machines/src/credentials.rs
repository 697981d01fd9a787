//! Removes the credentials from the value of `--on`.
//!
//! kubectl needs them, but the same text also goes into results, which get published, and to the first machine of a detached
//! command. Only kubectl's options can carry credentials: ssh and Slurm take none on the command line.

use splay_common::shell::shell_line;

const SECRET_OPTIONS: [&str; 2] = ["--token", "--password"];

/// Returns the text unchanged if it has none.
pub fn without_credentials(text: &str) -> String {
    let Some(words) = text.strip_prefix("kubernetes:").and_then(shlex::split) else { return text.to_owned() };
    let mut public = Vec::new();
    let mut rest = words.iter();
    while let Some(word) = rest.next() {
        match word.split_once('=') {
            Some((name, _)) if SECRET_OPTIONS.contains(&name) => {}
            None if SECRET_OPTIONS.contains(&word.as_str()) => drop(rest.next()),
            _ => public.push(without_login(word)),
        }
    }
    if public == words { text.to_owned() } else { format!("kubernetes:{}", shell_line(&public)) }
}

/// Removes `USER:PASSWORD@` from a word that ends with a URL.
pub fn without_login(word: &str) -> String {
    let Some((start, rest)) = word.split_once("://") else { return word.to_owned() };
    let authority = rest.split('/').next().unwrap_or(rest);
    let host = authority.rfind('@').map_or(0, |at| at + 1);
    format!("{start}://{}", &rest[host..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_credentials_go() {
        for (typed, public) in [
            ("kubernetes:--pods 1 --token=abc", "kubernetes:--pods 1"),
            ("kubernetes:--token 'a b' --as 'ann lee'", "kubernetes:--as 'ann lee'"),
            ("kubernetes:--username ann --password abc", "kubernetes:--username ann"),
            ("kubernetes:--server=https://ann:a@c@lab/x@y", "kubernetes:--server=https://lab/x@y"),
            ("kubernetes:--pods  \"2\"", "kubernetes:--pods  \"2\""),
            ("ssh:ssh://ann@a", "ssh:ssh://ann@a"),
        ] {
            assert_eq!(without_credentials(typed), public);
        }
    }
}
