//! The dyndns2 protocol, with Debian's `ddclient` and by hand.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_api::routes;
use portolan_tests::{Daemon, Network, Reply, dig, eventually};
use serde_json::json;
use tokio::process::Command;

use super::{put, says};
use crate::access::ran;
use crate::dns::bind;

/// What `ddclient` prints when it has pushed an address once.
async fn ddclient(home: &Path, member: &Daemon, token: &str, address: &str) -> String {
    let (file, server) = (home.join("ddclient.conf"), member.address());
    let config = format!(
        "ssl=no\nuse=ip, ip={address}\nprotocol=dyndns2, server={server}, login=router, password='{token}' \
         home.example.com,www.example.com\n"
    );
    fs::write(&file, config).unwrap();
    fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
    let mut command = Command::new("ddclient");
    command.args(["-foreground", "-daemon=0", "-force", "-file"]).arg(file);
    let output = command.arg("-cache").arg(home.join("cache")).output().await;
    let output = output.expect("run ddclient (package ddclient)");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

async fn push(member: &Daemon, token: &str, query: &str) -> Reply {
    let basic = format!("Basic {}", STANDARD.encode(format!("any:{token}")));
    let (client, path) = (member.client(), format!("/v3/update?{query}"));
    let headers = [("authorization", basic.as_str())];
    client.send("GET", &path, &headers, "").await.unwrap()
}

async fn clients_get(member: &Daemon, address: &str) {
    eventually(&format!("clients get {address}"), async || {
        let answer = dig(member.dns_address(), "www.example.com", "A");
        (answer == [address]).then_some(()).ok_or(answer.join(" "))
    })
    .await;
}

#[test]
fn a_router_pushes_the_addresses_of_its_site_and_can_do_nothing_else() {
    // The host has no route, so `ddclient` can reach nothing but its loopback.
    Network::documented(1).within(0, story);
}

async fn story() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let mut member = Daemon::new(home, 1).with_dns();
    member.start_ready().await;
    let (client, server) = (member.client(), member.address());
    let portolan = async |line: &str| ran(line, &[("PORTOLAN_SERVER", &server)]).await;
    bind(&client, "here", &json!({"plugin": "local", "zones": ["example.com"]})).await;
    portolan("site set home --line default --ipv4 push --ipv6 push").await.done();
    portolan("site set other --fallback none --ipv4 push").await.done();
    let service = json!({"zone": "example.com", "record": "www", "types": ["A"], "target": {"sites": ["home"]}});
    put(&client, "services/www", service).await;
    let mistyped = portolan("token create router --role site:hmoe").await.stderr;
    assert!(mistyped.contains("no site has the code hmoe"), "{mistyped}");
    let token = portolan("token create router --role site:home").await.done();
    let token = token.trim();

    // Nothing checks the site, so these addresses are never dialled.
    for (password, address, words, served) in [
        (token, "11.0.0.1", "www.example.com: good: IP address set to 11.0.0.1", "11.0.0.1"),
        (token, "11.0.0.1", "home.example.com: nochg", "11.0.0.1"),
        (token, "192.168.1.2", "unexpected status (911)", "11.0.0.1"),
        ("wrong", "11.0.0.2", "authorization failed", "11.0.0.1"),
        (token, "11.0.0.2", "home.example.com: good", "11.0.0.2"),
    ] {
        let said = ddclient(home, &member, password, address).await;
        assert!(said.contains(words), "{said}");
        clients_get(&member, served).await;
    }

    let site = async |code: &str| client.get(&format!("/api/v1/dns/sites/{code}")).await.json();
    let pushed = site("home").await;
    assert!(pushed["pushed_ms"].is_u64(), "{pushed}");
    for (query, answer) in [
        ("hostname=home.x,other.x,home&myip=11.0.0.2", "nochg 11.0.0.2\nnohost\nnotfqdn"),
        ("hostname=other.example.com&myip=11.0.0.9", "nohost"),
        ("myip=11.0.0.9", "notfqdn"),
        ("hostname=home.x&myip=11.0.0.9&myipv6=fd00::1", "911"),
        // The caller's address is that of loopback.
        ("hostname=home.x", "911"),
    ] {
        let reply = push(&member, token, query).await;
        assert_eq!((reply.status, &*reply.body), (200, answer), "{query}");
        assert_eq!(site("home").await, pushed, "{query}");
    }
    assert_eq!(site("other").await["known_addresses"], json!([]));
    let both = push(&member, token, "hostname=home.x&myip=11.0.0.4,11.0.0.3&myipv6=2400::1").await;
    assert_eq!(both.body, "good 11.0.0.3,11.0.0.4,2400::1");

    // What is shown can be sent back. The family that a push does not name stays.
    let mut private = site("home").await;
    private["addresses"]["ipv4"]["detect"][0]["allow_private"] = true.into();
    put(&client, "sites/home", private).await;
    assert_eq!(push(&member, token, "hostname=home.x").await.body, "good 127.0.0.1");
    clients_get(&member, "127.0.0.1").await;
    assert_eq!(site("home").await["known_addresses"], json!(["127.0.0.1", "2400::1"]));

    says(&client, "/api/v1/audit", r#""after":"\"127.0.0.1"#).await;
    let audit = portolan("audit").await.done();
    assert!(audit.contains("192.168.1.2 is not a global address"), "{audit}");
    assert!(!audit.contains("home.x,other.x"), "`nochg` is left out: {audit}");
    assert!(!audit.contains(token) && !member.log().contains(token));

    let stranger = client.get("/nic/update?hostname=home.x&myip=11.0.0.9").await;
    assert_eq!((stranger.status, &*stranger.body), (401, "badauth"));
    assert!(stranger.header("www-authenticate").starts_with("Basic "));
    let router = member.client().with_token(token);
    for route in routes() {
        // On loopback, the status page and the badge are public.
        let is_public = ["/v1/status", "/v1/badge"].contains(&&*route.template);
        if !is_public && !["public", "peers", "push"].contains(&route.scope.name()) {
            let path = route.template.replace(['{', '}'], "");
            let reply = router.send(route.method.as_str(), &path, &[], "").await;
            assert_eq!(reply.unwrap().status, 403, "{} {path}", route.method);
        }
    }
    portolan("token delete router").await.done();
    assert_eq!(push(&member, token, "hostname=home.x").await.body, "badauth");
}
