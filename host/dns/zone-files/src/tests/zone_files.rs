use portolan_dns::{DomainName, LineCode, RecordKey, RecordType, RecordValue, SetId, canonical};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;

use super::{begin_with, listed, zone};
use crate::file_records::FileRecords;
use crate::merge::merge;
use crate::read::{ImportContext, ReadOptions, read_file};
use crate::{DesiredSet, ZoneDiff, ZoneSets, write_table, write_zone_file as write};

/// Imports a zone file. Returns the parsed file, and the desired sets after the import.
fn import(existing: &ZoneSets, text: &str, line: &str, replace: bool) -> (FileRecords, ZoneSets) {
    let options =
        ReadOptions { zone: &zone(), line: &LineCode::parse(line).unwrap(), with_ns: false };
    let file = read_file(text.as_bytes(), options, ImportContext::default()).unwrap();
    let sets = merge(existing, &file, options, replace).sets;
    (file, sets)
}

fn read(text: &str) -> (FileRecords, ZoneSets) {
    import(&ZoneSets::new(), text, "default", false)
}

#[test]
fn records_become_sets_and_provider_managed_records_are_left_out() {
    let (file, sets) = read(
        "$TTL 300
@ SOA ns1 admin 1 2 3 4 5
@ NS ns1
@ NS ns2
@ RRSIG SOA 13 2 300 20300101000000 20200101000000 1 @ AAAA
sub NS ns.sub
www A 192.0.2.2 ; switched off
www 60 A 192.0.2.1 ; weight of history
www 60 A 192.0.2.1
bücher.example.com. AAAA 2001:db8::1
; switched off: the old server
ftp.example.com A 192.0.2.3 ; weight 3 (for now)
; On the\u{a0}line CT: ftp 60 IN A 192.0.2.4
",
    );
    let expected = [
        "ftp A: 300 192.0.2.3",
        "sub NS: 300 ns.sub",
        "www A: 60 192.0.2.1, 192.0.2.2",
        "xn--bcher-kva AAAA: 300 2001:db8::1",
    ];
    assert_eq!(listed(&sets), expected);
    let left_out = [
        "line 2: SOA, which the zone's provider manages itself",
        "line 3: NS and 1 more, which",
        "line 5: RRSIG, which",
        "line 8: one of the TTLs 300 and 60 of www.example.com A, which is 60 now",
        "line 11: a comment that begins like a record",
        "line 12: a comment that resembles",
        "line 13: a comment that resembles",
    ];
    begin_with(&file.left_out, &left_out);
    begin_with(&file.notes, &["line 12: a name ends in example.com.example.com"]);
    begin_with(&file.problems, &[]);
}

#[test]
fn invalid_record_is_reported_with_its_line_number() {
    let (file, sets) = read(
        "$TTL 300
www CNAME a.example.net.
www A 192.0.2.1
a.example.org. A 192.0.2.1
long 4000000000 A 192.0.2.1
x A 192.0.2
two CNAME a.example.net.
two CNAME b.example.net.
y TLSA 3 1 1 abcd
",
    );
    let problems = [
        "line 2: www.example.com is a CNAME, which allows no other records beside it, and line 3 has A there",
        "line 4: `a.example.org.` is not within the zone example.com",
        "line 5: a TTL is 0 to",
        "line 6: `192.0.2` is not an IPv4 address",
        "line 7: two.example.com has several CNAME records",
        "line 9: `3 1 1 abcd` has a digest of 2 octets",
    ];
    begin_with(&file.problems, &problems);
    assert_eq!(listed(&sets), ["www A: 300 192.0.2.1"]);
}

#[test]
fn cloudflares_export_keeps_its_meaning_or_names_the_loss() {
    let (mut file, sets) = read(
        "example.com. 1 IN CNAME pages.example.net. ; cf_tags=cf-proxied:false
app.example.com. 1 IN A 198.51.100.1 ; the app cf_tags=eu,team:\"a,b\",cf-proxied:true
app.example.com. 1 IN TXT \"a\" ; for the mail
",
    );
    let expected = [
        "app A: 300 198.51.100.1 (comment=the app; proxied=true; tags=eu,team:a,b)",
        "app TXT: 300 \"a\" (comment=for the mail)",
        "example.com ALIAS: 300 pages.example.net (proxied=false)",
    ];
    assert_eq!(listed(&sets), expected);
    file.fit_attributes(&Default::default());
    let notes = ["line 1: the TTL 1 is Cloudflare's", "line 2: app.example.com A was proxied"];
    begin_with(&file.notes, &notes);
    begin_with(&read("a 1 A 192.0.2.1").0.notes, &["line 1: the TTL 1 stays"]);
}

#[test]
fn an_edited_comment_keeps_the_proxy_or_is_refused() {
    for tags in [
        ";cf-proxied:true",
        ";CF-Proxied:true",
        "cf-proxied:true;",
        "cf-proxied:true ; checked",
        " CF-Proxied: TRUE,",
    ] {
        let (_, sets) = read(&format!("app 300 A 192.0.2.1 ; cf_tags={tags}"));
        assert_eq!(listed(&sets), ["app A: 300 192.0.2.1 (proxied=true)"], "{tags}");
    }
    let (file, _) = read("app 300 A 192.0.2.1 ; cf_tags=cf-proxied:yes");
    begin_with(&file.problems, &["line 1: `cf-proxied:yes` is neither"]);
}

#[test]
fn a_weight_in_a_file_of_cloudflare_is_no_comment() {
    let (_, sets) =
        read("a 300 A 192.0.2.1 ; weight 3\nb 300 A 192.0.2.2 ; cf_tags=cf-proxied:true");
    assert_eq!(listed(&sets)[0], "a A: 300 192.0.2.1 (weight 3)");
}

#[test]
fn route53s_weights_are_kept_and_its_other_routing_is_refused() {
    let (file, sets) = read(
        r#"$TTL 60
a CNAME x.example.net. ; AWS routing="WEIGHTED" weight=3 identifier="x y"
a CNAME y.example.net. ; AWS routing="WEIGHTED" weight=0 healthCheckId="1" identifier="y"
b A 192.0.2.1 ; AWS routing="FAILOVER" failover="PRIMARY" identifier="p"
c 86400 AWS ALIAS A lb.example.net. Z1 false
* A 192.0.2.2 ; AWS routing="WEIGHTED" weight=1 identifier="both"
* A 192.0.2.3 ; AWS routing="WEIGHTED" weight=1 identifier="both"
"#,
    );
    let weighted = "a CNAME: 60 x.example.net (weight 3), y.example.net (weight 0)";
    assert_eq!(listed(&sets)[1..], [weighted]);
    let notes = ["line 2: Route 53's sets", "line 3: a.example.com CNAME loses its health"];
    begin_with(&file.notes, &notes);
    let problems = [
        "line 4: has Route 53's routing FAILOVER",
        "line 5: is an alias of Route 53",
        "line 7: is another value",
    ];
    begin_with(&file.problems, &problems);
}

#[test]
fn ambiguous_entry_is_a_problem() {
    let (file, _) = read("\\052.app 60 IN A 192.0.2.1\n");
    assert!(file.problems[0].reason.contains("write `*`"));

    let (_, on_ct) = import(&ZoneSets::new(), "www 60 IN A 192.0.2.1\n", "CT", false);
    let export = write(&zone(), &on_ct, &[]);
    let (file, _) = import(&ZoneSets::new(), &export, "CT", false);
    assert!(file.problems[0].reason.contains("leave --line out"));
}

const EXISTING: &str = "$TTL 60
@ MX 10 a
@ MX 20 b
old A 192.0.2.8
www A 192.0.2.1
; on the line CT: www 60 IN A 192.0.2.9
; on the line CT: old 60 IN A 192.0.2.9
";

fn changes(text: &str, line: &str, replace: bool) -> Vec<String> {
    let existing = read(EXISTING).1;
    let diff = ZoneDiff::between(&existing, &import(&existing, text, line, replace).1);
    let diff = diff.to_string().replace(".example.com", "");
    diff.lines().map(str::to_owned).collect()
}

#[test]
fn a_file_replaces_only_the_lines_that_it_has() {
    let changed = "~ www A line CT: 60 192.0.2.9 -> 5 192.0.2.2";
    let counts = "0 record sets to add, 1 to change, 0 to delete, 4 unchanged";
    assert_eq!(changes("www 5 A 192.0.2.2", "CT", false), [changed, counts]);
    let deleted = "- old A line CT: 60 192.0.2.9";
    let counts = "0 record sets to add, 1 to change, 1 to delete, 3 unchanged";
    assert_eq!(changes("www 5 A 192.0.2.2", "CT", true), [deleted, changed, counts]);
}

#[test]
fn a_set_loses_nothing_to_an_entry_that_is_skipped() {
    let only_old =
        ["- old A: 60 192.0.2.8", "0 record sets to add, 0 to change, 1 to delete, 4 unchanged"];
    for typo in [
        "@ MX 1O a",
        "@ MX 1O a\n@ MX 20 b",
        "@ XM 10 a\n@ MX 20 b",
        "@ 6O MX 10 a",
        "@ MX 10 \"a",
        "@ AAAA 10 a",
        "exmaple.com. MX 10 a",
    ] {
        let text = format!("$TTL 60\nwww A 192.0.2.1\n{typo}");
        assert_eq!(changes(&text, "default", true), only_old, "{typo}");
    }
    let unknown = changes("www 60 A 192.0.2.1\n$INCLUDE rest", "default", true);
    assert_eq!(unknown, ["0 record sets to add, 0 to change, 0 to delete, 5 unchanged"]);
}

#[test]
fn export_comments_out_records_that_other_servers_must_not_serve() {
    let (_, sets) = read(
        "www 0 A 192.0.2.1 ; weight 3
; switched off: www 0 IN A 192.0.2.2
; on the line CT: www 0 IN A 192.0.2.9
; the provider's own type: x 5 IN URL a;b
",
    );
    let text = write(&zone(), &sets, &[DomainName::parse("ns.example.net").unwrap()]);
    let lines: Vec<String> = text.lines().map(|line| line.replace('\t', " ")).collect();
    assert!(lines[2].starts_with("@ 3600 IN SOA ns.example.net. hostmaster.example.com. "));
    let expected = [
        "@ 3600 IN NS ns.example.net. ; managed by the provider",
        "; on the line CT: www 0 IN A 192.0.2.9",
        "www 0 IN A 192.0.2.1 ; weight 3",
        "; switched off: www 0 IN A 192.0.2.2",
        "; the provider's own type: x 5 IN URL a;b",
    ];
    assert_eq!(lines[3..], expected);
    assert!(write(&zone(), &sets, &[]).contains("--ns"));
}

/// Record types, each with a pattern that generates contents for it.
const CONTENTS: [(&str, &str); 12] = [
    ("A", "192\\.0\\.2\\.[1-9]"),
    ("MX", "[0-9] (\\.|localhost|mx\\.example\\.com|[a-z]\\.example\\.net)"),
    ("NS", "ns[1-3](\\.ns\\.cloudflare\\.com)?"),
    ("ALIAS", "[a-z](\\.example)?"),
    ("SRV", "0 0 443 [a-z]"),
    ("TXT", "[a-z ;()\\\\\"é\n]{0,300}"),
    ("TXT", "\"\" \"; weight [0-9]\" \"\""),
    ("CAA", "0 issue \"[a-z; ()]{0,9}\""),
    ("HTTPS", "1 (\\.|svc) alpn=h2 key65000=\"[a-z; ()]{1,5}\""),
    ("CDS", "1 13 99 [0-9a-f]{4}"),
    ("TYPE65400", "\\\\# 1 [0-9a-f]{2}"),
    ("URL", "[a-z ;(\"\\\\:,电\u{3000}]{0,9}[a-z](; weight 1|\u{3000})?"),
];

fn any_set() -> impl Strategy<Value = (RecordKey, DesiredSet)> {
    let label = "[a-z;:, \"\\\\电]{1,6}";
    let place = (
        "@|@|\\*|www|weight|in|60|_a\\.b|a\\.example\\.com\\.example\\.com",
        prop_oneof!["default", "CT", label],
        prop_oneof!["", label],
    );
    let data = proptest::sample::select(&CONTENTS[..]).prop_flat_map(|(rtype, content)| {
        let value = (proptest::option::of(any::<u32>()), any::<bool>());
        (Just(rtype), btree_map(content, value, 1..4))
    });
    let ttl = prop_oneof![0_u32..3, 0..=0x7fff_ffff_u32];
    (place, data, ttl, any::<bool>()).prop_filter_map(
        "refused",
        |(place, (rtype, values), ttl, adopt)| {
            let key = RecordKey {
                name: DomainName::in_zone(&place.0, &zone()).ok()?,
                rtype: RecordType::parse(rtype).ok()?,
                line: LineCode::parse(&place.1).ok()?,
                set_id: SetId::parse(&place.2).ok()?,
            };
            let values = values.into_iter().map(|(content, (weight, enabled))| {
                let content = canonical(&key.rtype, &content).ok()?;
                Some(RecordValue { content, weight, enabled })
            });
            let mut values: Vec<RecordValue> = values.collect::<Option<_>>()?;
            values.sort();
            values.dedup();
            Some((key, DesiredSet { ttl, values, adopt, attributes: Default::default() }))
        },
    )
}

proptest! {
    #[test]
    fn exported_zone_file_imports_unchanged(sets in vec(any_set(), 1..8), before in vec(any_set(), 0..4)) {
        let sets = ZoneSets::from_iter(sets);
        // Clear `adopt` (permission to take over a provider's existing records) in the pre-existing record sets. An
        // import keeps that flag from the set it replaces, so the result would otherwise differ from the exported sets.
        let before = before.into_iter().map(|(key, set)| (key, DesiredSet { adopt: false, ..set }));
        let text = write(&zone(), &sets, &[DomainName::parse("a.ns.cloudflare.com").unwrap()]);
        let (file, imported) = import(&before.collect(), &text, "default", true);
        prop_assert_eq!((file.problems, file.notes), (vec![], vec![]), "{}", text);
        prop_assert_eq!(imported, sets, "{}", text);
    }

    #[test]
    fn exported_table_imports_unchanged(sets in vec(any_set(), 1..8)) {
        // Skip sets that cannot round-trip: a cell loses its surrounding white space, and the server refuses a repeated
        // value.
        let is_trimmed = |text: &str| text.trim() == text;
        let mut sets = ZoneSets::from_iter(sets);
        sets.retain(|key, set| is_trimmed(key.set_id.as_str()) && set.values.iter().all(|it| is_trimmed(&it.content)));
        sets.retain(|_, set| set.values.windows(2).all(|two| two[0].content != two[1].content));
        let text = write_table(&zone(), &sets);
        let (file, imported) = read(&text);
        prop_assert_eq!((file.problems, file.notes, file.left_out), (vec![], vec![], vec![]), "{}", text);
        prop_assert_eq!(imported, sets, "{}", text);
    }
}
