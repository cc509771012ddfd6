//! Lines files, and lines that only they name, with the provider `local`.

use portolan_tests::{Client, Cluster, Daemon, Setup, dig_from, eventually, on_virtual_time};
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

#[on_virtual_time]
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
    bind(&client, "here", &json!({"plugin": "local", "zones": [ZONE]})).await;

    want_accepted(&client, ZONE, www("OFFICE")).await;
    eventually("the office gets its address", async || {
        let address = server.dns_address();
        let answer = dig_from(address, "198.51.100.0/24", "www.example.com", "A");
        (answer == ["192.0.2.2"]).then_some(()).ok_or(answer.join(" "))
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

async fn gets(server: &Daemon, subnet: &str, address: &str) {
    eventually(&format!("{subnet} gets {address}"), async || {
        let answer = dig_from(server.dns_address(), subnet, "www.example.com", "A");
        (answer == [address]).then_some(()).ok_or(answer.join(" "))
    })
    .await;
}

async fn status_says(server: &Daemon, is_ok: bool, words: &[&str]) {
    eventually(&format!("the status says {words:?}"), async || {
        let reply = server.client().get("/api/v1/status").await;
        let says = reply.json()["ok"] == is_ok && words.iter().all(|it| reply.body.contains(it));
        says.then_some(()).ok_or(reply.body)
    })
    .await;
}

async fn serving_ct(config: String) -> Cluster {
    let cluster =
        Cluster::start_with(Setup { config, dns: true, members: Some(1), ..Setup::default() })
            .await;
    let client = cluster.client(0);
    bind(&client, "here", &json!({"plugin": "local", "zones": [ZONE]})).await;
    want_accepted(&client, ZONE, www("CT")).await;
    cluster
}

#[on_virtual_time]
async fn a_lines_file_is_understood_as_it_is_saved_and_outlives_its_loss() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("lines.txt");
    let text =
        "\u{feff}ct 198.18.1.0/24\r\n电信,198.18.2.0/24\r\nCTT 198.18.3.0/24\r\nCT 127.0.0.0/8\r\n";
    std::fs::write(&file, text).unwrap();
    let mut cluster = serving_ct(format!("[dns]\nlines = {file:?}\n")).await;
    let server = &mut cluster.members[0];
    // The private subnet has the line of its resolver, which is on loopback.
    for subnet in ["198.18.1.0/24", "198.18.2.0/24", "192.168.7.0/24"] {
        gets(server, subnet, "192.0.2.2").await;
    }
    gets(server, "198.18.3.0/24", "192.0.2.1").await;
    status_says(server, true, &["(CTT): no record is on them"]).await;

    // With a comment in GBK.
    std::fs::write(&file, b"CT 198.18.4.0/24 # \xc9\xcf\xba\xa3\nCU 198.18.4.0/24\n").unwrap();
    gets(server, "198.18.4.0/24", "192.0.2.2").await;
    status_says(server, true, &["several lines: 1;"]).await;
    assert!(server.config_command("check").status.success());

    for (text, cause) in [("", "it lists no network"), ("CU 198.18.4.0/24\nCU 198.1", "line 2")] {
        std::fs::write(&file, text).unwrap();
        status_says(server, false, &["lines-file", cause]).await;
        gets(server, "198.18.4.0/24", "192.0.2.2").await;
        let checked = server.config_command("check");
        assert!(!checked.status.success());
        assert!(String::from_utf8_lossy(&checked.stderr).contains(cause));
    }
    server.stop().await;
    server.start_ready().await;
    gets(server, "198.18.4.0/24", "192.0.2.2").await;
    status_says(server, false, &["last good list"]).await;

    std::fs::write(&file, "default 0.0.0.0/0").unwrap();
    gets(server, "198.18.4.0/24", "192.0.2.1").await;
    status_says(server, true, &[]).await;
}

#[on_virtual_time]
async fn a_line_can_have_files_of_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let [v4, v6] = ["v4", "v6"].map(|name| directory.path().join(name));
    std::fs::write(&v4, "198.18.0.0/16\n").unwrap();
    std::fs::write(&v6, "2001:db8:5::/48\n").unwrap();
    let cluster = serving_ct(format!("[dns.line_files]\nCT = [{v4:?}, {v6:?}]\n")).await;
    for subnet in ["198.18.1.0/24", "2001:db8:5::/56"] {
        gets(&cluster.members[0], subnet, "192.0.2.2").await;
    }
    gets(&cluster.members[0], "198.19.1.0/24", "192.0.2.1").await;
}
