//! One zone at PowerDNS and at the embedded DNS server, as `dig` sees it.

use std::net::SocketAddr;

use portolan_tests::{Cluster, PowerDns, Setup, built_plugins, dig, eventually};
use serde_json::json;

use super::{CONFIG, bind, status_says, want_accepted};
use crate::command_line::portolan;

const ZONE: &str = "example.com";
const WWW: &str = "www.example.com";
const SH: &str = "192.0.2.1";
const BJ: &str = "192.0.2.2";

async fn answers(server: SocketAddr, name: &str, addresses: &[&str]) {
    eventually(&format!("{server} has {addresses:?} for {name}"), async || {
        let found = dig(server, name, "A");
        (found == addresses).then_some(()).ok_or(found.join(" "))
    })
    .await;
}

/// Runs a command until it ends with this code and says all of these words. Blanks between words count as one.
async fn says(cluster: &Cluster, line: &str, code: i32, words: &[&str]) -> String {
    eventually(&format!("`{line}` says {words:?}"), async || {
        let (said, ended) = portolan(cluster, line).await;
        let said = Vec::from_iter(said.split_whitespace()).join(" ");
        match ended == Some(code) && words.iter().all(|word| said.contains(word)) {
            true => Ok(said),
            false => Err(format!("{ended:?}: {said}")),
        }
    })
    .await
}

#[tokio::test]
async fn a_zone_outlives_one_of_its_providers_and_moves_to_the_other() {
    let mut server = PowerDns::start(ZONE).await;
    let mut cluster = Cluster::start_with(Setup {
        config: CONFIG.into(),
        plugins: Some(built_plugins()),
        members: Some(1),
        dns: true,
        ..Setup::default()
    })
    .await;
    cluster.all_ready().await;
    let client = cluster.client(0);
    let (embedded, pdns) = (cluster.members[0].dns_address(), server.dns_address());
    let done = async |line: &str| says(&cluster, line, 0, &[]).await;
    done("dns provider set own --plugin local --zone example.com").await;
    done("site set sh --line default:0 --line CT --ipv4 192.0.2.1").await;
    done("site set bj --line default:1 --ipv4 192.0.2.2").await;
    done("dns service set shop --zone example.com --record www").await;
    let mail = json!([{"name": "mail", "type": "A", "ttl": 60, "values": [SH]}]);
    want_accepted(&client, ZONE, mail).await;
    answers(embedded, WWW, &[SH]).await;

    let url = format!("http://{}", server.api_address());
    let binding = json!({
        "plugin": "powerdns", "settings": {"url": url}, "hosts": [url],
        "credentials": {"api-key": server.key()}, "verify": {"servers": [pdns]},
    });
    bind(&client, "pdns", &binding).await;
    done("dns zone bind example.com pdns").await;
    answers(pdns, WWW, &[SH]).await;
    let both = ["example.com own in-sync", "example.com pdns in-sync"];
    says(&cluster, "dns zone list", 0, &both).await;
    says(&cluster, "dns verify", 0, &["com own A", "com pdns A"]).await;
    let plan = ["at pdns: nothing to change, 1 warning", "has no lines"];
    says(&cluster, "dns preview example.com", 0, &plan).await;
    let twice = "dns provider set again --plugin local --zone example.com";
    let (said, _) = portolan(&cluster, twice).await;
    assert!(said.contains("the same embedded DNS server"), "{said}");

    server.kill9();
    done("site force sh down").await;
    answers(embedded, WWW, &[BJ]).await;
    let status = status_says(&client, ZONE, &["at pdns: "]).await;
    assert_eq!(status["state"], "failing", "{status}");
    done("dns sync example.com --provider own --wait").await;
    let troubles = client.get("/api/v1/status").await.json()["troubles"].to_string();
    assert!(troubles.contains("example.com at pdns"), "{troubles}");
    let leave = "dns zone unbind example.com own";
    let (said, _) = portolan(&cluster, leave).await;
    assert!(said.contains("pdns is not in sync"), "{said}");
    for (page, words) in [
        ("zones", "provider=pdns"),
        ("plan?zone=example.com", "Plan at pdns"),
        ("edit-provider?name=own", "Give zones up"),
    ] {
        let html = client.get(&format!("/ui/dns/{page}")).await.body;
        assert!(html.contains(words), "{page}: {html}");
    }

    server.start_again().await;
    answers(pdns, WWW, &[BJ]).await;
    let at_pdns =
        says(&cluster, "dns zone history --sent --provider pdns", 0, &["pdns update"]).await;
    assert!(!at_pdns.contains("own update"), "{at_pdns}");

    done(leave).await;
    done("site resume sh").await;
    let other = json!([{"name": "ftp", "type": "A", "ttl": 60, "values": [BJ]}]);
    want_accepted(&client, ZONE, other).await;
    answers(pdns, WWW, &[SH]).await;
    answers(pdns, "mail.example.com", &[]).await;
    assert_eq!(dig(embedded, "mail.example.com", "A"), [SH]);
    assert_eq!(dig(embedded, WWW, "A"), [BJ]);
    let left = client.get("/api/v1/dns/plan?provider=own").await;
    assert_eq!(left.status, 404, "{}", left.body);
    done("dns zone delete example.com").await;
    answers(embedded, WWW, &[]).await;
}
