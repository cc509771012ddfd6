//! Zone files are imported and exported, and BIND's own tools read both alike.

mod losses;
mod tables;

use std::fs;
use std::path::Path;
use std::process::Command;

use portolan_tests::{Cluster, Setup, dig, eventually};
use serde_json::json;
use tempfile::TempDir;

use super::ran::{Ran, command, ran};
use crate::dns::bind;

pub(super) const ZONE: &str = "example.test";

/// As BIND, octoDNS and people write them. `ns1` is the name server in the provider's settings.
const FILE: &str = r#"$TTL 1h
$ORIGIN example.test.
@        IN SOA ns1 hostmaster (
             2024010101 ; serial
             7200 3600 1209600 300 )
         IN NS  ns1
         IN MX  10 mail
         IN CAA 0 issue "ca.example.net; account=1"
ns1      A      192.0.2.53
mail 300 IN A   192.0.2.25
www      0 A    192.0.2.80
         AAAA   2001:DB8::80
         HTTPS  1 . alpn="h2,h3" ipv4hint=192.0.2.80
         LOC    42 21 54 N 71 6 18 W -24m 30m
_443._tcp.www TLSA 3 1 1 ( 92003BA34942DC74152E2F2C408D29EC
                           A5A520E7F2E06BB944F4DCA346BAF63C )
ssh      SSHFP  1 1 450C7D19D5DA9A3A5B7C19992D1FBDE15D8DAD34
sub      NS     ns.example.net.
         DS     60485 8 2 D4B7D520E7BB5F0F67674A0CCEB1E3E0614B93C4F9E99B8383F6A1E4469DA50A
sip      NAPTR  100 10 "u" "E2U+sip" "!^(.*)$!sip:\\1@example.net!" .
*.dev    CNAME  www
note     TXT    "semicolons; \"quotes\"" ( "and"
                "several" )
odd      TYPE65400 \# 3 0A00FF
"#;

pub(super) struct Scene {
    group: Cluster,
    home: TempDir,
}

impl Scene {
    pub(super) async fn new() -> Self {
        let home = TempDir::new().unwrap();
        let lines = home.path().join("lines");
        fs::write(&lines, "CT 198.51.100.0/24\n").unwrap();
        let setup = Setup {
            config: format!("[dns]\nlines = {lines:?}"),
            dns: true,
            members: Some(1),
            ..Setup::default()
        };
        let group = Cluster::start_with(setup).await;
        let local = json!({"plugin": "local", "settings": {"ns": ["ns1"]}, "zones": [ZONE]});
        bind(&group.client(0), "here", &local).await;
        Self { group, home }
    }

    pub(super) async fn zone(&self, line: &str) -> Ran {
        ran(&mut command(&self.group, &format!("dns zone {line}"))).await
    }

    pub(super) async fn answers(&self, name: &str, rtype: &str, expected: &[&str]) {
        let (server, name) = (self.group.members[0].dns_address(), format!("{name}.{ZONE}"));
        eventually(&format!("{name} {rtype} is {expected:?}"), async || {
            let mut found = dig(server, &name, rtype);
            found.sort();
            (found == expected).then_some(()).ok_or(format!("{found:?}"))
        })
        .await;
    }

    fn file(&self, name: &str, text: &str) -> String {
        let file = self.home.path().join(name);
        fs::write(&file, text).unwrap();
        file.to_str().unwrap().to_owned()
    }
}

/// How BIND reads a zone file, without the SOA, whose serial differs.
fn compiled(file: &str) -> Vec<String> {
    let out = Path::new(file).with_extension("compiled");
    let output = Command::new("named-compilezone")
        .args(["-i", "local", "-s", "full", "-o"])
        .arg(&out)
        .args([ZONE, file])
        .output()
        .unwrap_or_else(|error| {
            panic!("cannot run named-compilezone (package bind9-utils): {error}")
        });
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{said}");
    let text = fs::read_to_string(out).unwrap();
    let mut lines: Vec<String> = text
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .filter(|line| !line.contains(" IN SOA "))
        .collect();
    lines.sort();
    lines
}

#[tokio::test]
async fn a_zone_file_comes_in_is_served_and_goes_out_with_the_same_meaning() {
    let scene = Scene::new().await;
    let file = scene.file("in.zone", FILE);
    let import = format!("import {ZONE} {file}");

    let shown = scene.zone(&format!("{import} --dry-run")).await.done();
    for words in [
        "+ www.example.test A: 0 192.0.2.80",
        "left out: line 3: SOA, which the zone's provider manages itself",
        "left out: line 6: NS, which",
        "nothing was changed",
    ] {
        assert!(shown.contains(words), "{words}: {shown}");
    }
    let before = scene.zone(&format!("export {ZONE} --json")).await.json();
    assert_eq!(before["records"], json!([]));

    let taken = scene.zone(&import).await.done();
    assert!(taken.contains("record sets changed"), "{taken}");
    let server = scene.group.members[0].dns_address();
    for (name, rtype, answer) in [
        ("www", "HTTPS", r#"1 . alpn="h2,h3" ipv4hint=192.0.2.80"#),
        ("www", "LOC", "42 21 54.000 N 71 6 18.000 W -24.00m 30m 10000m 10m"),
        (
            "_443._tcp.www",
            "TLSA",
            "3 1 1 92003BA34942DC74152E2F2C408D29ECA5A520E7F2E06BB944F4DCA3 46BAF63C",
        ),
        ("ssh", "SSHFP", "1 1 450C7D19D5DA9A3A5B7C19992D1FBDE15D8DAD34"),
        ("sip", "NAPTR", r#"100 10 "u" "E2U+sip" "!^(.*)$!sip:\\1@example.net!" ."#),
        ("odd", "TYPE65400", r"\# 3 0A00FF"),
    ] {
        let name = format!("{name}.{ZONE}");
        eventually(&format!("{name} {rtype} is answered"), async || {
            let found = dig(server, &name, rtype);
            (found == [answer]).then_some(()).ok_or(format!("{found:?}"))
        })
        .await;
    }

    let exported = scene.zone(&format!("export {ZONE}")).await.done();
    let back = scene.file("out.zone", &exported);
    assert_eq!(compiled(&back), compiled(&file), "{exported}");
    let again = scene.zone(&format!("import {ZONE} {back}")).await;
    let again = again.done();
    assert!(again.ends_with("nothing was changed\n"), "{again}");
    assert!(!again.contains("+ ") && !again.contains("~ "), "{again}");
}

#[tokio::test]
async fn invalid_zone_file_lines_are_named_and_nothing_is_imported_without_skip() {
    let scene = Scene::new().await;
    let text = "$TTL 60\ngood A 192.0.2.1\nbad A 192.0.2\nother.example. A 192.0.2.1\n";
    let file = scene.file("bad.zone", text);
    let import = format!("import {ZONE} {file}");
    let refused = scene.zone(&import).await;
    assert_eq!(refused.code, Some(1), "{}", refused.stderr);
    for words in ["line 3: `192.0.2` is not", "line 4: `other.example.` is not within"] {
        assert!(refused.stdout.contains(words), "{}", refused.stdout);
    }
    assert!(refused.stderr.contains("--skip"), "{}", refused.stderr);
    let zone = scene.zone(&format!("export {ZONE} --json")).await.json();
    assert_eq!(zone["records"], json!([]));

    scene.zone(&format!("{import} --skip")).await.done();
    let zone = scene.zone(&format!("export {ZONE} --json")).await.json();
    assert_eq!(zone["records"][0]["name"], "good.example.test");
    assert_eq!(zone["records"].as_array().map(Vec::len), Some(1));
}
