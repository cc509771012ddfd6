use std::io::{self, ErrorKind};

use super::*;

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

fn decoded(bytes: &[u8], kind: Kind) -> String {
    decode(bytes.to_vec(), kind).unwrap_or_else(|error| error.to_string())
}

#[test]
fn every_encoding_and_line_ending_decodes_to_the_same_text() {
    let text = "a = \"上海 🌏\"\n\nb = 2\n";
    for end in ["\n", "\r\n", "\r"] {
        let plain = text.replace('\n', end);
        let marked = format!("\u{feff}{plain}");
        let (little, big) = (utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes));
        for bytes in [plain.as_bytes(), marked.as_bytes(), &little, &big] {
            for kind in [Kind::Configuration, Kind::Table] {
                assert_eq!(decoded(bytes, kind), text, "{bytes:?}");
            }
        }
    }
    let joined = "\u{feff}a\r\n\u{feff}b\r\n\u{1a}";
    assert_eq!(decoded(joined.as_bytes(), Kind::Lines), "a\nb\n");
}

#[test]
fn only_a_table_is_read_as_gbk() {
    let gbk = b"www,A,\xb5\xe7\xd0\xc5\n";
    assert_eq!(decoded(gbk, Kind::Table), "www,A,电信\n");
    for kind in [Kind::Zone, Kind::Lines] {
        assert!(decoded(gbk, kind).contains(UNDECODED));
    }
    let damaged = ["a,上海电信\nb,caf".as_bytes(), b"\xe9\n"].concat();
    assert_eq!(decoded(&damaged, Kind::Table), "a,上海电信\nb,caf\u{fffd}\n");
}

#[test]
fn a_replacement_character_in_valid_text_is_a_character() {
    assert_eq!(decoded("\"\u{fffd}\"".as_bytes(), Kind::Json), "\"\u{fffd}\"");
    assert_eq!(SecretText::read_from("\u{fffd}".as_bytes()).unwrap().expose(), "\u{fffd}");
}

#[test]
fn data_that_is_not_unicode_is_refused_with_its_line() {
    let cases: [(&[u8], Kind); 6] = [
        (b"{\r\n\"\xe9\": 1}", Kind::Json),
        (b"1\r\"\xe9\"", Kind::JsonLines),
        (b"abc\nd\0e\0", Kind::Lines),
        (b"\n\0a\0", Kind::Zone),
        (b"\xff\xfe\n\0a", Kind::Json),
        (b"\xff\xfe\n\0\0\xd8a\0", Kind::Json),
    ];
    for (bytes, kind) in cases {
        let error = decode(bytes.to_vec(), kind).unwrap_err().to_string();
        assert!(error.starts_with("line 2 "), "{bytes:?}: {error}");
    }
}

#[test]
fn an_endless_stream_is_refused_at_the_limit() {
    let error = read_bytes(io::repeat(b'a'), Kind::Configuration).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::FileTooLarge);
    assert!(error.to_string().contains("1 MiB"), "{error}");
    assert!(read_bytes(&vec![b'a'; 1 << 20][..], Kind::Configuration).is_ok());
}

#[test]
fn a_secret_loses_only_its_byte_order_mark_and_trailing_line_endings() {
    let saved = "\u{feff}a\r\nb \r\n\n";
    for bytes in [saved.as_bytes(), &utf16(saved, u16::to_le_bytes)] {
        let secret = SecretText::read_from(bytes).unwrap();
        assert_eq!(secret.expose(), "a\r\nb ");
        assert!(secret.is_padded());
    }
    let secret = SecretText::read_from(saved.as_bytes()).unwrap();
    assert_eq!(secret.spellings(), ["a\r\nb ", "a\r\nb", "\u{feff}a\r\nb "]);
    let plain = SecretText::read_from(&b"a\n"[..]).unwrap();
    assert_eq!(plain.spellings(), ["a"]);
}

#[test]
fn a_secret_that_is_not_text_is_refused_but_an_existing_passphrase_may_have_nul() {
    let unmarked = utf16("ab", u16::to_le_bytes);
    for bytes in [&b"caf\xe9"[..], b"\xff\xfea\0b", &unmarked] {
        let error = SecretText::read_from(bytes).err().unwrap().to_string();
        assert!(error.starts_with("line 1 "), "{error}");
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, unmarked).unwrap();
    assert_eq!(SecretText::read_existing(file.path()).unwrap().spellings(), ["a\0b\0"]);
}
