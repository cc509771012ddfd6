//! What holds for all commands: errors as JSON, lists without a parent, typed settings, and refusals with a remedy.

use portolan_tests::{Daemon, built_plugins, needs_kvrocks};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::ran::{alone, command, ran};
use crate::stage::RealStage;

#[tokio::test]
async fn with_json_every_error_is_json() {
    let group = alone().await;
    for (line, code, exit_code) in [
        ("--json site show nowhere", "not_found", 3),
        ("token --json show nobody", "not_found", 3),
        ("site --json shwo", "usage", 2),
        ("site show --json", "usage", 2),
        ("--json dns", "usage", 2),
        ("--json --server ftp://a status", "usage", 2),
        ("--json --context nowhere status", "usage", 2),
        ("--json --ca a.pem config check", "usage", 2),
        ("config --json check --config /nowhere.toml", "usage", 2),
        ("--json plugin inspect /nowhere.wasm", "failed", 1),
    ] {
        let ran = ran(&mut command(&group, line)).await;
        assert_eq!((ran.code, &*ran.stdout), (Some(exit_code), ""), "{line}");
        let error = &serde_json::from_str::<Value>(&ran.stderr).unwrap()["error"];
        assert_eq!(error["code"], code, "{line}: {error}");
        assert_eq!(error["exit_code"], exit_code, "{line}");
        assert!(error["message"].as_str().unwrap().len() > 10, "{error}");
    }
}

#[tokio::test]
async fn list_commands_work_without_a_namespace_or_cluster() {
    needs_kvrocks!();
    let stage = RealStage::kvrocks(2, 1).await;
    stage.portolan("migrate ns/c 5 --to 1 --wait").await.done();
    assert_eq!(stage.portolan("cluster list").await.done(), "ns/c\n");
    for (noun, number) in [("shard", 2), ("node", 2), ("migration", 1), ("slot-plan", 0)] {
        let all = stage.portolan(&format!("{noun} list --json")).await.json();
        let all = all[format!("{}s", noun.trim_start_matches("slot-"))].as_array().unwrap();
        let clusters = Vec::from_iter(all.iter().map(|it| it["cluster"].as_str()));
        assert_eq!(clusters, vec![Some("ns/c"); number], "{noun}");
    }
    let table = stage.portolan("node list ns").await.done();
    let last = Vec::from_iter(table.lines().last().unwrap().split_whitespace());
    assert_eq!(last[..4], ["ns/c", "1", "master", &stage.seeds()[1]]);
    stage.portolan("node list nowhere").await.failed(3);
}

#[tokio::test]
async fn a_setting_has_the_type_of_its_schema_and_a_refusal_the_narrowest_remedy() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    let address = member.address();
    let portolan = async |token: &str, line: &str| {
        let shell = [("PORTOLAN_SERVER", &*address), ("PORTOLAN_TOKEN", token), ("KEY", "a-key")];
        crate::access::ran(line, &shell).await
    };

    let plugin = built_plugins().join("powerdns.wasm");
    portolan("", &format!("plugin install {}", plugin.display())).await.done();
    let url = format!("--setting url=http://{address} --credential-env api-key=KEY");
    let created = portolan("", &format!("dns provider set p --plugin powerdns {url}")).await;
    assert!(created.stderr.contains("`portolan dns provider grant p HOST`"), "{}", created.stderr);
    created.done();
    let line = format!("dns provider set p --setting server=123456 --host http://{address} --json");
    let set = portolan("", &line).await;
    assert!(!set.stderr.contains("warning"), "{}", set.stderr);
    let set: Value = serde_json::from_str(&set.done()).unwrap();
    assert_eq!(set["settings"]["server"], json!("123456"));

    portolan("", "dns provider set own --plugin local --zone a.example,b.example").await.done();
    let reader = portolan("", "token create ci --role reader").await.done();
    for (wanted, other) in [
        ("kv set shop/a 1", "kv set shop/b 1"),
        ("kv list shop/", "kv list mail/"),
        ("dns record set a.example mail A 192.0.2.1", "dns record set b.example mail A 192.0.2.1"),
        (
            "dns service set a --zone b.example --record www",
            "dns service set b --zone a.example --record www",
        ),
    ] {
        let refusal = portolan(&reader, wanted).await.refused();
        let mut token = String::new();
        for line in refusal.split('`').nth(1).unwrap().replace('\'', "").split(" && ") {
            token = portolan("", line.trim_start_matches("portolan ")).await.done();
        }
        portolan(&token, wanted).await.done();
        portolan(&token, other).await.refused();
    }
}
