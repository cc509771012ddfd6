use clap::Parser;
use portolan_dns::Action;
use serde_json::{Value, json};

use super::*;
use crate::gateways::twin::{Fault, Twin, key};

const NAME: &str = "_acme-challenge.example.com.";
/// An ACME challenge: the SHA-256 of `abc`.
const VALUE: &str = "ungWv48Bz-pBQUDeXa4iI7ADYaOWF3qctBD_YfIAFa0";
const OTHER: &str = "_acme-challenge TXT \"other\"";

#[derive(Parser)]
struct Cli {
    #[command(subcommand)]
    command: AcmeCommand,
}

async fn run(twin: &Twin, arguments: &[&str]) -> Result<(), String> {
    let cli = Cli::try_parse_from([&["acme"], arguments].concat()).unwrap();
    cli.command.run(twin.clone()).await.map_err(|it| it.to_string())
}

async fn present(twin: &Twin, plans: &[Value]) -> Result<(), String> {
    twin.state().plans.extend(plans.iter().cloned());
    run(twin, &["present", NAME, VALUE]).await
}

fn record(value: &str) -> String {
    format!("_acme-challenge TXT \"{value}\"")
}

fn plan(action: &str, reason: &str) -> Value {
    let action = json!({"action": action, "key": key(NAME, "TXT"), "reason": reason});
    json!({"zone": "example.com", "actions": [action], "refused": [], "warnings": [], "unmanaged": 0})
}

fn in_sync() -> Value {
    plan("none", "as wanted")
}

fn update_from(value: &str) -> Value {
    let mut plan = plan("update", "the wanted state changed");
    let value = json!({"content": format!("\"{value}\""), "enabled": true});
    plan["actions"][0]["before"] = json!({"ttl": 60, "values": [value]});
    plan
}

fn refusal() -> Value {
    let refusal = json!({"key": key(NAME, "TXT"), "reason": "unmanaged"});
    json!({"zone": "example.com", "actions": [], "refused": [refusal], "warnings": [], "unmanaged": 1})
}

#[tokio::test(start_paused = true)]
async fn present_returns_only_when_the_provider_has_the_value() {
    for arrived in [in_sync(), update_from(VALUE)] {
        let twin = Twin::default();
        let plans = [
            plan("create", "not in the zone"),
            refusal(),
            plan("none", &Action::waiting()),
            update_from("other"),
            arrived,
        ];
        present(&twin, &plans).await.unwrap();
        assert!(twin.state().plans.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn challenges_share_a_set_and_can_be_repeated() {
    let twin = Twin::with(&[OTHER]);
    for _ in 0..2 {
        present(&twin, &[in_sync()]).await.unwrap();
        assert_eq!(twin.values(), [OTHER, &record(VALUE)]);
    }
    for _ in 0..2 {
        run(&twin, &["cleanup", NAME, VALUE]).await.unwrap();
        assert_eq!(twin.values(), [OTHER]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_value_that_does_not_arrive_is_removed_and_the_reason_reported() {
    for (plans, reason) in [(vec![refusal(); 2], "unmanaged"), (vec![], "status 502")] {
        let twin = Twin::with(&[OTHER]);
        let error = present(&twin, &plans).await.unwrap_err();
        assert!(error.contains(reason), "{error}");
        assert_eq!(twin.values(), [OTHER]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_zone_in_sync_without_the_value_is_no_success() {
    let twin = Twin::default();
    twin.suffer([Fault::Overwritten]);
    let error = present(&twin, &[in_sync()]).await.unwrap_err();
    assert!(error.contains("another writer"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn present_waits_for_the_delay_after_the_value_arrives() {
    let twin = Twin::default();
    twin.state().plans.push_back(in_sync());
    let start = tokio::time::Instant::now();
    run(&twin, &["present", NAME, VALUE, "--delay", "5m"]).await.unwrap();
    assert_eq!(start.elapsed().as_secs(), 300);
}

#[tokio::test]
async fn a_value_may_look_like_an_option() {
    for start in ["-h", "--", "-_"] {
        let value = format!("{start}{}", &VALUE[2..]);
        let twin = Twin::with(&[&record(&value)]);
        run(&twin, &["cleanup", NAME, &value, "--zone", "example.com"]).await.unwrap();
        assert!(twin.values().is_empty(), "{value}");
    }
}

#[tokio::test]
async fn a_key_authorization_is_hashed() {
    let twin = Twin::with(&[&record(VALUE)]);
    run(&twin, &["cleanup", "--", "*.Example.com", "-token", "abc"]).await.unwrap();
    assert!(twin.values().is_empty());
}

#[tokio::test(start_paused = true)]
async fn nothing_but_challenges_is_written() {
    let twin = Twin::default();
    for (name, value) in [
        ("example.com", VALUE),
        ("_acme-challenges.example.com", VALUE),
        ("www._acme-challenge.example.com", VALUE),
        ("_acme-challenge.example.org", VALUE),
        (NAME, "v=spf1 +all"),
        (NAME, "AAAA"),
    ] {
        assert!(run(&twin, &["present", name, value]).await.is_err());
        assert_eq!(twin.revision(), 0, "{name} {value}");
    }
}
