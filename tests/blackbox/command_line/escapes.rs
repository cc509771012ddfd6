//! What others have written does not steer the operator's terminal.

use portolan_tests::{Cluster, binary};
use serde_json::json;
use tokio::process::Command;

use super::ran::{alone, command, ran};

/// Erases the screen in two ways, sets the title, overwrites the line, reverses the text, and begins a line.
const CODES: &str = "a\u{1b}[2J\u{9b}2J\u{1b}]0;b\u{7}\r\u{202e}\nforged";

fn assert_inert(line: &str, printed: &str) {
    let steers = |it: char| it.is_control() && !matches!(it, '\n' | '\t') || it == '\u{202e}';
    assert!(!printed.contains(steers), "{line}: {printed:?}");
}

#[tokio::test]
async fn escape_codes_in_names_are_shown_and_not_obeyed() {
    let group = alone().await;
    let client = group.client(0);
    let rules = json!([{"scope": "keys", "verbs": ["read"], "only": [CODES]}]);
    for (method, path, body) in [
        ("PUT", "dns/sites/sh", json!({"name": CODES, "lines": ["default"]})),
        ("PUT", "access/roles/odd", json!({"description": CODES, "rules": rules})),
        ("POST", "access/tokens", json!({"name": "ci", "role": "odd", "certificate": CODES})),
        ("POST", "kv/txn", json!({"then": [{"put": {"key": "k", "value": CODES}}]})),
    ] {
        let reply = client.send_json(method, &format!("/api/v1/{path}"), &body).await;
        assert!(reply.status < 300, "{path}: {}", reply.complaint());
    }
    for line in ["site show sh", "role list", "role show odd", "token list", "kv list"] {
        for line in [line.to_owned(), format!("{line} --json")] {
            let printed = ran(&mut command(&group, &line)).await.done();
            assert_inert(&line, &printed);
            assert!(printed.contains("[2J"), "{line}: {printed}");
            let is_forged = |it: &str| it.trim_start().starts_with("forged");
            assert!(!printed.lines().any(is_forged), "{line}: {printed}");
        }
    }
    let site = ran(&mut command(&group, "site show sh --json")).await;
    assert_eq!(site.json()["dns"]["name"], CODES);

    // An error that quotes its input.
    let failed = ran(command(&group, "kv import").arg(CODES)).await;
    assert_eq!(failed.code, Some(2));
    assert_inert("kv import", &failed.stderr);

    let piped = ran(&mut command(&group, "kv get k")).await.done();
    assert_eq!(piped, CODES);
    let shown = at_a_terminal(&group, "kv get k").await;
    assert_inert("kv get", &shown);
    assert!(shown.contains("[2J"), "{shown}");
    let refused = at_a_terminal(&group, "backup -").await;
    assert!(refused.contains("a backup is not text"), "{refused:?}");
}

/// What a terminal receives from a command.
async fn at_a_terminal(group: &Cluster, line: &str) -> String {
    let (program, server) = (binary(), group.members[0].address());
    let script = format!("'{}' {line} --server {server}", program.display());
    let output =
        Command::new("script").args(["--quiet", "--command", &script, "/dev/null"]).output();
    String::from_utf8_lossy(&output.await.unwrap().stdout).replace("\r\n", "\n")
}
