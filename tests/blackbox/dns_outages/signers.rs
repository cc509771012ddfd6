//! Zones below a signed parent, as a validating Unbound sees them. The test is the registrar.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use portolan_tests::{Daemon, Port, Process, Validators, dig, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Served, dig_at, printed, record};
use crate::dns::want_accepted;

const PARENT: &str = "signed.test";
const ZONE: &str = "shop.signed.test";
const WWW: &str = "www.shop.signed.test";

impl Served {
    /// Without secondaries, which a signed zone cannot have.
    async fn below_a_signed_parent() -> (Self, String) {
        let (home, port) = (TempDir::new().unwrap(), Port::reserve());
        let server = port.address();
        let config = format!(
            "[dns]\nlisten = \"{server}\"\nrate.answers_per_second = 0\n\
             [verify]\nresolvers = [\"{server}\"]\ngrace_ms = 500\ninterval_ms = 1000\n"
        );
        let served =
            Self::with(Daemon::new(home.path(), 1).config(&config), home, port, &[PARENT, ZONE])
                .await;
        served.register(&[]).await;
        served.want(vec![]).await;
        let anchor = served.sign(PARENT).await["ds"].as_str().unwrap().to_owned();
        (served, anchor)
    }

    async fn register(&self, ds: &[&str]) {
        let mut records = vec![record("shop", "NS", &["ns.other.test"])];
        records.extend((!ds.is_empty()).then(|| record("shop", "DS", ds)));
        want_accepted(&self.client(), PARENT, records.into()).await;
        eventually("the parent has them", async || {
            let found = dig_at(self.server, &[ZONE, "DS"]);
            let has_all =
                found.contains(&format!("ANSWER: {},", ds.len())) && found.contains("NOERROR");
            (has_all && ds.iter().all(|it| found.contains(&it[..20]))).then_some(()).ok_or(found)
        })
        .await;
    }

    async fn want(&self, mut more: Vec<Value>) {
        more.push(record("www", "A", &["192.0.2.1"]));
        want_accepted(&self.client(), ZONE, more.into()).await;
        self.answers(WWW, "A", &["192.0.2.1"]).await;
    }

    async fn sign(&self, zone: &str) -> Value {
        let path = format!("zones/{zone}/dnssec");
        self.put(&path, json!({})).await;
        let path = format!("/api/v1/dns/{path}");
        self.says(&path, "\"awaiting-ds\"", true).await;
        self.client().get(&path).await.json()
    }

    async fn validators(&self, anchor: &str) -> Validators {
        Validators::start(self.server, Ipv4Addr::LOCALHOST, &[PARENT, ZONE], anchor).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ds_that_is_left_at_the_parent_of_an_unsigned_zone_is_reported() {
    let (served, anchor) = Served::below_a_signed_parent().await;
    assert_eq!(served.validators(&anchor).await.unbound(WWW, "A"), "insecure 192.0.2.1");
    served.says("/api/v1/dns/verify", "has a DS", false).await;

    served.register(&[&format!("4711 13 2 {}", "AB".repeat(32))]).await;
    let validators = served.validators(&anchor).await;
    assert!(dig_at(validators.address(), &[WWW]).contains("SERVFAIL"));
    for path in ["/api/v1/dns/verify", "/api/v1/status"] {
        served.says(path, "has a DS for shop.signed.test (key 4711)", true).await;
    }
    served.register(&[]).await;
    served.says("/api/v1/status", "has a DS", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn names_below_a_dname_validate() {
    let (served, anchor) = Served::below_a_signed_parent().await;
    let long = format!("{0}.{0}.{0}.test", "x".repeat(63));
    served.want(vec![record("old", "DNAME", &[ZONE]), record("long", "DNAME", &[&long])]).await;
    let view = served.sign(ZONE).await;
    served.register(&[view["ds"].as_str().unwrap()]).await;
    let validators = served.validators(&anchor).await;
    let redirected = format!("www.old.{ZONE}");
    let answer = format!("secure 192.0.2.1 {ZONE}.");
    assert_eq!(validators.unbound(&redirected, "A"), format!("{answer} {WWW}."));
    // It does not print the CNAME that follows from a DNAME.
    assert_eq!(validators.delv(&redirected, "A"), answer);
    for validate in [Validators::unbound, Validators::delv] {
        assert_eq!(validate(&validators, &format!("old.{ZONE}"), "A"), "secure");
    }
    assert_eq!(
        validators.unbound(&format!("gone.old.{ZONE}"), "A"),
        format!("secure gone.{ZONE}. {ZONE}.")
    );
    assert!(
        dig_at(served.server, &[&format!("{}.long.{ZONE}", "y".repeat(63))]).contains("YXDOMAIN")
    );
}

/// A BIND with the zone, which its own tools have signed.
struct OtherSigner {
    dnskey: String,
    ds: String,
    home: TempDir,
}

impl OtherSigner {
    fn new() -> Self {
        let home = TempDir::new().unwrap();
        let run = |tool: &str, arguments: &[&str]| {
            printed(Command::new(tool).current_dir(home.path()).args(arguments))
        };
        let key =
            format!("{}.key", run("dnssec-keygen", &["-q", "-a", "13", "-f", "KSK", ZONE]).trim());
        let data = |text: String, rtype| text.rsplit_once(rtype).unwrap().1.trim().to_owned();
        Self {
            dnskey: data(fs::read_to_string(home.path().join(&key)).unwrap(), " DNSKEY "),
            ds: data(run("dnssec-dsfromkey", &["-2", &key]), " DS "),
            home,
        }
    }

    /// Serves the zone with our key beside its own.
    async fn serve(&self, ours: &str, port: &Port) -> Process {
        let (home, own, number) = (self.home.path(), &self.dnskey, port.number());
        let zone = format!(
            "$TTL 1\n@ SOA ns.other.test. a.test. 1 2 3 4 1\n@ NS ns.other.test.\n@ DNSKEY {own}\n@ DNSKEY {ours}\nwww A 192.0.2.1\n"
        );
        fs::write(home.join("zone"), zone).unwrap();
        printed(Command::new("dnssec-signzone").current_dir(home).args(["-z", "-o", ZONE, "zone"]));
        let configuration = format!(
            "options {{ directory {home:?}; pid-file none; session-keyfile none; recursion no; dnssec-validation no; notify no; \
             listen-on port {number} {{ 127.0.0.1; }}; listen-on-v6 {{ none; }}; }}; controls {{ }}; \
             zone \"{ZONE}\" {{ type primary; file \"zone.signed\"; }};"
        );
        fs::write(home.join("named.conf"), configuration).unwrap();
        let mut command = Command::new("named");
        command.args(["-g", "-n", "1", "-c"]).arg(home.join("named.conf"));
        let named = Process::start("named", command, &home.join("log"));
        eventually("BIND runs", async || {
            let log = named.log();
            log.contains("all zones loaded").then_some(()).ok_or(log)
        })
        .await;
        named
    }
}

/// Passes questions for the zone's keys to one server, and all others to another: a resolver may mix their answers.
async fn mixing(parent: SocketAddr, keys: SocketAddr, data: SocketAddr) -> SocketAddr {
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut buffer, upstream) =
            ([0; 4096], tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap());
        while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
            let query =
                hickory_proto::op::Message::from_vec(&buffer[..length]).unwrap().queries.remove(0);
            let server = match u16::from(query.query_type) {
                _ if !query.name.to_ascii().to_lowercase().contains(ZONE) => parent,
                43 => parent,
                48 => keys,
                _ => data,
            };
            upstream.send_to(&buffer[..length], server).await.unwrap();
            let length = upstream.recv(&mut buffer).await.unwrap();
            socket.send_to(&buffer[..length], client).await.unwrap();
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signed_zone_moves_in_and_out_without_going_unsigned() {
    let ((served, anchor), other, port) =
        (Served::below_a_signed_parent().await, OtherSigner::new(), Port::reserve());
    let (ours, theirs) = (served.server, port.address().parse().unwrap());
    let resolved = async |keys, data| {
        let validators = Validators::start(
            mixing(ours, keys, data).await,
            Ipv4Addr::LOCALHOST,
            &[PARENT, ZONE],
            &anchor,
        )
        .await;
        dig_at(validators.address(), &[WWW])
    };
    let view = served.sign(ZONE).await;
    let [ds, dnskey] = ["ds", "dnskey"].map(|it| view[it].as_str().unwrap());
    let _named = other.serve(dnskey, &port).await;
    served.register(&[&other.ds, ds]).await;
    assert!(resolved(ours, theirs).await.contains("SERVFAIL"), "their key is not published yet");

    served.want(vec![record("@", "DNSKEY", &[&other.dnskey])]).await;
    served.answers(ZONE, "CDS", &[]).await;
    for (keys, data) in [(ours, theirs), (theirs, ours), (ours, ours)] {
        let said = resolved(keys, data).await;
        assert!(said.contains(" ad;") && said.contains("192.0.2.1"), "{keys} {data}: {said}");
    }
    let roll =
        served.client().post(&format!("/api/v1/dns/zones/{ZONE}/dnssec/roll"), &json!({})).await;
    assert!(roll.status == 409 && roll.body.contains("another signer"), "{}", roll.body);

    // A parent that obeys CDS records must not hear that the zone is to be unsigned.
    served.run(&["dns", "dnssec", "disable", ZONE]);
    served.says(&format!("/api/v1/dns/zones/{ZONE}/dnssec"), "awaiting-ds-removal", true).await;
    assert_eq!(dig(ours, ZONE, "CDS"), [""; 0]);
    served.register(&[&other.ds]).await;
    assert!(resolved(theirs, theirs).await.contains(" ad;"));
}
