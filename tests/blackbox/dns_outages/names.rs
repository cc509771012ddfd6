//! What the provider `local` accepts, it serves.

use std::fs;
use std::process::Command;

use portolan_tests::dig;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use tempfile::TempDir;

use super::{Served, ZONE, dig_at, printed, record};
use crate::dns::{in_sync, want_accepted};

impl Served {
    fn import(&self, zone: &str, file: &str, text: &str) -> String {
        let path = self.home.path().join(file);
        fs::write(&path, text).unwrap();
        self.run(&["dns", "zone", "import", zone, path.to_str().unwrap(), "--replace", "--yes"])
    }

    /// The records of a zone file as BIND writes them, without the SOA.
    fn compiled(&self, zone: &str, text: &str) -> Vec<String> {
        let path = self.home.path().join("compiled");
        fs::write(&path, text).unwrap();
        let mut command = Command::new("named-compilezone");
        command
            .current_dir(self.home.path())
            .args(["-q", "-i", "none", "-k", "ignore", "-o", "-", zone]);
        let lines = printed(command.arg(path)).to_lowercase();
        let lines = lines.lines().map(|it| Vec::from_iter(it.split_whitespace()).join(" "));
        let mut lines = Vec::from_iter(lines.filter(|it| !it.contains(" in soa ")));
        lines.sort();
        lines
    }

    async fn transferred(&self, zone: &str) -> Vec<String> {
        in_sync(&self.client(), zone).await;
        self.compiled(zone, &dig_at(self.server, &[zone, "AXFR"]))
    }
}

const HEAD: &str = "$TTL 60\n@ SOA ns1.test. a.test. 1 2 3 4 5\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_zone_publishes_its_own_name_servers_and_none_without_an_address() {
    let served = Served::start(&[ZONE]).await;
    served.import(ZONE, "zone", &format!("{HEAD}www A 192.0.2.1\n"));
    served.answers("www.shop.test", "A", &["192.0.2.1"]).await;
    assert_eq!(dig(served.server, ZONE, "NS"), [""; 0]);

    served.import(ZONE, "zone", &format!("{HEAD}@ NS ns1\n@ NS ns2\nns1 A 192.0.2.53\n"));
    served.answers(ZONE, "NS", &["ns1.shop.test."]).await;
    assert!(dig(served.server, ZONE, "SOA")[0].starts_with("ns1.shop.test. "));
    for path in ["/api/v1/dns/verify", "/api/v1/status"] {
        served.says(path, "ns2.shop.test has no address", true).await;
    }
    served.run(&["dns", "record", "add", ZONE, "ns2", "AAAA", "2001:db8::53"]);
    served.answers(ZONE, "NS", &["ns1.shop.test.", "ns2.shop.test."]).await;
    served.says("/api/v1/status", "has no address", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_legal_name_is_served_and_survives_an_export() {
    let longest = format!("{0}.{0}.{0}.{1}.test", "x".repeat(63), "x".repeat(56));
    let zones = [ZONE, "0/25.2.0.192.in-addr.arpa", "_tcp.x_y.test", &longest];
    let served = Served::start(&zones).await;
    for zone in &zones[1..] {
        want_accepted(
            &served.client(),
            &zone.replace('/', "%2F"),
            json!([record("@", "TXT", &["here"])]),
        )
        .await;
        served.answers(zone, "TXT", &["\"here\""]).await;
    }

    let mut random = StdRng::seed_from_u64(1);
    let mut label = || {
        let octets = (0..random.random_range(1..6)).map(|_| match random.random_range(0..3) {
            0 => format!("\\{:03}", random.random_range(b'5'..=255)),
            1 => format!("\\{:03}", random.random_range(0..b'0')),
            _ => ["a", "-", "*", "+", "_", "\\.", "\\\\", "%", "/", "<"]
                [random.random_range(0..10)]
            .to_owned(),
        });
        String::from_iter(octets)
    };
    let names = Vec::from_iter((0..300).map(|it| format!("{}.n{it}.{}", label(), label())));
    let records =
        String::from_iter(names.iter().enumerate().map(|(at, name)| format!("{name} TXT n{at}\n")));
    let file = format!("{HEAD}@ NS ns1.test.\n{records}");
    served.import(ZONE, "zone", &file);
    served.answers(ZONE, "NS", &["ns1.test."]).await;
    assert_eq!(served.transferred(ZONE).await, served.compiled(ZONE, &file));
    for (at, name) in names.iter().enumerate().take(20) {
        let answer = dig_at(
            served.server,
            &["+short", "+noidnin", "-t", "TXT", "-q", &format!("{name}.{ZONE}")],
        );
        assert_eq!(answer.trim(), format!("\"n{at}\""), "{name}");
    }
    let export = served.run(&["dns", "zone", "export", ZONE]);
    assert_eq!(served.compiled(ZONE, &export), served.compiled(ZONE, &file));
}

#[tokio::test(flavor = "multi_thread")]
async fn directives_and_rare_types_mean_what_they_mean_to_bind() {
    let served = Served::start(&[ZONE]).await;
    fs::write(served.home.path().join("more"), "@ TXT included\n$ORIGIN deep\nhost A 192.0.2.7\n")
        .unwrap();
    let file = format!(
        "{HEAD}@ NS ns1.test.\n$INCLUDE more office\nafter A 192.0.2.8\n\
         $GENERATE 1-20/3 host-${{100,4,x}} 300 IN A 192.0.2.$\n\
         $GENERATE 250-260 ${{0,5,n}}.rev PTR h${{-250,2}}\n\
         $GENERATE 1-2 mx$ MX \"$ mail${{0,3,o}}\"\n\
         old DNAME new.test.\n\
         apl APL 1:192.168.32.0/21 !1:192.168.38.0/28 2:ff00::/8\n\
         gate IPSECKEY ( 10 3 2 gateway AQNRU3mG7TVTO2Bk\n R47usntb102uFJtugbo6BSGvgqt4AQ== )\n\
         gate IPSECKEY 10 1 0 192.0.2.38 AQ==\n\
         mac EUI48 00-00-5e-00-53-2a\nmac EUI64 00-00-5e-ef-10-00-00-2a\n"
    );
    // As pasted from a web page, and with the digest of the zone as it was.
    let digest = format!("@ ZONEMD 1 1 1 {}\n", "ab".repeat(48));
    served.import(ZONE, "zone", &(file.replace("after A ", "after\u{a0}Ａ\u{a0}") + &digest));
    served.answers("after.shop.test", "A", &["192.0.2.8"]).await;
    let expected = served.compiled(ZONE, &file);
    assert_eq!(served.transferred(ZONE).await, expected);

    let signature = "key. 0 ANY TSIG hmac-sha256. 1700000000 300 32 c2lnbmF0dXJl 4711 NOERROR 0 \n";
    let said = served.import(ZONE, "dig", &(dig_at(served.server, &[ZONE, "AXFR"]) + signature));
    assert_eq!(served.transferred(ZONE).await, expected, "{said}");

    let path = format!("/api/v1/dns/zones/{ZONE}/import");
    for (file, words) in [
        ("$INCLUDE more\n", "followed only by"),
        ("$GENERATE 0-4000000000 h$ 60 TXT a\n", "makes more than"),
    ] {
        let reply = served.client().send("POST", &path, &[], file).await.unwrap();
        assert!(reply.status == 422 && reply.body.contains(words), "{}", reply.body);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_of_route_53_is_imported_and_a_value_without_a_share_reaches_nobody() {
    let served = Served::start(&[ZONE]).await;
    let set = |name: &str, rtype: &str, value: &str| json!({"Name": format!("{name}shop.test."), "Type": rtype, "TTL": 60, "ResourceRecords": [{"Value": value}]});
    let weighted = |weight: u32| {
        let mut set = set("www.", "A", &format!("192.0.2.{weight}"));
        (set["Weight"], set["SetIdentifier"]) = (weight.into(), format!("set {weight}").into());
        if weight == 9 {
            // As tools write it that convert such lists.
            (set["Weight"], set["TTL"]) = ("9".into(), "60".into());
        }
        set
    };
    let sets = [
        set("", "NS", "ns-1.awsdns-01.org."),
        set("\\052.", "TXT", "\"caf\\303\\251\""),
        weighted(0),
        weighted(9),
    ];
    served.import(ZONE, "json", &json!({"ResourceRecordSets": sets}).to_string());
    served.answers("any.shop.test", "TXT", &["\"caf\\195\\169\""]).await;

    let export = served.run(&["dns", "zone", "export", ZONE, "--ns", "ns1.test"]);
    for records in
        [served.compiled(ZONE, &export).join("\n"), dig_at(served.server, &[ZONE, "AXFR"])]
    {
        assert!(
            records.contains("192.0.2.9")
                && !records.contains("192.0.2.0")
                && !records.contains("awsdns"),
            "{records}"
        );
    }
    let path = format!("/api/v1/dns/zones/{ZONE}/records");
    let before = served.client().get(&path).await.json();
    served.import(ZONE, "zone", &export);
    assert_eq!(served.client().get(&path).await.json(), before);
}

/// `dig` drops a response from another address than it has asked. The daemon has a network of its own.
#[test]
fn an_answer_comes_from_the_address_that_was_asked() {
    let home = TempDir::new().unwrap();
    for listen in
        ["0.0.0.0:53", "[::]:53", "0.0.0.0:53,[::]:53", "127.0.0.7:53,127.0.0.8:53,[fd00::7]:53"]
    {
        let mut asked =
            vec!["-b 127.0.0.1 @127.0.0.7", "-b 127.0.0.1 @127.0.0.8", "+tcp @127.0.0.8"];
        asked.extend(listen.contains('[').then_some("-b ::1 @fd00::7"));
        let digs = String::from_iter(
            asked.iter().map(|it| format!("dig +tries=1 +time=10 +cdflag {it} a.test; ")),
        );
        let script = format!(
            "ip link set lo up; ip address add fd00::7 dev lo; \"$0\" serve --data \"$1\" --dns-listen '{listen}' 2>/dev/null & \
             trap \"kill $!; wait\" EXIT; \
             for _ in $(seq 600); do dig +tcp @127.0.0.7 a.test >/dev/null && break; sleep 0.1; done; {digs}"
        );
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--net", "sh", "-c", &script]);
        let said = printed(command.arg(portolan_tests::binary()).arg(home.path()));
        assert_eq!(said.matches("flags: qr rd cd;").count(), asked.len(), "{listen}: {said}");
    }
}
