//! Decimal prefixes for amounts of data and their rates: `600 MB` instead of `600000000`.

const PREFIXES: [(&str, f64); 6] = [("", 1.0), ("k", 1e3), ("M", 1e6), ("G", 1e9), ("T", 1e12), ("P", 1e15)];

/// The symbol of a unit that takes prefixes. `None`: the text is another unit, or already has a prefix.
pub fn data_unit(text: &str) -> Option<&'static str> {
    match text {
        "B" | "byte" | "bytes" => Some("B"),
        "bit" | "bits" => Some("bit"),
        "B/s" | "Bps" | "byte/s" | "bytes/s" | "bytes per second" => Some("B/s"),
        "b/s" | "bps" | "bit/s" | "bits/s" | "bits per second" => Some("bit/s"),
        _ => None,
    }
}

/// The largest prefix that leaves a value at 1 or more, and its factor.
pub fn prefix_of(value: f64) -> (&'static str, f64) {
    PREFIXES.into_iter().rfind(|(_, factor)| value.abs() >= *factor).unwrap_or(PREFIXES[0])
}
