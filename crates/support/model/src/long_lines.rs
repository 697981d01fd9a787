//! Keeps messages readable when they quote a user's input, which can have lines of many megabytes.

use std::borrow::Cow;

/// SPLAY's own sentences are shorter, even with several paths in them.
const MAX_LINE_BYTES: usize = 2000;

/// The beginning of a message names the place, and its end usually gives the reason.
const KEPT_BYTES: usize = 300;

/// Leaves out the middle of each line that is too long to read.
pub fn abridged(message: &str) -> Cow<'_, str> {
    if message.len() <= MAX_LINE_BYTES {
        return Cow::Borrowed(message);
    }
    let mut result = String::new();
    for line in message.split_inclusive('\n') {
        if line.len() <= MAX_LINE_BYTES {
            result += line;
            continue;
        }
        let start = line.floor_char_boundary(KEPT_BYTES);
        let end = line.floor_char_boundary(line.len() - KEPT_BYTES);
        result += &format!("{}[... {} more bytes ...]{}", &line[..start], end - start, &line[end..]);
    }
    Cow::Owned(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_middle_of_long_lines_is_left_out() {
        let longest = "é".repeat(MAX_LINE_BYTES / 2);
        assert_eq!(abridged(&format!("a\n{longest}")), format!("a\n{longest}"));
        let message = abridged(&format!("a\n`{longest}` is wrong\nb")).into_owned();
        assert!(message.starts_with("a\n`éé") && message.ends_with("éé` is wrong\nb"), "{message}");
        assert!(message.len() < 3 * KEPT_BYTES && message.contains("more bytes"), "{message}");
    }
}
