//! Files that people save.

use portolan_rdata::{is_made_by_servers, zonefile};
use portolan_types::text::{Kind, SecretText, decode};

pub(crate) const TEXTS: [&[u8]; 3] = [
    b"\xef\xbb\xbfa = \"\"\"\r\nb\"\"\" # caf\xe9\rc = \"\\\"\"\n",
    b"\xff\xfea\0 \0\x35\x75\r\0\n\0",
    b"192.0.2.0/24 \xb5\xe7\xd0\xc5 ; \xb1\xb8\n",
];

pub(crate) const ZONE: &str = r#"$TTL 1h
@ IN SOA ns1 admin ( 1 2 3 ; serial
    4 5 )
  MX 0 localhost.
; a comment
$ORIGIN sub
_sip._tcp.@ 60 SRV 0 0 5060 @
www HTTPS 1 . alpn="h2,h3" ; weight 3
*.a TXT "a;b" c\"d
x TYPE65400 \# 1 0a
"#;

/// Text has plain line ends, and reads the same when it is saved again as Windows does. A secret that is UTF-8 can
/// still be tried as it is written.
pub(crate) fn text(input: &[u8]) -> bool {
    assert!(portolan_types::text::tree_bytes(input) <= 640 * input.len());
    if let Ok(bytes) = portolan_types::text::bounded_tree_bytes(input, &[&["*"]]) {
        assert_eq!(bytes, portolan_types::text::tree_bytes(input));
    }
    if let (Ok(secret), Ok(written)) = (SecretText::read_from(input), str::from_utf8(input)) {
        let written = written.trim_end_matches(['\r', '\n']);
        assert!(secret.spellings().contains(&written));
    }
    let kinds = [Kind::Configuration, Kind::Zone, Kind::Table, Kind::Lines, Kind::Json, Kind::Key];
    let mut is_accepted = false;
    for kind in kinds {
        let Ok(text) = decode(input.to_vec(), kind) else {
            continue;
        };
        assert!(!text.contains(['\r', '\0']) && !text.starts_with('\u{feff}'));
        let saved = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let saved = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(decode(saved, kind).unwrap(), text);
        is_accepted = true;
    }
    is_accepted
}

/// A record that is read can be written, and then reads the same.
pub(crate) fn zone(input: &[u8]) -> bool {
    let Ok(text) = decode(input.to_vec(), Kind::Zone) else {
        return false;
    };
    let (records, problems) = zonefile::parse(&text, "example.com");
    for record in records.iter().filter(|it| !is_made_by_servers(&it.rtype)) {
        let (ttl, rtype) = (record.ttl, &record.rtype);
        let line = zonefile::line("example.com", "a.example.com", ttl, rtype, &record.content);
        let (again, problems) = zonefile::parse(&line, "example.com");
        assert_eq!(problems, [], "{line}");
        assert_eq!((again[0].ttl, &again[0].content), (ttl, &record.content));
    }
    problems.is_empty()
}
