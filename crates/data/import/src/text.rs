//! Decodes the text of users' files: byte order marks, UTF-16, and encodings that XML declares. Pure.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use unicode_normalization::UnicodeNormalization;

/// Decodes a file. Valid UTF-8 is UTF-8. Other text has the encoding of its byte order mark or XML declaration,
/// or Windows-1252, which spreadsheets write. The result has no byte order mark, and `\n` ends its lines if the
/// file has `\r` alone.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    const PACKED: [(&[u8], &str); 5] = [
        (b"PK\x03\x04", "a ZIP archive, such as a spreadsheet (.xlsx, .ods): save its table as CSV"),
        (b"\x1f\x8b", "compressed: unpack it with `gunzip`"),
        (b"BZh", "compressed: unpack it with `bunzip2`"),
        (b"\xfd7zXZ", "compressed: unpack it with `unxz`"),
        (b"\x28\xb5\x2f\xfd", "compressed: unpack it with `unzstd`"),
    ];
    if let Some((_, advice)) = PACKED.iter().find(|(start, _)| bytes.starts_with(start)) {
        return Err(format!("is no text but {advice}"));
    }
    let text = match Encoding::for_bom(&bytes) {
        Some((encoding, mark)) => decode_as(encoding, &bytes[mark..])?,
        None => match (bytes.first(), bytes.get(1)) {
            (Some(1..), Some(0)) => decode_as(UTF_16LE, &bytes)?,
            (Some(0), Some(1..)) => decode_as(UTF_16BE, &bytes)?,
            _ => match String::from_utf8(bytes) {
                Ok(text) => text,
                Err(error) => {
                    let bytes = error.into_bytes();
                    // These bytes are no UTF-8, whatever the declaration says.
                    let declared = declared_encoding(&bytes)?.filter(|encoding| *encoding != UTF_8);
                    decode_as(declared.unwrap_or(WINDOWS_1252), &bytes)?
                }
            },
        },
    };
    if text.contains('\0') {
        return Err("is not a text: it has bytes of value 0".to_owned());
    }
    let old_line_ends = text.contains('\r') && !text.contains('\n');
    Ok(if old_line_ends { text.replace('\r', "\n") } else { text })
}

/// Composes letters and their accents (NFC), so that names which look the same are the same. macOS separates them.
pub(crate) fn composed(text: &str) -> Cow<'_, str> {
    if text.is_ascii() { text.into() } else { text.nfc().collect() }
}

/// Decodes a file whose format prescribes UTF-8, such as TOML. UTF-16 is accepted as well, because nothing else looks
/// like it. The error names the line.
pub fn decode_unicode(bytes: Vec<u8>) -> Result<String, String> {
    let is_utf16 = matches!((bytes.first(), bytes.get(1)), (Some(0), Some(1..)) | (Some(1..), Some(0)));
    if Encoding::for_bom(&bytes).is_none()
        && !is_utf16
        && let Err(error) = str::from_utf8(&bytes)
    {
        let line = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
        return Err(format!("line {line} is not UTF-8: save the file with this encoding"));
    }
    decode(bytes)
}

fn decode_as(encoding: &'static Encoding, bytes: &[u8]) -> Result<String, String> {
    match encoding.decode_without_bom_handling_and_without_replacement(bytes) {
        Some(text) => Ok(text.into_owned()),
        // A comment of a UTF-8 file may have a stray byte. The parser reports it anywhere else.
        None if encoding == UTF_8 => Ok(String::from_utf8_lossy(bytes).into_owned()),
        None => Err(format!("is not valid text in its encoding, {}", encoding.name())),
    }
}

/// Returns the encoding in `<?xml version="1.0" encoding="ISO-8859-1"?>`.
fn declared_encoding(bytes: &[u8]) -> Result<Option<&'static Encoding>, String> {
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(200)]).into_owned();
    let Some((declaration, _)) = start.strip_prefix("<?xml").and_then(|rest| rest.split_once("?>")) else {
        return Ok(None);
    };
    let Some((_, value)) = declaration.split_once("encoding") else { return Ok(None) };
    let label = value.trim_start_matches([' ', '=']).trim_start_matches(['"', '\'']);
    let label = label.split(['"', '\'']).next().unwrap_or_default();
    let found = Encoding::for_label(label.as_bytes());
    found.map(Some).ok_or_else(|| format!("declares the unknown encoding `{label}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn encodings_are_recognised() {
        let text = "Zürich, 5 µs\n";
        for bytes in [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into_bytes(),
            utf16(&format!("\u{feff}{text}"), u16::to_le_bytes),
            utf16(&format!("\u{feff}{text}"), u16::to_be_bytes),
            utf16(text, u16::to_le_bytes),
            utf16(text, u16::to_be_bytes),
            b"Z\xfcrich, 5 \xb5s\n".to_vec(),
        ] {
            assert_eq!(decode(bytes.clone()).as_deref(), Ok(text), "{bytes:?}");
        }
        assert_eq!(decode(b"a\rb\r".to_vec()).unwrap(), "a\nb\n");
        assert_eq!(decode(Vec::new()).unwrap(), "");
    }

    #[test]
    fn xml_declares_its_encoding() {
        let greek = b"<?xml version='1.0' encoding='ISO-8859-7'?><a>\xe1</a>".to_vec();
        assert!(decode(greek).unwrap().ends_with("<a>α</a>"));
        let wrong = b"<?xml version='1.0' encoding='UTF-8'?><a>Gen\xe8ve</a>".to_vec();
        assert!(decode(wrong).unwrap().ends_with("<a>Genève</a>"));
        let unknown = b"<?xml version=\"1.0\" encoding=\"martian\"?><a>\xe1</a>".to_vec();
        assert_eq!(decode(unknown).unwrap_err(), "declares the unknown encoding `martian`");
    }

    #[test]
    fn no_encoding_is_guessed_for_toml() {
        let text = "name = \"Zürich\"\n";
        for bytes in [text.as_bytes().to_vec(), utf16(text, u16::to_le_bytes), utf16(text, u16::to_be_bytes)]
        {
            assert_eq!(decode_unicode(bytes).as_deref(), Ok(text));
        }
        let error = decode_unicode(b"seed = 1\nname = \"Z\xfcrich\"\n".to_vec()).unwrap_err();
        assert_eq!(error, "line 2 is not UTF-8: save the file with this encoding");
    }

    #[test]
    fn binary_files_are_refused() {
        assert!(decode(b"\x7fELF\x02\0\0\0".to_vec()).unwrap_err().contains("not a text"));
        assert!(decode(b"PK\x03\x04\x14\0".to_vec()).unwrap_err().contains("save its table as CSV"));
    }
}
