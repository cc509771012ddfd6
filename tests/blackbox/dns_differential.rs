//! The embedded server beside BIND and Knot: one zone with wildcards, empty non-terminals, delegations,
//! chains, loops and all types, and the same questions to all three.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use portolan_tests::{Cluster, NameServer, Setup};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::dns::{bind, in_sync, want_accepted};

const ZONE: &str = "example.com";
/// What every nameserver of the harness has in the zone to begin with.
const BEGINNING: [(&str, &str, &str); 2] =
    [("ns1", "A", "192.0.2.53"), ("view", "TXT", "\"default\"")];
/// The zone. Names are relative to it, hosts within contents are absolute.
const RECORDS: &[(&str, &str, &str)] = &[
    ("www", "A", "192.0.2.1"),
    ("www", "A", "192.0.2.2"),
    ("www", "AAAA", "2001:db8::1"),
    ("@", "MX", "10 mail.example.com."),
    ("@", "TXT", "\"v=spf1 -all\""),
    ("mail", "A", "192.0.2.25"),
    ("alias", "CNAME", "www.example.com."),
    ("chain1", "CNAME", "chain2.example.com."),
    ("chain2", "CNAME", "chain3.example.com."),
    ("chain3", "CNAME", "chain4.example.com."),
    ("chain4", "CNAME", "www.example.com."),
    ("loop1", "CNAME", "loop2.example.com."),
    ("loop2", "CNAME", "loop1.example.com."),
    ("itself", "CNAME", "itself.example.com."),
    ("out", "CNAME", "www.example.net."),
    ("lost", "CNAME", "nowhere.example.com."),
    ("*.wild", "A", "192.0.2.7"),
    ("*.wild", "TXT", "\"wild\""),
    ("x.wild", "TXT", "\"x\""),
    ("deep.ent.wild", "TXT", "\"deep\""),
    ("*.walias", "CNAME", "www.example.com."),
    ("*.wlost", "CNAME", "nowhere.example.com."),
    ("a.b.ent", "TXT", "\"below\""),
    ("sub", "NS", "ns.sub.example.com."),
    ("sub", "NS", "ns.example.net."),
    ("ns.sub", "A", "192.0.2.54"),
    ("below", "CNAME", "www.sub.example.com."),
    ("signed", "DS", "60485 8 2 ABABABABABABABABABABABABABABABABABABABABABABABABABABABABABABAB01"),
    ("signed", "NS", "ns.example.net."),
    ("t-afsdb", "AFSDB", "1 afs.example.net."),
    ("t-caa", "CAA", "0 issue \"ca.example\""),
    ("t-cert", "CERT", "PKIX 0 0 Zm9v"),
    ("t-hinfo", "HINFO", "\"PC\" \"Linux 6\""),
    ("t-https", "HTTPS", "1 . alpn=\"h2,h3\" port=8443"),
    ("t-kx", "KX", "10 kx.example.net."),
    ("t-naptr", "NAPTR", "100 10 \"u\" \"E2U+sip\" \"\" host.example.net."),
    ("t-ptr", "PTR", "host.example.net."),
    ("t-rp", "RP", "admin.example.net. text.example.net."),
    ("_t._tcp", "SRV", "1 2 443 host.example.net."),
    ("t-sshfp", "SSHFP", "4 1 ABABABABABABABABABABABABABABABABABABABAB"),
    ("t-svcb", "SVCB", "2 svc.example.net. alpn=\"dot\" port=853"),
    ("_443._tcp", "TLSA", "3 1 1 ABABABABABABABABABABABABABABABABABABABABABABABABABABABABABABAB01"),
    ("t-uri", "URI", "10 1 \"https://www.example.net/path\""),
    ("t-unknown", "TYPE65400", "\\# 3 0A00FF"),
];
/// Names that have no records of their own.
const OTHER_NAMES: [&str; 27] = [
    "nothing",
    "x.y.nothing",
    "mail.mail",
    "z.wild",
    "x.out",
    "_x._tcp",
    "nothing.www",
    "a.wild",
    "b.a.wild",
    "wild",
    "y.x.wild",
    "ent.wild",
    "other.ent.wild",
    "q.walias",
    "r.q.walias",
    "q.wlost",
    "ent",
    "b.ent",
    "c.b.ent",
    "a.a.b.ent",
    "www.sub",
    "deep.www.sub",
    "x.ns.sub",
    "www.signed",
    "WwW",
    "A.wILD",
    "_tcp",
];
const TYPES: [&str; 39] = [
    "A",
    "AAAA",
    "AFSDB",
    "CAA",
    "CDS",
    "CERT",
    "CNAME",
    "CSYNC",
    "DHCID",
    "DNAME",
    "DNSKEY",
    "DS",
    "EUI48",
    "HINFO",
    "HTTPS",
    "KX",
    "LOC",
    "MX",
    "NAPTR",
    "NS",
    "NSEC",
    "NSEC3PARAM",
    "OPENPGPKEY",
    "PTR",
    "RP",
    "SMIMEA",
    "SOA",
    "SPF",
    "SRV",
    "SSHFP",
    "SVCB",
    "TLSA",
    "TXT",
    "TYPE65400",
    "TYPE65401",
    "URI",
    "X25",
    "ZONEMD",
    "APL",
];

/// What a server answers, as far as it can be compared.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Reply {
    status: String,
    is_authoritative: bool,
    answers: Vec<String>,
    /// Names and types.
    authorities: Vec<String>,
}

/// Asks a server everything, in one go.
fn ask_all(server: SocketAddr, queries: &str) -> Vec<Reply> {
    let output = Command::new("dig")
        .args(["+norecurse", "+nocookie", "+noall", "+comments", "+answer"])
        .args(["+authority", "+tries=3", "+time=5", "-p"])
        .args([&server.port().to_string(), &format!("@{}", server.ip())])
        .args(["-f", queries])
        .output()
        .expect("run dig (package bind9-dnsutils)");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let replies = text.split(";; ->>HEADER<<-").skip(1);
    replies.map(reply).collect()
}

fn reply(text: &str) -> Reply {
    let after = |word: &str| text.split_once(word).map_or("", |(_, rest)| rest);
    let status = after("status: ").split(',').next().unwrap_or_default();
    let flags = after("flags: ").split(';').next().unwrap_or_default();
    let (mut answers, mut authorities) = (vec![], vec![]);
    let mut section = "";
    for line in text.lines() {
        if let Some(name) = line.strip_prefix(";; ").and_then(|it| it.strip_suffix(" SECTION:")) {
            section = name;
            continue;
        }
        let words: Vec<&str> = line.split_whitespace().collect();
        let [name, _, _, rtype, ..] = words[..] else {
            continue;
        };
        if line.starts_with(';') {
            continue;
        }
        match section {
            // Each server has a SOA of its own.
            "ANSWER" if rtype == "SOA" => answers.push(format!("{name} {rtype}")),
            "ANSWER" => answers.push(words.join(" ").to_lowercase()),
            "AUTHORITY" => authorities.push(format!("{name} {rtype}").to_lowercase()),
            _ => {}
        }
    }
    answers.sort();
    authorities.sort();
    Reply {
        status: status.to_owned(),
        is_authoritative: flags.split(' ').any(|flag| flag == "aa"),
        answers,
        authorities,
    }
}

/// The zone as a request wants it.
fn wanted() -> Value {
    let mut sets: BTreeMap<(&str, &str, u32), Vec<&str>> = BTreeMap::new();
    for (records, ttl) in [(&BEGINNING[..], 3_600), (RECORDS, 300)] {
        for (name, rtype, content) in records {
            sets.entry((name, rtype, ttl)).or_default().push(content);
        }
    }
    let sets = sets.into_iter().map(|((name, rtype, ttl), values)| {
        json!({"name": name, "type": rtype, "ttl": ttl, "values": values})
    });
    sets.collect()
}

/// The same for a server that takes updates.
fn updates() -> String {
    let update = |(name, rtype, content): &(&str, &str, &str)| match *name {
        "@" => format!("update add {ZONE}. 300 {rtype} {content}"),
        name => format!("update add {name}.{ZONE}. 300 {rtype} {content}"),
    };
    let updates: Vec<String> = RECORDS.iter().map(update).collect();
    updates.join("\n")
}

#[tokio::test]
async fn the_embedded_server_answers_as_bind_or_knot_do() {
    let setup = Setup {
        config: "[dns.rate]\nanswers_per_second = 0\n".into(),
        dns: true,
        members: Some(1),
        ..Setup::default()
    };
    let cluster = Cluster::start_with(setup).await;
    let client = cluster.client(0);
    let settings = json!({"ns": ["ns1"], "ttl": 3_600, "minimum": 60});
    let local = json!({"plugin": "local", "zones": [ZONE], "settings": settings});
    bind(&client, "here", &local).await;
    want_accepted(&client, ZONE, wanted()).await;
    in_sync(&client, ZONE).await;
    let (bind, knot) = (NameServer::bind().await, NameServer::knot().await);
    for server in [&bind, &knot] {
        server.nsupdate("default", &updates());
    }

    let names = RECORDS.iter().map(|(name, ..)| *name).chain(OTHER_NAMES);
    let mut names: Vec<&str> = names.collect();
    names.sort_unstable();
    names.dedup();
    let absolute = |name: &str| match name {
        "@" => format!("{ZONE}."),
        name => format!("{name}.{ZONE}."),
    };
    let queries = names.iter().flat_map(|name| TYPES.map(|rtype| (absolute(name), rtype)));
    let queries: Vec<(String, &str)> = queries.collect();
    assert!(queries.len() >= 2_500, "{}", queries.len());
    let home = TempDir::new().unwrap();
    let file = home.path().join("queries");
    let lines = queries.iter().map(|(name, rtype)| format!("{name} {rtype}\n"));
    fs::write(&file, lines.collect::<String>()).unwrap();
    let servers = [cluster.members[0].dns_address(), bind.itself(), knot.itself()];
    let asked = servers.map(|server| {
        let file = file.display().to_string();
        tokio::task::spawn_blocking(move || ask_all(server, &file))
    });
    let mut replies = vec![];
    for asked in asked {
        let replied = asked.await.unwrap();
        assert_eq!(replied.len(), queries.len(), "each query has its answer");
        replies.push(replied);
    }

    let mut wrong = vec![];
    for (index, (name, rtype)) in queries.iter().enumerate() {
        let [ours, bind, knot] = [0, 1, 2].map(|server| &replies[server][index]);
        if ours != bind && ours != knot {
            wrong
                .push(format!("{name} {rtype}\n  ours {ours:?}\n  bind {bind:?}\n  knot {knot:?}"));
        }
    }
    assert!(
        wrong.is_empty(),
        "{} of {}:\n{}",
        wrong.len(),
        queries.len(),
        wrong[..wrong.len().min(20)].join("\n")
    );
}
