//! Parses the whole numbers of options, with messages that also read well in a program's header.

use std::str::FromStr;

pub fn whole<N: FromStr>(text: &str) -> Result<N, String> {
    match text.parse() {
        Ok(number) => Ok(number),
        Err(_) if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) => {
            Err(format!("{text} is too large"))
        }
        Err(_) => Err(format!("`{text}` is not a whole number")),
    }
}

pub fn positive<N: FromStr + Default + PartialEq>(text: &str) -> Result<N, String> {
    let number: N = whole(text)?;
    if number == N::default() { Err("must be at least 1".to_owned()) } else { Ok(number) }
}
