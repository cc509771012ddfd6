use super::*;

fn read(text: &str) -> Vec<String> {
    let (records, problems) = parse(text, "example.com");
    assert_eq!(problems, [], "{text}");
    let show = |record: &Record| {
        let Record { line, name, rtype, ttl, content } = record;
        format!("{line}: {name} {ttl} {rtype} {content}")
    };
    records.iter().map(show).collect()
}

#[test]
fn a_file_is_read_as_servers_write_it() {
    let text = r#"; exported by hand
$TTL 1h
$ORIGIN example.com.
@   IN SOA ns1 hostmaster (
        2024010101 ; serial
        7200 3600 1209600 300 )
    IN NS  ns1
       NS  ns.example.net.
www 300 IN A 192.0.2.1
    IN 60 AAAA 2001:DB8::1
\042.dev  CNAME www
txt TXT "v=spf1 -all; x" bare ( "two"
    "three" )
_443._tcp.www TLSA 3 1 1 ( abcd
   ef01 )
$ORIGIN sub
mail 1d2h MX 10 mail
@ HTTPS 1 . alpn="h2,h3" ipv4hint=192.0.2.1
x TYPE65400 \# 3 0A00FF
y TYPE52 \# 4 03010100
"#;
    assert_eq!(
        read(text),
        [
            "4: example.com 3600 SOA ns1 hostmaster 2024010101 7200 3600 1209600 300",
            "7: example.com 3600 NS ns1.example.com",
            "8: example.com 3600 NS ns.example.net",
            "9: www.example.com 300 A 192.0.2.1",
            "10: www.example.com 60 AAAA 2001:db8::1",
            "11: *.dev.example.com 3600 CNAME www.example.com",
            r#"12: txt.example.com 3600 TXT "v=spf1 -all; x" "bare" "two" "three""#,
            "14: _443._tcp.www.example.com 3600 TLSA 3 1 1 abcdef01",
            "17: mail.sub.example.com 93600 MX 10 mail.sub.example.com",
            "18: sub.example.com 3600 HTTPS 1 . alpn=h2,h3 ipv4hint=192.0.2.1",
            r"19: x.sub.example.com 3600 TYPE65400 \# 3 0a00ff",
            "20: y.sub.example.com 3600 TLSA 3 1 1 00",
        ]
    );
}

#[test]
fn a_missing_ttl_is_the_last_one_or_the_soas() {
    let soa = "@ SOA a. b. 1 2 3 4 300\nwww A 192.0.2.1\nftp 60 A 192.0.2.1\nx A 192.0.2.1\n";
    let ttls: Vec<u32> = parse(soa, "a").0.iter().map(|record| record.ttl).collect();
    assert_eq!(ttls, [300, 300, 60, 60]);
}

#[test]
fn unreadable_entry_is_reported_with_its_line_and_the_rest_is_read() {
    let text = "\
$TTL 60\r
a A 192.0.2.1\r
b A 192.0.2\r
$INCLUDE other.zone
c CH TXT \"x\"
d TXT \"open
e )
f FOO bar
g
h IN
a..b A 192.0.2.1
i A 192.0.2.2
j MX ( 10
";
    let (records, problems) = parse(text, "example.com.");
    let names: Vec<&str> = records.iter().map(|record| record.name.as_str()).collect();
    assert_eq!(names, ["a.example.com", "i.example.com"]);
    let expected = [
        (3, "not an IPv4 address"),
        (4, "$INCLUDE"),
        (5, "class CH"),
        (6, "quotation mark"),
        (7, "`)`"),
        (8, "FOO"),
        (9, "has no type"),
        (10, "has no type"),
        (11, "`a..b` is not a name"),
        (13, "never closed"),
    ];
    for (problem, (line, reason)) in problems.iter().zip(expected) {
        assert_eq!(problem.line, line, "{problem:?}");
        assert!(problem.reason.contains(reason), "{problem:?}");
    }
    assert_eq!(problems.len(), expected.len(), "{problems:?}");
    let (_, problems) = parse("  A 192.0.2.1\nwww A 192.0.2.1", "a");
    assert!(problems[0].reason.contains("no name before it"));
    assert!(problems[1].reason.contains("no TTL"));
}

#[test]
fn written_line_parses_to_the_same_record() {
    for (name, rtype, content) in [
        ("example.com", "MX", "10 mail.example.net"),
        ("*.a.example.com", "TXT", r#""a;b" "c\"d""#),
        ("www.example.com", "HTTPS", "1 . alpn=h2"),
        ("notexample.com", "A", "192.0.2.1"),
    ] {
        let line = line("example.com", name, 0, rtype, content);
        assert_eq!(read(&line), [format!("1: {name} 0 {rtype} {content}")], "{line}");
    }
}

#[test]
fn records_after_a_broken_entry_are_not_given_to_another_name() {
    let text = "\
$TTL 60
a A 192.0.2.1
b..c A 192.0.2.2
  A 192.0.2.3
d TXT \"\"two words\"\"
  A 192.0.2.4
$ORIGIN e..f
g A 192.0.2.5
$ORIGIN example.com.
_sip._tcp.@ SRV 0 0 5060 @
";
    let (records, problems) = parse(text, "example.com");
    let names: Vec<&str> = records.iter().map(|record| record.name.as_str()).collect();
    let expected = ["a.example.com", "d.example.com", "_sip._tcp.example.com"];
    assert_eq!(names, expected);
    let lines: Vec<usize> = problems.iter().map(|problem| problem.line).collect();
    assert_eq!(lines, [3, 4, 5, 7, 8]);
}
