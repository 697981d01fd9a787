//! Checks the paths of files that users and splayds send.

pub const MAX_PATH_BYTES: usize = 1024;

/// True if a path is relative and stays in its folder.
pub fn is_safe_path(path: &str) -> bool {
    let name = |part: &str| !part.is_empty() && part != "." && part != ".." && part.len() <= 255;
    path.len() <= MAX_PATH_BYTES && !path.contains(['\0', '\\']) && path.split('/').all(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths() {
        for path in ["a", "a/b.txt", "ä b/..c"] {
            assert!(is_safe_path(path), "{path}");
        }
        for path in ["", "/a", "a//b", "../a", "a/..", "a/./b", "a\0", "a\\b", "a/"] {
            assert!(!is_safe_path(path), "{path}");
        }
    }
}
