//! Parses the values of a job's options.

/// The codes are those of the original SPLAY. Elsewhere, two letters mean a country.
pub const CONTINENTS: [(&str, &str); 6] = [
    ("af", "africa"),
    ("as", "asia"),
    ("eu", "europe"),
    ("na", "north-america"),
    ("oc", "oceania"),
    ("sa", "south-america"),
];

pub fn within(least: f64, most: f64) -> impl Fn(&str) -> Result<f64, String> + Clone {
    move |text| match text.parse::<f64>() {
        Ok(number) if (least..=most).contains(&number) => Ok(number),
        Ok(number) if number.is_finite() => Err(format!("must be from {least} to {most}")),
        _ => Err(format!("`{text}` is not a number")),
    }
}

pub fn switch(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "1" => Ok(true),
        "false" | "no" | "0" => Ok(false),
        _ => Err(format!("`{text}` is neither true nor false")),
    }
}

pub fn non_empty(text: &str) -> Result<String, String> {
    if text.is_empty() { Err("must not be empty".to_owned()) } else { Ok(text.to_owned()) }
}

pub fn variable(text: &str) -> Result<String, String> {
    if text.contains('=') { Ok(text.to_owned()) } else { Err(format!("`{text}` is not NAME=VALUE")) }
}

pub fn host_mask(text: &str) -> Result<String, String> {
    if text.contains('/') {
        return Err(format!("`{text}` is no mask such as 192.0.2.* or *.example.org"));
    }
    non_empty(text)
}

/// A country code, or the name of a continent.
pub fn region(text: &str) -> Result<String, String> {
    let text = text.to_lowercase();
    let name = text.replace([' ', '_'], "-");
    let is_continent = name == "antarctica" || CONTINENTS.iter().any(|(_, known)| *known == name);
    let is_code = text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_lowercase());
    if text == "eu" {
        Err("`eu` is no country: write europe".to_owned())
    } else if is_continent || is_code {
        Ok(name)
    } else {
        Err(format!("`{text}` is neither a country code such as ch nor a continent such as europe"))
    }
}

/// Keeps the text, so that a command with `--at +2h` can be repeated.
pub fn future_time(text: &str) -> Result<String, String> {
    start_time(text)?;
    Ok(text.to_owned())
}

/// Seconds since 1970. A time in the past is refused, because it would mean "at once".
pub fn start_time(text: &str) -> Result<f64, String> {
    /// A time of day without seconds is up to a minute old.
    const TOLERANCE_SECONDS: f64 = 60.0;
    let now = jiff::ZonedDateTime::now();
    let at = splay_protocol::instant::instant(text, &now)?;
    if at < now.timestamp().as_microsecond() as f64 / 1e6 - TOLERANCE_SECONDS {
        return Err(format!("`{text}` is in the past"));
    }
    Ok(at)
}
