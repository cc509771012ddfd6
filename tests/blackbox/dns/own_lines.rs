//! A line that only a lines file names, with the provider `local`.

use portolan_tests::{Client, Cluster, Setup, dig_from, eventually};
use serde_json::{Value, json};

use super::{bind, want, want_accepted};

const ZONE: &str = "example.com";
const RECORDS: &str = "/api/v1/dns/zones/example.com/records";
const SITE: &str = "/api/v1/dns/sites/hq";

fn www(line: &str) -> Value {
    json!([
        {"name": "www", "type": "A", "ttl": 60, "values": ["192.0.2.1"]},
        {"name": "www", "type": "A", "ttl": 60, "line": line, "values": ["192.0.2.2"]},
    ])
}

async fn put(client: &Client, path: &str, body: &Value) {
    let reply = client.put(path, body).await;
    assert_eq!(reply.status, 200, "{path}: {}", reply.complaint());
}

#[tokio::test]
async fn a_line_of_the_lines_file_is_accepted_by_every_member_and_can_be_sent_again() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("lines.txt");
    std::fs::write(&file, "OFFICE 198.51.100.0/24\nLAB 203.0.113.0/24\n").unwrap();
    let cluster = Cluster::start_with(Setup {
        config: format!("[dns]\nlines = \"{}\"\n", file.display()),
        dns: true,
        members: Some(1),
        ..Setup::default()
    })
    .await;
    let (server, client) = (&cluster.members[0], cluster.client(0));
    bind(
        &client,
        "here",
        &json!({"plugin": "local", "zones": [ZONE]}),
    )
    .await;

    want_accepted(&client, ZONE, www("OFFICE")).await;
    eventually("the office gets its address", async || {
        let address = server.dns_address();
        let answer = dig_from(address, "198.51.100.0/24", "www.example.com", "A");
        (answer == ["192.0.2.2"])
            .then_some(())
            .ok_or(answer.join(" "))
    })
    .await;
    let misspelt = want(&client, ZONE, www("OFICE")).await;
    assert_eq!(misspelt.status, 422, "{}", misspelt.body);

    // A member without a lines file asks the others.
    let mut witness = cluster.new_member(2).config("").join(&server.address());
    witness.start_ready().await;
    let site = json!({"lines": ["LAB"], "addresses": {"ipv4": ["192.0.2.3"]}});
    put(&witness.client(), SITE, &site).await;

    // What is stored can be sent again, whatever has become of the file.
    std::fs::write(&file, "").unwrap();
    put(&client, RECORDS, &client.get(RECORDS).await.json()).await;
    put(&client, SITE, &site).await;
}
