//! A cookie from one member lifts the rate limit at another.

use std::net::SocketAddr;
use std::process::Command;

use portolan_tests::{Cluster, Setup, eventually};

/// What `dig` prints of ten responses to the same question. It does not retry a truncated one.
fn burst(server: SocketAddr, options: &[&str]) -> String {
    let mut dig = Command::new("dig");
    dig.arg(format!("@{}", server.ip()));
    dig.args(["-p", &server.port().to_string(), "+ignore"]);
    let output = dig.args(options).args(["a.test"; 10]).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(said.matches("status: REFUSED").count(), 10, "{said}");
    said
}

#[tokio::test]
async fn a_cookie_from_one_member_lifts_the_rate_limit_at_another() {
    let setup = Setup {
        config: "[dns.rate]\nanswers_per_second = 1\nslip = 1\n".to_owned(),
        members: Some(2),
        dns: true,
        ..Setup::default()
    };
    let group = Cluster::start_with(setup).await;
    let [first, second] = [0, 1].map(|index| group.members[index].dns_address());
    let is_limited = |said: &str| said.contains("flags: qr tc");
    let cookie = eventually("a client without a cookie is limited", async || {
        let said = burst(second, &["+cookie=0102030405060708"]);
        let mut cookies = said.lines().filter_map(|it| it.strip_prefix("; COOKIE: "));
        let cookie = cookies.next_back().and_then(|it| it.strip_suffix(" (good)"));
        let cookie = cookie.filter(|_| is_limited(&said)).map(str::to_owned);
        cookie.ok_or(said)
    })
    .await;
    // A query with any other option gets no prepared response.
    for option in ["+nonsid", "+nsid"] {
        let said = burst(first, &[&format!("+cookie={cookie}"), option]);
        assert!(!is_limited(&said), "{said}");
    }
}
