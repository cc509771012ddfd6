use std::io::Write as _;
use std::net::IpAddr;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const IP2REGION: &str = "\
0.0.0.0|0.255.255.255|Reserved|Reserved|Reserved|0|0
192.0.2.0|192.0.2.9|中国|广东省|深圳市|中国电信|CN
192.0.2.10|192.0.2.19|中国|0|0|联通|CN
192.0.2.20|192.0.2.29|中国|浙江省|杭州市|阿里云|CN
192.0.2.30|192.0.2.39|中国|台湾省|0|中华电信|CN
192.0.2.40|192.0.2.49|Japan|Tokyo|0|0|JP
192.0.2.50|192.0.2.59|英国|0|伦敦|0|BT
192.0.2.60|192.0.2.69|中国|0|内蒙古|呼和浩特市|移动
2001:db8::|2001:db8::ffff|中国|北京市|北京市|教育网|CN
";

const DELEGATED: &str = "\
# A comment
2|apnic|20260101|5|19830613|20260101|+1000
apnic|*|asn|*|1|summary
apnic|*|ipv4|*|3|summary
apnic|JP|asn|64496|1|20020801|allocated
apnic|CN|ipv4|198.18.0.0|768|20110414|allocated
apnic|AU|ipv4|203.0.113.0|256|20110811|assigned|A91
apnic||ipv4|192.0.2.0|256||available|
apnic|JP|ipv6|2001:db8::|32|19990813|allocated
";

fn read(bytes: impl AsRef<[u8]>, line: Option<&str>) -> Result<PackedNetworks, NetworksError> {
    let options = ReadOptions { line: line.map(|line| line_code(line).unwrap()), invert: false };
    options.read(bytes.as_ref().to_vec())
}

fn table(networks: &PackedNetworks) -> LineTable {
    let priority = 0;
    merge(&[RankedNetworks { priority, networks }]).0
}

/// Looks up the ISP line of each space-separated IP address in `clients`. Returns the line codes separated by spaces,
/// with `-` for an address that has no line.
fn lines_at(networks: &PackedNetworks, clients: &str) -> String {
    let table = table(networks);
    let line = |client: &str| table.locate(client.parse().unwrap()).0;
    let lines = clients.split(' ').map(|it| line(it).map_or("-", |line| line.as_str()));
    Vec::from_iter(lines).join(" ")
}

/// Builds an IPv4 MaxMind DB in which each eighth of the address space has one of these records.
fn mmdb(records: [&[(&str, &str)]; 8]) -> Vec<u8> {
    let text = |text: &str| match text.len() {
        short @ ..29 => [&[0x40 | short as u8], text.as_bytes()].concat(),
        long => [&[0x5d, long as u8 - 29], text.as_bytes()].concat(),
    };
    let (mut pointers, mut data) = (Vec::from_iter(1..7_u32), Vec::new());
    for record in records {
        pointers.push(if record.is_empty() { 7 } else { 7 + 16 + data.len() as u32 });
        data.push(0xe0 | record.len() as u8);
        for (path, value) in record {
            let keys = Vec::from_iter(path.split('.').map(text));
            data.extend(keys.join(&0xe1));
            data.extend(text(value));
        }
    }
    let mut file = Vec::from_iter(pointers.iter().flat_map(|it| it.to_be_bytes()[1..].to_vec()));
    file.extend([0; 16].iter().chain(&data).chain(b"\xab\xcd\xefMaxMind.com\xe9"));
    let metadata: [(&str, &[u8]); 9] = [
        ("binary_format_major_version", b"\xa1\x02"),
        ("binary_format_minor_version", b"\xa0"),
        ("build_epoch", b"\x01\x02\x01"),
        ("database_type", b"\x41t"),
        ("description", b"\xe0"),
        ("ip_version", b"\xa1\x04"),
        ("languages", b"\x00\x04"),
        ("node_count", b"\xc1\x07"),
        ("record_size", b"\xa1\x18"),
    ];
    for (key, value) in metadata {
        file.extend(text(key).iter().chain(value));
    }
    file
}

fn database() -> Vec<u8> {
    mmdb([
        &[("country.iso_code", "JP")],
        &[("country_code", "JP")],
        &[],
        &[("country", "CN"), ("province", "广东省"), ("isp", "中国移动")],
        &[("autonomous_system_organization", "CHINANET-BACKBONE")],
        &[("country_code", "US"), ("as_name", "China Telecom Americas")],
        &[("registered_country.iso_code", "CN")],
        &[("autonomous_system_organization", "Somebody")],
    ])
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = Vec::new();
    for (name, content) in files {
        let header = format!("{name:\0<124}{:011o}{:\0<122}{:\0<255}", content.len(), "", "ustar");
        archive.extend(header.as_bytes().iter().chain(*content));
        archive.resize(archive.len().next_multiple_of(512), 0);
    }
    archive
}

#[test]
fn every_edition_of_ip2region_gives_the_most_exact_line() {
    let networks = read(IP2REGION, None).unwrap();
    let clients = "0.0.0.1 192.0.2.9 192.0.2.10 192.0.2.20 192.0.2.30 192.0.2.40 192.0.2.50 192.0.2.60 2001:db8::1";
    assert_eq!(
        lines_at(&networks, clients),
        "- CT-gd CU country-CN country-TW country-JP OverSea CMCC-nm CNEdu-bj"
    );
    let six_fields = read("192.0.2.0|192.0.2.9|中国|福建省|福州市|电信", None).unwrap();
    assert_eq!(lines_at(&six_fields, "192.0.2.1"), "CT-fj");
}

#[test]
fn table_saved_by_a_spreadsheet_reads_the_same() {
    for text in [IP2REGION, DELEGATED] {
        for separator in ["|", "\t", ";", ","] {
            let quoted = |row: &str| format!("\"{}\"|\n||\n", row.replace('|', "\"|\""));
            let rows = String::from_iter(text.lines().filter(|it| it.contains('|')).map(quoted));
            let saved = format!("Networks of 2026||\nfirst|last|country\n{rows}");
            assert_eq!(read(saved.replace('|', separator), None), read(text, None));
        }
    }
}

#[test]
fn delegated_range_need_not_be_a_cidr_network() {
    let networks = read(DELEGATED, None).unwrap();
    assert_eq!(
        lines_at(&networks, "198.18.2.255 198.18.3.0 203.0.113.1 192.0.2.1 2001:db8::1"),
        "country-CN - country-AU - country-JP"
    );
    let (client, priority) = ("198.18.2.1".parse().unwrap(), 7);
    assert_eq!(table(&networks).locate(client).1, 24);
    let networks = &networks;
    let matches = LineMatch::all([("apnic", RankedNetworks { priority, networks })], client);
    assert_eq!(matches[0].network, "198.18.0.0-198.18.2.255");
}

#[test]
fn an_mmdb_is_read_in_the_spelling_and_the_packing_of_each_publisher() {
    let archive = tar(&[("db/LICENSE.txt", b"text"), ("db/a.mmdb", &database())]);
    for file in [database(), gzip(&database()), gzip(&archive)] {
        let networks = read(file, None).unwrap();
        assert_eq!(networks.counts(), [5, 0], "neighbours are joined");
        let clients = "1.0.0.0 32.0.0.0 64.0.0.0 96.0.0.0 128.0.0.0 160.0.0.0 192.0.0.0 224.0.0.0";
        assert_eq!(
            lines_at(&networks, clients),
            "country-JP country-JP - CMCC-gd CT country-US country-CN -"
        );
    }
}

#[test]
fn an_inverted_list_has_the_other_public_addresses_of_its_families() {
    let options = ReadOptions { line: line_code("海外").ok(), invert: true };
    let networks = options.read(b"198.18.0.0/15\n198.18.0.0/24\n".into()).unwrap();
    let clients = "198.17.255.255 198.19.0.0 198.20.0.0 10.0.0.1 127.0.0.1 240.0.0.1 2001:db8::1";
    assert_eq!(lines_at(&networks, clients), "OverSea - OverSea - - - -");
    assert_eq!(options.read(Vec::new()).unwrap().counts(), [0, 0]);
}

#[test]
fn invalid_file_is_refused_with_its_row() {
    let overlapping = (0..=200).map(|it| format!("192.0.2.{it}|192.0.2.255|Japan|0|0|0|JP\n"));
    let cut = |text: &str, bytes: usize| text.as_bytes()[..text.len() - bytes].to_vec();
    let cases: [(Vec<u8>, &str); 12] = [
        (b"CT 192.0.2.0/24\nCT 192.0.2".into(), "line 2: `192.0.2` is not a network"),
        (cut(IP2REGION, 4), "line 9: it has 6 fields, not 7"),
        (IP2REGION.replace("2.19|", "2.1|").into(), "line 3: 192.0.2.10 to 192.0.2.1 is not"),
        (DELEGATED.replace("|768|", "|0|").into(), "line 6: `198.18.0.0` and `0` are not"),
        (cut(DELEGATED, 20), "line 9: `apnic|JP|ipv6|2001:db8::|32` is no row"),
        (cut(DELEGATED, 85), "announces 3 rows for IPv4, and it has 2"),
        (String::from_iter(overlapping).into(), "overlap at 192.0.2.200"),
        (b"\n<!DOCTYPE html>".into(), "a web page"),
        (b"\x02\0\x01\0\xff\xff\xff".into(), "not the .xdb"),
        (gzip(DELEGATED.as_bytes())[..40].into(), "cut short"),
        (database()[150..].into(), "the MMDB is damaged"),
        (mmdb([&[("city", "Paris")]; 8]), "no record of the MMDB names a country"),
    ];
    for (file, words) in cases {
        let error = read(file, None).unwrap_err().to_string();
        assert!(error.contains(words), "{words}: {error}");
    }
    let error = read(DELEGATED, Some("CT")).unwrap_err().to_string();
    assert!(error.contains("name no line"), "{error}");
}

#[test]
fn overlapping_sources_are_merged_and_overruled_networks_counted() {
    let texts = [
        "CT 198.18.0.0/16\nCT 192.0.2.0/24\nCT 192.0.2.0/24\nCMCC 198.18.9.0/24",
        "CU 198.18.1.0/24\nCU 192.0.2.0/24\nCU 203.0.113.0/24",
        "country-CN 192.0.2.0/25\ncountry-JP 203.0.113.0/28\ncountry-JP 198.19.0.0/16",
    ];
    let all = texts.map(|text| read(text, None).unwrap());
    let sources = all.iter().zip([1, 1, 2]);
    let sources =
        Vec::from_iter(sources.map(|(networks, priority)| RankedNetworks { priority, networks }));
    let (table, overruled) = merge(&sources);
    assert_eq!(overruled, [1, 1, 1]);
    let clients = ["198.18.0.1", "198.18.1.1", "192.0.2.1", "203.0.113.1", "198.19.0.1"];
    let lines = clients.map(|it| table.locate(it.parse().unwrap()).0.unwrap().as_str());
    assert_eq!(lines, ["CT", "CU", "CT", "CU", "country-JP"]);
}

/// The packed form is stored, so every later release must still read the bytes in this test.
#[test]
fn the_packed_form_stays_as_it_is() {
    let stored = b"\x89lines\0\x01\0\0\x01\x02CT\x01\x08\x82\x80\x80\x06\0\0\x01\x7f\0\x01\0";
    let networks = read("192.0.2.0/24\n::/0", Some("CT")).unwrap();
    assert_eq!(networks.bytes(), stored);
    assert_eq!(read(stored, None), Ok(networks));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// A lookup in the table gives the same line as a linear search of all networks. The returned scope is the widest
    /// prefix around the address whose addresses all get that line.
    #[test]
    fn the_table_agrees_with_the_definition(
        sources in prop::collection::vec(
            (0..2_u32, prop::collection::vec((0..64_u8, 0..64_u8, 0..3_usize), 0..12)),
            1..4,
        ),
    ) {
        // Use the highest IPv4 addresses, so that a range may end with the very last one.
        let address = |low: u8| IpAddr::from([255, 255, 255, 192 + low]);
        let packed = Vec::from_iter(sources.iter().map(|(priority, ranges)| {
            let rows = ranges.iter().map(|&(one, other, line)| {
                let (first, last) = (address(one.min(other)), address(one.max(other)));
                format!("{first}|{last}|X|0|0|0|{}\n", ["JP", "US", "DE"][line])
            });
            let networks = read(String::from_iter(rows), None).unwrap();
            (*priority, PackedNetworks::parse(networks.bytes().into()).unwrap())
        }));
        let ranked = Vec::from_iter(packed.iter().map(|(priority, networks)| {
            RankedNetworks { priority: *priority, networks }
        }));
        let (table, _) = merge(&ranked);
        let expected = Vec::from_iter((0..64).map(|low| {
            let matches = LineMatch::all(ranked.iter().map(|it| ("", *it)), address(low));
            matches.into_iter().next().map(|it| it.line)
        }));
        for low in 0..64_u8 {
            let (line, scope) = table.locate(address(low));
            prop_assert_eq!(line, expected[usize::from(low)].as_ref());
            let is_uniform = |prefix: u8| {
                let mut block = expected.chunks(1 << (32 - prefix));
                let block = block.nth(usize::from(low >> (32 - prefix))).unwrap();
                block.iter().all(|it| it.as_ref() == line)
            };
            prop_assert_eq!(Some(scope.max(26)), (26..=32).find(|prefix| is_uniform(*prefix)));
        }
    }

    #[test]
    fn a_damaged_file_is_refused_or_gives_networks_that_can_be_stored(
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..3),
    ) {
        let packed = read(IP2REGION, None).unwrap().bytes().to_vec();
        for mut file in [IP2REGION.into(), DELEGATED.into(), database(), packed] {
            for (place, byte) in &changes {
                *place.get_mut(&mut file) = *byte;
            }
            if let Ok(networks) = read(file, None) {
                prop_assert!(table(&networks).range_count() >= 2);
                prop_assert_eq!(PackedNetworks::parse(networks.bytes().into()), Ok(networks));
            }
        }
    }
}

#[test]
fn a_row_that_cannot_be_decoded_is_refused_and_a_comment_is_not() {
    let good =
        [b"# \xb1\xb8\n", "1.0.1.0|1.0.3.255|中国|福建省|福州市|电信|CN\n".as_bytes()].concat();
    assert!(ReadOptions::default().read(good.clone()).is_ok());
    let gbk =
        [&good[..], b"1.0.8.0|1.0.15.255|\xd6\xd0\xb9\xfa|0|0|\xb5\xe7\xd0\xc5|CN\n"].concat();
    let error = ReadOptions::default().read(gbk).err().unwrap().to_string();
    assert!(error.contains("3: it is neither UTF-8"), "{error}");
}
