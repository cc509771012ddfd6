use proptest::prelude::*;

use super::*;

fn read(rtype: &str, text: &str) -> Result<String, String> {
    canonical(rtype, text, &as_written)
}

/// Test contents: the type, the text as people write it, its canonical form, and its octets as BIND's
/// `named-rrchecker -u` prints them.
const CONTENTS: &[(&str, &str, &str, &str)] = &[
    ("A", " 192.0.2.1 ", "192.0.2.1", "c0000201"),
    ("AAAA", "2001:DB8:0:0::1", "2001:db8::1", "20010db8000000000000000000000001"),
    ("AFSDB", "1 a.", "1 a", "0001016100"),
    (
        "CAA",
        "0 ISSUE ca.example; x=1",
        r#"0 issue "ca.example; x=1""#,
        "0005697373756563612e6578616d706c653b20783d31",
    ),
    ("CDNSKEY", "0 3 0 0", "0 3 0 AA==", "0000030000"),
    ("CDS", "0 0 0 0", "0 0 0 00", "0000000000"),
    ("CERT", "PKIX 0 0 Zg==", "1 0 0 Zg==", "000100000066"),
    ("CNAME", "A.Bc.", "a.bc", "016102626300"),
    (
        "CSYNC",
        "66 3 AAAA a NS TYPE1234",
        "66 3 A NS AAAA TYPE1234",
        "000000420003000460000008041b000000000000000000000000000000000000000000000000000020",
    ),
    ("DNSKEY", "257 3 13 Zm9v YmFy", "257 3 13 Zm9vYmFy", "0101030d666f6f626172"),
    ("DS", "60485 RSASHA256 2 AB", "60485 8 2 ab", "ec450802ab"),
    ("HINFO", "PC \"Linux 6\"", r#""PC" "Linux 6""#, "025043074c696e75782036"),
    ("HTTPS", "0 A.b.", "0 a.b", "00000161016200"),
    ("HTTPS", "1 . alpn=\"h2,h3\"", "1 . alpn=h2,h3", "00010000010006026832026833"),
    (
        "LOC",
        "42 21 54 N 71 6 18 W -24m 30m",
        "42 21 54.000 N 71 6 18.000 W -24.00m 30.00m 10000.00m 10.00m",
        "0033161389172dd070be15f000988d20",
    ),
    (
        "LOC",
        "0 S 180 E 0",
        "0 0 0.000 N 180 0 0.000 E 0.00m 1.00m 10000.00m 10.00m",
        "0012161380000000a69fb20000989680",
    ),
    ("MX", "010 .", "10 .", "000a00"),
    (
        "NAPTR",
        r#"100 10 u "E2U+sip" "!^.*$!sip:a@b!" ."#,
        r#"100 10 "u" "E2U+sip" "!^.*$!sip:a@b!" ."#,
        "0064000a0175074532552b7369700e215e2e2a24217369703a6140622100",
    ),
    ("OPENPGPKEY", "Zg==", "Zg==", "66"),
    ("RP", r"first\.last.a. .", r"first\.last.a .", "0a66697273742e6c61737401610000"),
    ("SRV", "1 2  443 a.b", "1 2 443 a.b", "0001000201bb0161016200"),
    ("SSHFP", "4 2 00FF", "4 2 00ff", "040200ff"),
    (
        "SVCB",
        r#"16 a mandatory=ipv4hint,alpn alpn="f\\\\oo\\,bar,h2" key667="a b" ipv4hint=192.0.2.1 no-default-alpn port=53 ech=Zg=="#,
        r#"16 a mandatory=alpn,ipv4hint alpn=f\\\\oo\\,bar,h2 no-default-alpn port=53 ipv4hint=192.0.2.1 ech="Zg==" key667="a b""#,
        "001001610000000004000100040001000c08665c6f6f2c62617202683200020000000300020035000400\
         04c00002010005000166029b0003612062",
    ),
    (
        "SVCB",
        r#"1 a key7="/dns-query{?dns}""#,
        r#"1 a dohpath="/dns-query{?dns}""#,
        "0001016100000700102f646e732d71756572797b3f646e737d",
    ),
    ("TLSA", "3 1 1 AB CD", "3 1 1 abcd", "030101abcd"),
    ("TLSA", r"\# 4 0301 0100", "3 1 1 00", "03010100"),
    ("TXT", r#""a\098"   "" c"#, r#""ab" "" "c""#, "026162000163"),
    ("TYPE65400", r"\# 3 0a 00 FF", r"\# 3 0a00ff", "0a00ff"),
    ("TYPE65400", r"\# 0", r"\# 0", ""),
    (
        "URI",
        "10 1 \"https://a.example/\"",
        "10 1 \"https://a.example/\"",
        "000a000168747470733a2f2f612e6578616d706c652f",
    ),
];

#[test]
fn content_has_one_spelling_and_the_same_octets_as_in_bind() {
    for (rtype, written, expected, octets) in CONTENTS {
        let spelling = read(rtype, written).unwrap();
        assert_eq!(spelling, *expected, "{rtype} {written}");
        assert_eq!(read(rtype, &spelling).unwrap(), spelling, "{rtype} twice");
        let data = encode(rtype, &spelling, &as_written).unwrap();
        let mut shown = String::new();
        radix::push_hex(&mut shown, &data);
        assert_eq!(shown, *octets, "{rtype} {written}");
    }
}

#[test]
fn error_names_the_invalid_word_and_the_expected_form() {
    for (rtype, written, reason) in [
        ("MX", "mail.example.com", "the preference `mail.example.com` is not a number"),
        ("MX", "70000 a", "0 to 65535"),
        ("A", "192.0.2", "`192.0.2` is not an IPv4 address"),
        ("SRV", "1 2 3", "priority weight port host"),
        ("CAA", "0 issue", "the value is missing"),
        ("HTTPS", "1 . alpn=h2 alpn=h3", "twice"),
        ("HTTPS", "1 . mandatory=port alpn=h2", "`port` is mandatory"),
        ("HTTPS", "1 . colour=blue", "the parameter `colour` is not known"),
        ("HTTPS", "1 . port=http", "0 to 65535"),
        ("HTTPS", "1 . no-default-alpn=1", "takes no value"),
        ("TLSA", "3 1 1 abc", "pairs of hexadecimal digits"),
        ("TLSA", "3 1 1", "the data is missing"),
        ("DNSKEY", "257 3 13 Zg", "base 64"),
        ("LOC", "91 N 0 E 0", "0 to 90"),
        ("LOC", "N 0 E 0", "before N"),
        ("A", "192.0.2.1 192.0.2.2", "`192.0.2.2` is too much"),
        ("TXT", "\"open", "closing quote"),
        ("TYPE65400", "anything", "`\\# 2 0a00`"),
        ("TYPE65400", "\\# 2 00", "a length and its octets"),
        ("MX", "\\# 1 00", "not what MX records hold"),
    ] {
        let error = read(rtype, written).unwrap_err();
        assert!(error.contains(reason), "{rtype} {written}: {error}");
    }
    assert_eq!(read("LUA", " A \"x\" ").unwrap(), "A \"x\"");
}

#[test]
fn with_dots_adds_the_trailing_dot_to_all_host_names() {
    for (rtype, content, expected) in [
        ("MX", "10 mail.example.com", "10 mail.example.com."),
        ("MX", "0 .", "0 ."),
        ("HTTPS", "1 a.b alpn=h2", "1 a.b. alpn=h2"),
        ("RP", "a.b c.d", "a.b. c.d."),
        ("ALIAS", "a.b", "a.b."),
        ("A", "192.0.2.1", "192.0.2.1"),
        ("URL", "http://a.b", "http://a.b"),
    ] {
        assert_eq!(with_dots(rtype, content), expected);
    }
}

#[test]
fn host_names_are_resolved_by_the_callers_function() {
    let in_zone = |name: &str| match name.strip_suffix('.') {
        Some(absolute) => Ok(absolute.to_owned()),
        None => Ok(format!("{name}.example.com")),
    };
    let read = |rtype, text| canonical(rtype, text, &in_zone).unwrap();
    assert_eq!(read("MX", "10 mail"), "10 mail.example.com");
    assert_eq!(read("SVCB", "1 a.b. port=53"), "1 a.b port=53");
}

#[test]
fn pointers_in_messages_are_followed() {
    // The message has the name `a.b` at offset 0, followed by NAPTR data that ends in a pointer to that name.
    let message = b"\x01a\x01b\0\0\x01\0\x02\x01u\0\0\xc0\0after";
    let data = expand("NAPTR", message, 5, 15).unwrap();
    assert_eq!(decode("NAPTR", &data).unwrap(), r#"1 2 "u" "" "" a.b"#);
    assert_eq!(expand("TYPE1234", message, 0, 3).unwrap(), b"\x01a\x01");
}

#[test]
fn digests_that_were_cut_off_are_noticed() {
    let flaw_of = |rtype, text: &str| flaw(rtype, &encode(rtype, text, &as_written).unwrap());
    let whole = "ab".repeat(32);
    assert_eq!(flaw_of("TLSA", &format!("3 1 1 {whole}")), None);
    assert_eq!(flaw_of("TLSA", "3 1 0 ab"), None);
    assert!(flaw_of("TLSA", "3 1 1 ab").unwrap().contains("of 1 octets"));
    assert!(flaw_of("SSHFP", &format!("1 1 {whole}")).is_some());
    assert!(flaw_of("DS", &format!("1 8 2 {}", &whole[2..])).is_some());
}

fn rtypes() -> impl Strategy<Value = &'static str> {
    let mut all: Vec<&str> = types::types().collect();
    all.extend(["ALIAS", "TYPE65400"]);
    prop::sample::select(all)
}

proptest! {
    /// For any octets that a server sends, the decoded text is in canonical form and encodes to the same octets.
    #[test]
    fn octets_survive_as_text(
        rtype in rtypes(),
        data in prop::collection::vec(prop_oneof![0_u8..8, any::<u8>()], 0..40),
    ) {
        if let Some(text) = decode(rtype, &data) {
            let again = encode(rtype, &text, &as_written);
            // The case of names does not matter, and a size of zero can be written in several ways.
            let same = again.as_ref().is_ok_and(|again| {
                again.eq_ignore_ascii_case(&data) || rtype == "LOC"
            });
            prop_assert!(same, "{} {}: {:?}", rtype, text, again);
            prop_assert_eq!(canonical(rtype, &text, &as_written), Ok(text.clone()));
        }
    }

    /// Canonicalizing is idempotent: for any input text, canonicalizing the result again does not change it.
    #[test]
    fn a_spelling_is_stable(
        rtype in rtypes(),
        text in r#"([0-9]{1,3} ){0,3}[a-z.]{0,6}( [a-z0-9]{1,5}=?"?[ -~]{0,6}"?){0,2}|\PC{0,20}"#,
    ) {
        if let Ok(once) = canonical(rtype, &text, &as_written) {
            prop_assert_eq!(canonical(rtype, &once, &as_written), Ok(once.clone()));
        }
    }
}
