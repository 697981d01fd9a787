//! Turns the bytes of users' files into text. Pure.
//!
//! Besides UTF-8, users bring UTF-16 from PowerShell and Windows-1252 from Excel. `encoding_rs` decodes them, and follows a byte order
//! mark if there is one. Otherwise, `chardetng` guesses the encoding. Every reader goes through this module, so no parser sees a mark.

use std::borrow::Cow;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use unicode_normalization::UnicodeNormalization;

/// Files that users mistake for text, by their first bytes.
const PACKED: [(&[u8], &str); 5] = [
    (b"PK\x03\x04", "a ZIP archive, such as a spreadsheet (.xlsx, .ods): save its table as CSV"),
    (b"\x1f\x8b", "compressed: unpack it with `gunzip`"),
    (b"BZh", "compressed: unpack it with `bunzip2`"),
    (b"\xfd7zXZ", "compressed: unpack it with `unxz`"),
    (b"\x28\xb5\x2f\xfd", "compressed: unpack it with `unzstd`"),
];

/// Decodes a file. The error continues a sentence about the file.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    if let Some((_, advice)) = PACKED.iter().find(|(start, _)| bytes.starts_with(start)) {
        return Err(format!("is no text but {advice}"));
    }
    let (text, encoding, is_malformed) = guess(bytes).decode(bytes);
    if text.contains('\0') {
        return Err("is not a text: it has bytes of value 0. If it's UTF-16, save it as UTF-8".to_owned());
    }
    // A guess of any other encoding rests on too little text, and could silently garble a unit such as `µs`.
    if ![UTF_8, UTF_16LE, UTF_16BE, WINDOWS_1252].contains(&encoding) {
        return Err(format!("has an uncertain encoding, perhaps {}: save it as UTF-8", encoding.name()));
    }
    if is_malformed {
        let line =
            1 + text.chars().take_while(|c| *c != char::REPLACEMENT_CHARACTER).filter(|c| *c == '\n').count();
        return Err(format!("isn't valid {} in line {line}: save it as UTF-8", encoding.name()));
    }
    // Excel's "CSV (Macintosh)" ends lines with `\r` alone.
    Ok(if text.contains('\n') { text.into_owned() } else { text.replace('\r', "\n") })
}

/// Like [`decode`], but replaces malformed bytes. Lua's strings may contain any, and its source must still be shown and linted.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    guess(bytes).decode(bytes).0
}

/// The detector is made for prose, and takes a table that repeats `µs` for Chinese. So it only sees the file up to the end of the first
/// characters outside ASCII, which also keeps it fast, and is told to expect a Western language, as it would on a German site.
fn guess(bytes: &[u8]) -> &'static Encoding {
    let start = Encoding::ascii_valid_up_to(bytes);
    let end = bytes[start..].iter().position(u8::is_ascii).map_or(bytes.len(), |length| start + length + 1);
    if str::from_utf8(&bytes[..end]).is_ok() {
        return UTF_8; // The detector would agree, but takes seconds for a long run of such characters.
    }
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&bytes[..end], true);
    detector.guess(Some(b"de"), Utf8Detection::Allow)
}

/// Composes letters and their accents (NFC), so that names which look the same are the same. macOS separates them.
pub(crate) fn composed(text: &str) -> Cow<'_, str> {
    if text.is_ascii() { text.into() } else { text.nfc().collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_windows_saves_them() {
        for line in [
            "a,b,5\n",
            "a,b,500µs\n",
            "from,to,rtt (µs)\r\n",
            "a;b;1\u{a0}200,5\u{a0}µs\n",
            "at\u{a0}5s\u{a0}join\u{a0}10\n",
            "Zürich,Genève,–\n",
            "Größe,5 µs\n",
            "São Paulo,Tromsø,5 µs\n",
            "informações,5 µs\n",
        ] {
            for text in [line.to_owned(), line.repeat(100)] {
                let marked = format!("\u{feff}{text}");
                for bytes in [
                    text.as_bytes().to_vec(),
                    marked.as_bytes().to_vec(),
                    marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                    marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                    WINDOWS_1252.encode(&text).0.into_owned(),
                ] {
                    assert_eq!(decode(&bytes).as_ref(), Ok(&text), "{bytes:?}");
                    assert_eq!(decode_lossy(&bytes), text, "{bytes:?}");
                }
            }
        }
        assert_eq!(decode(b"a\rb\r").unwrap(), "a\nb\n");
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn every_pair_of_characters_in_windows_1252_is_read_or_refused() {
        for (one, other) in (0x80..=0xff).flat_map(|one| (0x80..=0xff).map(move |other| (one, other))) {
            let bytes = [b"a,", &[one, other][..], b",5 \xb5s\n"].concat();
            match decode(&bytes) {
                Ok(text) => assert_eq!(text, WINDOWS_1252.decode(&bytes).0, "{bytes:?}"),
                Err(error) => assert!(error.ends_with("save it as UTF-8"), "{error}"),
            }
        }
    }

    #[test]
    fn mixed_encodings_are_refused() {
        let error = decode(b"Z\xc3\xbcrich\nGen\xe8ve\n").unwrap_err();
        assert_eq!(error, "isn't valid UTF-8 in line 2: save it as UTF-8");
    }

    #[test]
    fn binary_files_are_refused() {
        assert!(decode(b"\x7fELF\x02\0\0\0").unwrap_err().contains("not a text"));
        assert!(decode(b"a\0,\0b\0").unwrap_err().contains("UTF-16"));
        assert!(decode(b"PK\x03\x04\x14\0").unwrap_err().contains("save its table as CSV"));
    }
}
