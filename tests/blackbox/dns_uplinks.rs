//! One member with two uplinks, in network namespaces, and a router that pushes its address with `ddclient`.

mod routers;

use std::net::{IpAddr, Ipv4Addr};
use std::process::Command;
use std::sync::Arc;

use portolan_tests::{Client, Daemon, Network, dig_from, eventually};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, UdpSocket};

use crate::dns::bind;

const MEMBER: u8 = 0;
const INTERNET: u8 = 1;
/// Where the sources and reflectors are, behind all uplinks.
const SOURCES: Ipv4Addr = Ipv4Addr::new(10, 201, 9, 1);
/// The member's addresses on `wan1` and `wan2`. Its default route is a third link, `wan0`.
const WAN1: &str = "10.201.1.2";
const WAN2: &str = "10.201.2.2";
const CT: &str = "203.0.113.0/24";
const CU: &str = "198.51.100.0/24";

fn run(network: &Network, host: u8, script: &str) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]);
    let output = network.on(host, &shell).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Three links from the member to the internet, each with a default route, and no routing rules.
fn connect(network: &Network) {
    let internet = run(network, INTERNET, "ip netns identify");
    let internet = internet.trim();
    run(network, MEMBER, "echo 2 > /proc/sys/net/ipv4/conf/all/rp_filter");
    run(network, INTERNET, &format!("ip address add {SOURCES}/32 dev lo"));
    for n in 0..3 {
        let script = format!(
            "ip link add wan{n} type veth peer name isp{n} netns {internet}
             ip -n {internet} address add 10.201.{n}.1/24 dev isp{n}
             ip -n {internet} link set isp{n} up
             ip address add 10.201.{n}.2/24 dev wan{n}
             ip link set wan{n} up
             ip route add default via 10.201.{n}.1 metric {n}"
        );
        run(network, MEMBER, &script);
    }
}

/// The URL of a page that shows the client's address, over whichever link it comes.
fn source(network: &Network) -> String {
    let listener =
        network.within(INTERNET, async || TcpListener::bind((SOURCES, 0)).await?.into_std());
    let listener = TcpListener::from_std(listener.unwrap()).unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, client)) = listener.accept().await {
            tokio::spawn(async move {
                let _request = stream.read(&mut [0; 1024]).await?;
                let page = format!("HTTP/1.0 200 OK\r\n\r\n{}", client.ip());
                stream.write_all(page.as_bytes()).await
            });
        }
    });
    url
}

/// A name server that answers with the client's address. It hears only what has left through `wan2`, because a
/// source address alone does not show which way a query took.
fn reflector(network: &Network) -> Value {
    let socket = network.within(INTERNET, async || {
        let socket = UdpSocket::bind((SOURCES, 0)).await?;
        socket.bind_device(Some(b"isp2"))?;
        socket.into_std()
    });
    let socket = UdpSocket::from_std(socket.unwrap()).unwrap();
    let server = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut query = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut query).await {
            let IpAddr::V4(address) = client.ip() else {
                continue;
            };
            // The query becomes a response with one answer: an A record for the name in its question.
            (query[2], query[7]) = (0x81, 1);
            let record = b"\xc0\x0c\0\x01\0\x01\0\0\0\0\0\x04";
            let response = [&query[..length], record, &address.octets()].concat();
            let _ = socket.send_to(&response, client).await;
        }
    });
    json!({"server": server, "name": "myip.example.com"})
}

async fn put(client: &Client, path: &str, body: Value) {
    let reply = client.put(&format!("/api/v1/dns/{path}"), &body).await;
    assert_eq!(reply.status, 200, "{path}: {}", reply.complaint());
}

async fn says(client: &Client, path: &str, words: &str) {
    eventually(&format!("{path} says {words}"), async || {
        let body = client.get(path).await.body;
        body.contains(words).then_some(()).ok_or(body)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_uplink_has_its_own_address_and_a_dead_one_loses_its_line() {
    let (home, network) = (tempfile::tempdir().unwrap(), Arc::new(Network::new(2)));
    connect(&network);
    let lines = home.path().join("lines.txt");
    std::fs::write(&lines, format!("CT {CT}\nCU {CU}\n")).unwrap();
    let config = format!(
        "[dns]\nlines = {lines:?}\n[steering]\naddress_interval_ms = 1200\n[addresses]\ntimeout_ms = 1000\n"
    );
    let member = Daemon::new(home.path(), 1).config(&config).with_dns();
    let mut member = member.at(&network, MEMBER);
    member.start_ready().await;
    let (client, server) = (member.client(), member.dns_address());
    let clients_get = async |expected: [&str; 2]| {
        eventually(&format!("CT and CU get {expected:?}"), async || {
            let got = network.within(MEMBER, async || {
                [CT, CU].map(|line| dig_from(server, line, "www.example.com", "A").join(" "))
            });
            (got == expected).then_some(()).ok_or(format!("{got:?}"))
        })
        .await;
    };

    let site = |line: &str, mut method: Value| {
        method["allow_private"] = true.into();
        json!({"member": 1, "lines": [line], "addresses": {"ipv4": {"detect": [method]}}})
    };
    let urls = [source(&network), source(&network)];
    let resolvers = [reflector(&network), reflector(&network)];
    bind(&client, "here", &json!({"plugin": "local", "zones": ["example.com"]})).await;
    let by_interface = json!({"method": "sources", "urls": urls, "via": "wan1"});
    put(&client, "sites/ct", site("CT", by_interface)).await;
    let anyhow = site("CU", json!({"method": "dns", "resolvers": resolvers}));
    let refused = client.put("/api/v1/dns/sites/cu", &anyhow).await;
    assert_eq!(refused.json()["error"]["at"], "addresses.ipv4.detect[0].via");
    let by_address = json!({"method": "dns", "resolvers": resolvers, "via": WAN2});
    put(&client, "sites/cu", site("CU", by_address)).await;
    let service = json!({"zone": "example.com", "record": "www", "types": ["A"]});
    put(&client, "services/www", service).await;
    clients_get([WAN1, WAN2]).await;

    // The provider loses all packets. The link keeps its carrier and its address, and the member lives.
    run(&network, INTERNET, &format!("ip route add blackhole {WAN1}"));
    clients_get([WAN2, WAN2]).await;
    says(&client, "/api/v1/status", "the site ct is down").await;
    says(&client, "/api/v1/dns/sites/ct", "its uplink is down").await;

    // It dials again, and gets another address.
    let redial = "ip address flush dev wan1; ip address add 10.201.1.3/24 dev wan1
                  ip route add default via 10.201.1.1 metric 1";
    run(&network, MEMBER, redial);
    clients_get(["10.201.1.3", WAN2]).await;

    // The other interface is gone. The default route would still reach the reflectors.
    run(&network, MEMBER, "ip link delete wan2");
    clients_get(["10.201.1.3"; 2]).await;
    says(&client, "/api/v1/status", "no interface of the member has this address").await;
}
