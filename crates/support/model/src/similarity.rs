//! Similar names, for "did you mean".

/// Returns the candidate that is most similar to a name; `None`: more than a third of the letters differ.
/// Among equals, one whose last part (`splay.urpc`) begins with the same letter wins, since first letters are
/// seldom mistyped; then the first in the alphabet.
pub fn most_similar<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let length = name.chars().count();
    let most = (length / 3).max(1);
    candidates
        // A name of one letter is similar to every other one.
        .filter(|candidate| *candidate != name && candidate.chars().count() > 1 && length > 1)
        // The difference in length is the least distance.
        .filter(|candidate| candidate.chars().count().abs_diff(length) <= most)
        .map(|candidate| {
            let distance = strsim::osa_distance(&name.to_lowercase(), &candidate.to_lowercase());
            (distance, begins(name) != begins(candidate), candidate)
        })
        .filter(|(distance, ..)| *distance <= most)
        .min()
        .map(|(.., candidate)| candidate)
}

fn begins(name: &str) -> Option<char> {
    name.rsplit('.').next().and_then(|last| last.chars().next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_similar_name_is_near_or_none() {
        let names = ["sleep", "wait", "fire", "x"];
        assert_eq!(most_similar("slepe", names.into_iter()), Some("sleep"));
        assert_eq!(most_similar("y", names.into_iter()), None);
        assert_eq!(most_similar("periodic", names.into_iter()), None);
        assert_eq!(most_similar("splay.upc", ["splay.rpc", "splay.urpc"].into_iter()), Some("splay.urpc"));
    }
}
