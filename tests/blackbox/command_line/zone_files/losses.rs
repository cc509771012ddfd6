//! An import loses nothing without saying so.

use std::process::Stdio;

use portolan_tests::{Cluster, PowerDns, Setup, built_plugins, dig_from, eventually};
use serde_json::{Value, json};

use super::{Scene, ZONE};
use crate::command_line::ran::{Ran, command, with_input};
use crate::dns::{CONFIG, bind, in_sync, want_accepted};

impl Scene {
    async fn import(&self, text: &str, flags: &str) -> Ran {
        let file = self.file("import.zone", text);
        let line = format!("import {ZONE} {file} {flags}");
        self.zone(&line).await
    }

    async fn desired(&self) -> Value {
        self.zone(&format!("export {ZONE} --json")).await.json()["records"].take()
    }
}

#[tokio::test]
async fn reimporting_an_export_restores_lines_weights_and_disabled_records() {
    let scene = Scene::new().await;
    let client = scene.group.client(0);
    let records = json!([
        {"name": "null", "type": "MX", "ttl": 1, "values": ["0 localhost."], "adopt": true},
        {"name": "www", "type": "A", "ttl": 60, "values": [
            {"content": "192.0.2.1", "weight": 7}, {"content": "192.0.2.2", "weight": 0}]},
        {"name": "www", "type": "A", "line": "CT", "ttl": 30, "values": [
            "192.0.2.3", {"content": "192.0.2.4", "enabled": false}]},
    ]);
    want_accepted(&client, ZONE, records).await;
    let before = scene.desired().await;
    let export = scene.zone(&format!("export {ZONE}")).await.done();

    scene.import("www 5 A 192.0.2.9", "--replace").await.done();
    scene.import("ftp 5 A 192.0.2.9", "--line CU").await.done();
    scene.answers("www", "A", &["192.0.2.9"]).await;
    scene.import(&export, "--replace").await.done();

    assert_eq!(scene.desired().await, before);
    scene.answers("null", "MX", &["0 localhost."]).await;
    scene.answers("www", "A", &["192.0.2.1"]).await;
    let (server, name) = (scene.group.members[0].dns_address(), format!("www.{ZONE}"));
    let on_its_line = dig_from(server, "198.51.100.0/24", &name, "A");
    assert_eq!(on_its_line, ["192.0.2.3"]);
}

#[tokio::test]
async fn records_that_the_provider_cannot_hold_fail_the_dry_run() {
    let scene = Scene::new().await;
    let weighted = |host, weight| {
        format!(
            "w 60 IN CNAME {host}.example.net. ; AWS routing=\"WEIGHTED\" weight={weight} identifier=\"{host}\"\n"
        )
    };
    let file = weighted("a", 9) + &weighted("b", 1);
    let ran = scene.import(&file, "--dry-run --line 联通").await;
    assert!(ran.stdout.contains("CNAME line CU"), "{}", ran.stdout);
    assert_eq!(ran.code, Some(1));
}

#[tokio::test]
async fn neither_an_empty_file_nor_a_typo_nor_a_short_file_deletes_a_zone() {
    let scene = Scene::new().await;
    let hosts = "a A 192.0.2.1\nb A 192.0.2.2\nc A 192.0.2.3\nd A 192.0.2.4\n";
    let zone = format!("$TTL 60\n{hosts}shop MX 10 a\nshop MX 20 b\n");
    scene.import(&zone, "").await.done();
    let before = scene.desired().await;

    for empty in ["", "; nothing\n", "@ 60 SOA a b 1 2 3 4 5\n"] {
        let said = scene.import(empty, "--replace --yes").await.failed(1);
        assert!(said.contains("no record found"), "{said}");
    }
    let typo = zone.replace("MX 10", "MX l0");
    let said = scene.import(&typo, "--replace --skip").await.done();
    assert!(said.contains("stays as it is: shop.example.test MX"), "{said}");

    let short = "a 60 A 192.0.2.1";
    let list = json!([{"name": "a", "type": "A", "ttl": 60, "values": ["192.0.2.1"]}]);
    let list = format!("set {ZONE} --file {}", scene.file("list.json", &list.to_string()));
    for shown in [
        scene.import(short, "--replace --dry-run").await.done(),
        scene.zone(&format!("{list} --dry-run")).await.done(),
    ] {
        assert!(shown.contains("4 to delete, 1 unchanged"), "{shown}");
    }
    for asked in [scene.import(short, "--replace").await, scene.zone(&list).await] {
        assert_eq!(asked.code, Some(1), "{}", asked.stdout);
        assert!(asked.stderr.contains("deletes 4 of 5"), "{}", asked.stderr);
    }
    assert_eq!(scene.desired().await, before);
    let both = ["10 a.example.test.", "20 b.example.test."];
    scene.answers("shop", "MX", &both).await;

    scene.import(short, "--replace --yes").await.done();
    scene.answers("shop", "MX", &[]).await;
}

#[tokio::test]
async fn a_dry_run_refuses_what_the_import_refuses() {
    let scene = Scene::new().await;
    let client = scene.group.client(0);
    scene.import("www 60 A 192.0.2.1", "").await.done();
    let service = json!({"zone": ZONE, "record": "shop", "types": ["A"]});
    let reply = client.put("/api/v1/dns/services/shop", &service).await;
    assert!(reply.status < 300, "{}", reply.body);

    let text =
        "$TTL 60\nwww CNAME a.example.\nshop A 192.0.2.2\n@ CNAME a.example.\nnew A 192.0.2.3";
    for flags in ["--dry-run", ""] {
        let refused = scene.import(text, flags).await;
        assert_eq!(refused.code, Some(1), "{}", refused.stdout);
        for words in [
            "line 2: a CNAME allows no other records at its name",
            "line 3: the service shop",
            "line 4: example.test cannot be a CNAME",
        ] {
            assert!(refused.stdout.contains(words), "{}", refused.stdout);
        }
    }
    assert_eq!(scene.desired().await.as_array().map(Vec::len), Some(1));
    scene.import(text, "--skip").await.done();
    scene.answers("new", "A", &["192.0.2.3"]).await;
    scene.answers("www", "A", &["192.0.2.1"]).await;
}

#[tokio::test]
async fn a_closed_pipe_changes_neither_the_import_nor_its_exit_code() {
    let scene = Scene::new().await;
    for (text, code) in [("www 60 A 192.0.2", 1), ("www 60 A 192.0.2.1", 0)] {
        let file = scene.file("piped.zone", text);
        let line = format!("dns zone import {ZONE} {file}");
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut import = command(&scene.group, &line);
        let ended = import.stdout(writer).stderr(Stdio::null()).status().await;
        assert_eq!(ended.unwrap().code(), Some(code), "{text}");
    }
    scene.answers("www", "A", &["192.0.2.1"]).await;
}

#[tokio::test]
async fn cloudflares_cname_at_the_apex_is_an_alias_where_the_provider_has_one() {
    let setup = Setup {
        config: CONFIG.to_owned(),
        plugins: Some(built_plugins()),
        members: Some(1),
        ..Setup::default()
    };
    let (group, server) = tokio::join!(Cluster::start_with(setup), PowerDns::start(ZONE));
    let url = format!("http://{}", server.api_address());
    let binding = json!({"plugin": "powerdns", "settings": {"url": url}, "hosts": [url], "zones": [ZONE],
                         "credentials": {"api-key": server.key()}});
    bind(&group.client(0), "pdns", &binding).await;

    let import = command(&group, &format!("dns zone import {ZONE} -"));
    let text = "example.test.\t1\tIN\tCNAME\tsite.example. ; cf_tags=cf-proxied:true\n";
    let said = with_input(import, text).await.done();
    assert!(said.contains("is an ALIAS now") && said.contains("was proxied"), "{said}");
    in_sync(&group.client(0), ZONE).await;
    eventually("the server has the ALIAS", async || {
        let zone = server.read_zone(ZONE).await.json();
        let mut sets = zone["rrsets"].as_array().into_iter().flatten();
        let has_it = sets.any(|set| set["type"] == "ALIAS" && set["ttl"] == 300);
        has_it.then_some(()).ok_or(zone.to_string())
    })
    .await;
}
