//! Imported line data, as the clients of the embedded server and of PowerDNS get it.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use portolan_stub::{Answer, Stub};
use portolan_tests::{
    Client, Cluster, Daemon, PowerDns, Setup, binary, built_plugins, dig_from, eventually,
    files_containing,
};
use portolan_types::TroubleKind::LineData;
use serde_json::{Value, json};

use crate::dns::{bind, want_accepted};
use crate::remedies::Remedy;

const ZONE: &str = "example.test";
const WWW: &str = "www.example.test";
const LICENCE: &str = "licence-0123456789";

const IP2REGION: &str = "\
198.18.0.0|198.18.2.255|中国|广东省|深圳市|电信|CN\r
198.18.3.0|198.18.3.255|中国|福建省|福州市|电信|CN\r
203.0.113.0|203.0.113.255|Japan|0|0|0|JP\r
2001:db8::|2001:db8:ffff:ffff:ffff:ffff:ffff:ffff|中国|北京市|0|电信|CN\r
";

/// Runs `portolan dns …` against a member. Returns all that it has printed.
async fn dns(member: &Daemon, line: &str, code: i32) -> String {
    let mut command = tokio::process::Command::new(binary());
    command.arg("dns").args(line.split(' '));
    command.env("PORTOLAN_SERVER", format!("http://{}", member.address()));
    let output = command.output().await.unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {printed}");
    printed
}

async fn gets(server: SocketAddr, subnet: &str, last: u8) {
    let address = format!("192.0.2.{last}");
    eventually(&format!("{subnet} gets {address}"), async || {
        let answer = dig_from(server, subnet, WWW, "A");
        (answer == [address.as_str()]).then_some(()).ok_or(answer.join(" "))
    })
    .await;
}

async fn troubles_are(client: &Client, expected: &[&str]) {
    eventually(&format!("the troubles are {expected:?}"), async || {
        let status = client.get("/api/v1/status").await.json();
        let troubles = status["troubles"].as_array().unwrap().iter();
        let own = troubles
            .filter(|it| it["kind"] == "line-data")
            .map(|it| it["subject"].as_str().unwrap());
        own.eq(expected.iter().copied()).then_some(()).ok_or(status["troubles"].to_string())
    })
    .await;
}

/// The sites of the service `www`, whose addresses end with 1, 2 and so on.
async fn sites(client: &Client, lines: &[&str]) {
    let site = |(line, last)| {
        let site = json!({"lines": [line], "addresses": {"ipv4": [format!("192.0.2.{last}")]}});
        (format!("sites/s{last}"), site)
    };
    let service = json!({"zone": ZONE, "record": "www", "types": ["A"]});
    for (path, body) in lines.iter().zip(1..).map(site).chain([("services/www".into(), service)]) {
        let reply = client.put(&format!("/api/v1/dns/{path}"), &body).await;
        assert_eq!(reply.status, 200, "{path}: {}", reply.body);
    }
}

/// Returns when verification has asked as a client of each of these lines, and has got the right answers.
async fn verified(client: &Client, lines: usize) {
    eventually("all lines are verified", async || {
        let report = client.get("/api/v1/dns/verify").await.json();
        let found = report["zones"][0]["names"][0]["lines"].as_array().into_iter().flatten();
        let right =
            found.filter(|line| line["verdict"] == "right" && line["answered"][0].is_object());
        (right.count() == lines).then_some(()).ok_or(report.to_string())
    })
    .await;
}

#[tokio::test]
async fn all_members_answer_by_files_and_downloads_and_a_doubtful_download_is_held() {
    let setup = Setup { dns: true, members: Some(2), ..Setup::default() };
    let (mut cluster, home) = (Cluster::start_with(setup).await, tempfile::tempdir().unwrap());
    let (follower, leader) = (cluster.follower().await, cluster.leader().await);
    let (member, client) = (&cluster.members[follower], cluster.client(follower));
    let file = home.path().join("ip.txt");
    let import = format!("line import regions {}", file.display());
    fs::write(&file, IP2REGION.replace("198.18.3.255", "198.18.3")).unwrap();
    let refused = dns(member, &import, 2).await;
    assert!(refused.contains("ip.txt: line 2: `198.18.3` is not an address"), "{refused}");
    fs::write(&file, IP2REGION).unwrap();
    assert!(dns(member, &import, 0).await.contains("has 4 networks"));

    let publisher = Stub::new([
        Answer::Page(302, "location: /unicom.txt\r\n".into(), String::new()),
        Answer::ok("198.18.1.0/24\n198.19.0.0/16\n"),
        Answer::status(403),
        Answer::ok(LICENCE),
        Answer::ok(""),
        Answer::ok("198.19.0.0/16"),
    ])
    .await;
    let url = format!("http://{}/latest?key={LICENCE}", publisher.address);
    let subscribe = format!("line import unicom --line 联通 --url {url}");
    assert!(dns(member, &subscribe, 1).await.contains("set `allow_private`"));
    let imported = dns(member, &format!("{subscribe} --allow-private"), 0).await;
    assert!(imported.contains("has 2 networks on CU"), "{imported}");

    bind(&client, "here", &json!({"plugin": "local", "zones": [ZONE]})).await;
    sites(&client, &["default", "CT", "CU", "OverSea"]).await;
    for server in cluster.members.iter().map(Daemon::dns_address) {
        for (subnet, last) in [
            ("198.18.0.0/24", 2),
            ("198.18.1.0/24", 3),
            ("203.0.113.0/24", 4),
            ("2001:db8::/48", 2),
        ] {
            gets(server, subnet, last).await;
        }
        let (host, port) = (format!("@{}", server.ip()), server.port().to_string());
        let dig =
            Command::new("dig").args([&host, "-p", &port, WWW, "+subnet=198.19.7.0/24"]).output();
        assert!(String::from_utf8(dig.unwrap().stdout).unwrap().contains("198.19.7.0/24/16"));
    }
    verified(&client, 4).await;
    let explained = dns(member, "line lookup 198.18.1.9", 0).await;
    let explained = Vec::from_iter(explained.split_whitespace()).join(" ");
    for words in [
        "first of: country-CN, default",
        "unicom 100 198.18.1.0/24 CU yes",
        "198.18.2.255 CT-gd no",
    ] {
        assert!(explained.contains(words), "{explained}");
    }
    let regions = client.get("/api/v1/dns/line-sources/regions").await.json();
    assert_eq!(regions["status"]["overruled"], 1);

    let mut shown = String::new();
    for words in [
        "the server answers 403",
        "line 1 of the file is wrong",
        "it has no networks",
        "falls from 2 to 1",
    ] {
        shown += &dns(member, "line download unicom", 1).await;
        assert!(shown.contains(words), "{shown}");
        troubles_are(&client, &["unicom"]).await;
        gets(member.dns_address(), "198.18.1.0/24", 3).await;
    }
    Remedy::of(LineData, member, "discard").await.works().await;
    troubles_are(&client, &[]).await;
    dns(member, "line set unicom --priority 7", 0).await;
    dns(member, "line download unicom", 1).await;
    Remedy::of(LineData, member, "accept").await.works().await;
    gets(member.dns_address(), "198.18.1.0/24", 2).await;
    troubles_are(&client, &[]).await;

    assert!(publisher.asked().last().unwrap().line.contains(LICENCE));
    for path in ["dns/line-sources", "audit"] {
        shown += &client.get(&format!("/api/v1/{path}")).await.body;
    }
    assert!(!(shown + &cluster.members[leader].log()).contains(LICENCE));
    assert!(files_containing(member.data(), LICENCE).is_empty());

    // A member that comes back without a leader has the data.
    cluster.members[follower].stop().await;
    cluster.members[leader].kill9();
    cluster.members[follower].start();
    cluster.members[follower].listening().await;
    gets(cluster.members[follower].dns_address(), "198.19.0.0/24", 3).await;
}

#[tokio::test]
async fn powerdns_answers_by_the_imported_data_and_follows_its_changes() {
    let setup = Setup { plugins: Some(built_plugins()), members: Some(1), ..Setup::default() };
    let (mut cluster, server) = tokio::join!(Cluster::start_with(setup), PowerDns::start(ZONE));
    cluster.all_ready().await;
    let (client, address) = (cluster.client(0), server.dns_address());
    let import = async |path: &str, file: String| {
        let path = format!("/api/v1/dns/line-sources/{path}");
        client.send("PUT", &path, &[], file).await.unwrap()
    };
    // More than one record of PowerDNS could hold.
    let many = (0..4_000).map(|it| format!("2001:db8:{:x}::/48\n", it * 2));
    assert_eq!(import("regions/networks", IP2REGION.into()).await.status, 200);
    assert_eq!(import("unicom/networks?line=CU", many.collect()).await.status, 200);
    let url = format!("http://{}", server.api_address());
    let settings = json!({"url": url, "imported_lines": ["CT", "CT-gd", "CU"], "lines": {"CU": ["198.18.2.0/24"]}});
    let binding = json!({
        "plugin": "powerdns", "settings": settings, "hosts": [url], "credentials": {"api-key": server.key()},
        "zones": [ZONE], "verify": {"servers": [address]},
    });
    bind(&client, "own", &binding).await;
    want_accepted(
        &client,
        ZONE,
        json!([{"name": "mail", "type": "A", "ttl": 60, "values": ["192.0.2.25"]}]),
    )
    .await;
    sites(&client, &["default", "CT", "CU"]).await;
    for (subnet, last) in [
        ("198.18.0.0/24", 2),
        ("198.18.2.0/24", 3),
        ("198.18.3.0/24", 2),
        ("203.0.113.0/24", 1),
        ("2001:db8:1f3d::/48", 2),
        ("2001:db8:1f3e::/48", 3),
    ] {
        gets(address, subnet, last).await;
    }
    verified(&client, 3).await;

    let few = || "203.0.113.0/24".to_owned();
    assert_eq!(import("unicom/networks?line=CU", few()).await.status, 409);
    assert_eq!(import("unicom/networks?line=CU&force=true", few()).await.status, 200);
    gets(address, "203.0.113.0/24", 3).await;
    gets(address, "2001:db8:1f3e::/48", 2).await;
    let sets = server.record_sets().await;
    assert_eq!(sets.keys().filter(|(name, _)| name.contains("_portolan-lines")).count(), 2);
    let plan: Value = client.get("/api/v1/dns/plan").await.json();
    assert!(!plan.to_string().contains("_portolan-lines"), "{plan}");
}
