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
        for mark in ["", "\u{feff}"] {
            let saved = format!("{mark}{}", text.replace('\n', end));
            let little = utf16(&saved, u16::to_le_bytes);
            let big = utf16(&saved, u16::to_be_bytes);
            for bytes in [saved.as_bytes(), &little, &big] {
                assert_eq!(decoded(bytes, Kind::Configuration), text, "{bytes:?}");
            }
        }
    }
    let joined = "\u{feff}a\r\n\u{feff}b\r\n\u{1a}";
    assert_eq!(decoded(joined.as_bytes(), Kind::Lines), "a\nb\n");
}

#[test]
fn comments_may_be_in_any_encoding() {
    let zone = decoded(b"a TXT \"x\\\"\" ; caf\xe9\rb A ::1", Kind::Zone);
    assert_eq!(zone, "a TXT \"x\\\"\" ; caf\u{fffd}\nb A ::1");
    let toml = decoded(b"a = 'c:\\' # \xb5\n", Kind::Configuration);
    assert_eq!(toml, "a = 'c:\\' # \u{fffd}\n");
    let lines = decoded(b"::/0 \xb5\xe7\xd0\xc5 # \xfc\n", Kind::Lines);
    assert_eq!(lines, "::/0 电信 # \u{fffd}\n");
}

#[test]
fn data_that_is_not_unicode_is_refused_with_its_line() {
    let cases: [(&[u8], Kind); 7] = [
        (b"; \xe9\r\na TXT \"; \xe9\"", Kind::Zone),
        (b"\ra TXT \\;\xe9", Kind::Zone),
        (b"a = '''\n# \xe9'''", Kind::Configuration),
        (b"{\n\"\xe9\": 1}", Kind::Json),
        (b"abc\nd\0e\0", Kind::Lines),
        (b"\xff\xfe\n\0a", Kind::Zone),
        (b"\xff\xfe\n\0\0\xd8a\0", Kind::Zone),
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
    assert!(SecretText::read_from(&b"caf\xe9"[..]).is_err());
}
