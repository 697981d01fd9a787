//! Sizes and times in configuration files: a number, or a text such as `256MB` or `5m`. For
//! `#[serde(deserialize_with = "...")]`. Pure.

use std::fmt;

use serde::Deserializer;
use serde::de::{Error, Visitor};

use super::{duration, size_limit};

/// Deserializes a size in bytes.
pub fn bytes<'de, D: Deserializer<'de>, N: TryFrom<u64>>(from: D) -> Result<N, D::Error> {
    let bytes =
        from.deserialize_any(Quantity { expected: "a size in bytes, or as `256MB`", parse: size_limit })?;
    N::try_from(bytes).map_err(|_| D::Error::custom(format!("the size {bytes} is too large")))
}

/// Deserializes a size in bytes that the file may leave out.
pub fn optional_bytes<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    bytes(from).map(Some)
}

/// Deserializes a number of seconds.
pub fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    let parse = |text: &str| Ok(duration(text)?.as_secs_f64());
    from.deserialize_any(Quantity { expected: "a number of seconds, or a time as `5m`", parse })
}

/// Deserializes a whole number of seconds.
pub fn whole_seconds<'de, D: Deserializer<'de>>(from: D) -> Result<u32, D::Error> {
    let parse = |text: &str| match duration(text)? {
        time if time.subsec_nanos() == 0 => Ok(time.as_secs()),
        _ => Err(format!("`{text}` is not a whole number of seconds")),
    };
    let seconds =
        from.deserialize_any(Quantity { expected: "a whole number of seconds, or a time as `5m`", parse })?;
    u32::try_from(seconds).map_err(|_| D::Error::custom(format!("{seconds} seconds are too long")))
}

/// Deserializes a whole number of seconds that the file may leave out.
pub fn optional_whole_seconds<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    whole_seconds(from).map(Some)
}

/// Accepts a number as it is, and parses a text.
struct Quantity<P> {
    expected: &'static str,
    parse: P,
}

/// A type of number in a file.
trait Amount: Sized {
    fn whole(number: u64) -> Self;
    fn fraction(number: f64) -> Option<Self>;
}

impl Amount for u64 {
    fn whole(number: u64) -> u64 {
        number
    }

    fn fraction(_: f64) -> Option<u64> {
        None
    }
}

impl Amount for f64 {
    fn whole(number: u64) -> f64 {
        number as f64
    }

    fn fraction(number: f64) -> Option<f64> {
        Some(number)
    }
}

impl<N: Amount, P: Fn(&str) -> Result<N, String>> Visitor<'_> for Quantity<P> {
    type Value = N;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expected)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<N, E> {
        Ok(N::whole(number))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<N, E> {
        match u64::try_from(number) {
            Ok(whole) => Ok(N::whole(whole)),
            // The reader of the configuration checks the range of fractions.
            Err(_) => N::fraction(number as f64)
                .ok_or_else(|| E::invalid_value(serde::de::Unexpected::Signed(number), &self)),
        }
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<N, E> {
        N::fraction(number).ok_or_else(|| E::invalid_type(serde::de::Unexpected::Float(number), &self))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<N, E> {
        (self.parse)(text).map_err(E::custom)
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    #[derive(Debug, PartialEq, Deserialize)]
    struct File {
        #[serde(deserialize_with = "super::bytes")]
        size: u64,
        #[serde(deserialize_with = "super::seconds")]
        time: f64,
        #[serde(default, deserialize_with = "super::optional_whole_seconds")]
        wait: Option<u32>,
    }

    #[test]
    fn numbers_and_texts() {
        let read = |text: &str| toml::from_str::<File>(text).map_err(|error| error.message().to_owned());
        let file = File { size: 2_000_000, time: 90.0, wait: None };
        assert_eq!(read("size = 2000000\ntime = 90").unwrap(), file);
        assert_eq!(
            read("size = \"2 MB\"\ntime = \"1m30s\"\nwait = \"1m\"").unwrap(),
            File { wait: Some(60), ..file }
        );
        assert_eq!(read("size = 0\ntime = 0.5").unwrap().time, 0.5);
        assert!(read("size = \"2 XB\"\ntime = 1").unwrap_err().starts_with("`2 XB` is not a size"));
        assert!(read("size = -1\ntime = 1").unwrap_err().contains("expected a size in bytes"));
    }
}
