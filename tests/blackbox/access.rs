//! Access control, with the real daemon and the real command line: who gets in, what they may do, and where
//! their secrets are (nowhere).

mod audit;
mod connections;
mod other_clusters;
mod revocation;
mod settings;

use std::fs;
use std::path::Path;
use std::process::Stdio;

use portolan_tests::{Daemon, binary, eventually, files_containing};
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

const REQUIRED: &str = "[access]\nrequired = true\n";

/// How a command ended.
pub(crate) struct Ran {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Ran {
    /// What it printed; it must have succeeded.
    pub(crate) fn done(self) -> String {
        assert_eq!(self.code, Some(0), "{}{}", self.stdout, self.stderr);
        self.stdout
    }

    pub(crate) fn json(self) -> serde_json::Value {
        serde_json::from_str(&self.done()).unwrap()
    }

    /// Its error, whatever the code with which it has failed.
    pub(crate) fn complaint(self) -> String {
        assert_ne!(self.code, Some(0), "{}", self.stdout);
        self.stderr
    }

    /// Its error; it must have been refused.
    pub(crate) fn refused(self) -> String {
        assert_eq!(self.code, Some(1), "{}{}", self.stdout, self.stderr);
        self.stderr
    }
}

/// Runs the binary with these variables.
pub(crate) async fn ran(line: &str, variables: &[(&str, &str)]) -> Ran {
    let mut command = Command::new(binary());
    for (name, _) in std::env::vars() {
        if name.starts_with("PORTOLAN_") {
            command.env_remove(name);
        }
    }
    let output = command
        .args(line.split_whitespace())
        .envs(variables.iter().copied())
        .stdin(Stdio::null())
        .output()
        .await
        .unwrap();
    Ran {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

/// A command that asks a member, with a token.
async fn ask(member: &Daemon, token: &str, line: &str) -> Ran {
    let address = member.address();
    ran(line, &[("PORTOLAN_SERVER", &address), ("PORTOLAN_TOKEN", token)]).await
}

/// The status of a request with a token.
async fn status(member: &Daemon, token: &str, path: &str) -> u16 {
    let bearer = format!("Bearer {token}");
    let headers = [("authorization", bearer.as_str())];
    let reply = member.client().send("GET", path, &headers, "").await;
    reply.unwrap().status
}

/// A member whose group was founded by `portolan init`, and the first administrator's token.
async fn founded(home: &Path) -> (Daemon, String) {
    let mut member = Daemon::new(home, 1).config(REQUIRED);
    let (data, address) = (member.data().display(), member.address());
    let printed = ran(&format!("init --data {data} --listen {address}"), &[]).await;
    assert!(printed.stderr.contains("portolan serve --data"), "{}", printed.stderr);
    let lines = printed.done();
    let token = lines.lines().find_map(|line| line.strip_prefix("export PORTOLAN_TOKEN="));
    let token = token.unwrap().to_owned();
    assert!(lines.contains(&format!("://{address}\n")), "{lines}");
    member.start_ready().await;
    (member, token)
}

#[tokio::test]
async fn a_group_that_nobody_could_administer_is_not_founded() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).config(REQUIRED);
    let (status, said) = member.start_and_fail().await;
    assert_eq!(status.code(), Some(2), "{said}");
    for way in ["portolan init --data", "access.admin_token_file"] {
        assert!(said.contains(way), "no {way} in {said}");
    }
    assert!(!member.data().join("member.json").exists());
}

#[tokio::test]
async fn tokens_let_in_until_they_expire_or_are_revoked_and_leave_no_trace() {
    let home = TempDir::new().unwrap();
    let (mut member, admin) = founded(home.path()).await;
    let stranger = ran("status", &[("PORTOLAN_SERVER", &member.address())]).await;
    assert!(stranger.refused().contains("this request has no token"));
    let me = ask(&member, &admin, "whoami").await.done();
    assert!(me.starts_with("You are admin, by your token.\nRole admin"), "{me}");

    let new = ask(&member, &admin, "token create ci --role reader --expires 30d").await;
    assert!(new.stderr.contains("never shown again"), "{}", new.stderr);
    let reader = new.done().trim().to_owned();
    assert!(reader.starts_with("ptl_") && reader.len() == 47, "{} bytes", reader.len());
    let refused = ask(&member, &reader, "token list").await.refused();
    assert!(refused.contains("token ci (role reader) may not read tokens and roles"), "{refused}");
    assert!(refused.contains("--allow access:read &&"), "{refused}");
    assert_eq!(ask(&member, &reader, "site list").await.code, Some(0));

    let short = ask(&member, &admin, "token create short --role reader --expires 1s").await;
    let short = short.done().trim().to_owned();
    eventually("the token expires", async || {
        let answer = ask(&member, &short, "whoami").await;
        match answer.stderr.contains("the token short has expired") {
            true => Ok(()),
            false => Err(format!("{}{}", answer.stdout, answer.stderr)),
        }
    })
    .await;

    let revoked = ask(&member, &admin, "token delete ci").await.done();
    assert_eq!(revoked, "token ci is revoked\n");
    assert_eq!(status(&member, &reader, "/api/v1/status").await, 401);
    // A token that is pasted where its name belongs.
    let pasted = ask(&member, &admin, &format!("token delete {reader}")).await;
    assert!(!pasted.stderr.contains(&reader[4..]), "{}", pasted.stderr);
    let listed = ask(&member, &admin, "token list").await.done();
    assert!(listed.contains("portolan init") && listed.contains("expired"), "{listed}");

    let audit = eventually_audited(&member, &admin, "DELETE /api/v1/access/tokens/***").await;
    for (who, what) in [
        ("admin", "POST   /api/v1/access/tokens 201 (token ci with the role reader)"),
        ("admin", "DELETE /api/v1/access/tokens/ci 204"),
    ] {
        let is_it = |line: &str| line.contains(who) && line.contains(what);
        assert!(audit.lines().any(is_it), "{who} {what} in {audit}");
    }
    let json = ask(&member, &admin, "token list --json").await.done();
    let json: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["tokens"][0]["name"], "admin");

    member.stop().await;
    for secret in [&admin, &reader, &short] {
        for place in [&listed, &audit, &member.log()] {
            assert!(!place.contains(secret.as_str()), "{place}");
        }
        // The data directory, the configuration and the log.
        let files = files_containing(home.path(), secret);
        assert!(files.is_empty(), "{files:?}");
    }
}

/// The audit as it is printed, once it has these words.
async fn eventually_audited(member: &Daemon, token: &str, words: &str) -> String {
    let words: Vec<&str> = words.split_whitespace().collect();
    let has_them = |line: &str| {
        let line: Vec<&str> = line.split_whitespace().collect();
        line.windows(words.len()).any(|window| window == words)
    };
    eventually(&format!("the audit has {words:?}"), async || {
        let audit = ask(member, token, "audit").await.done();
        match audit.lines().any(has_them) {
            true => Ok(audit),
            false => Err(audit),
        }
    })
    .await
}

#[tokio::test]
async fn a_custom_role_allows_only_the_actions_in_its_rules() {
    let home = TempDir::new().unwrap();
    let (member, admin) = founded(home.path()).await;
    let set =
        "role set shop --allow keys:read,write:shop/* --allow metrics:read --description shop";
    assert_eq!(ask(&member, &admin, set).await.done(), "role shop is set\n");
    let shown = ask(&member, &admin, "role show shop").await.done();
    assert_eq!(shown, "keys:read,write:shop/*\nmetrics:read\n");
    let token = ask(&member, &admin, "token create till --role shop").await;
    let token = token.done().trim().to_owned();

    let bearer = format!("Bearer {token}");
    let headers = [("authorization", bearer.as_str())];
    let client = member.client();
    for (key, status) in [("shop/1", 200), ("else/1", 403)] {
        let body = serde_json::json!({"Put": {"key": key, "value": "v"}}).to_string();
        let reply = client.send("POST", "/write", &headers, body).await.unwrap();
        assert_eq!(reply.status, status, "{key}: {}", reply.complaint());
    }
    assert_eq!(status(&member, &token, "/metrics").await, 200);
    assert_eq!(status(&member, &token, "/api/v1/dns/zones").await, 403);

    let used = ask(&member, &admin, "role delete shop").await;
    assert_eq!(used.code, Some(4), "{}", used.stderr);
    let missing = ask(&member, &admin, "token create b --role no-role").await;
    assert_eq!(missing.code, Some(3), "{}", missing.stderr);
}

#[tokio::test]
async fn a_token_file_founds_a_group_and_all_members_know_its_tokens() {
    const SECRET: &str = "0123456789abcdef0123456789abcdef";
    let home = TempDir::new().unwrap();
    let file = home.path().join("admin-token");
    fs::write(&file, format!("{SECRET}\n")).unwrap();
    let config = format!("{REQUIRED}admin_token_file = {:?}\n", file.display().to_string());
    let mut first = Daemon::new(home.path(), 1).config(&config);
    first.start_ready().await;
    // Members that require credentials never speak in clear, so strangers on this machine cannot join either.
    let second = Daemon::new(home.path(), 2).config(REQUIRED);
    let mut stranger = second.join(&first.address());
    let (ended, said) = stranger.start_and_fail().await;
    assert_eq!(ended.code(), Some(1), "{said}");
    assert!(said.contains("portolan member invite"), "{said}");
    let invitation = ask(&first, SECRET, "member invite").await.done();
    let mut second = stranger.plainly().join(invitation.trim());
    second.start_ready().await;

    let me = ask(&first, SECRET, "whoami").await.done();
    assert!(me.contains("the token of this member's configuration"), "{me}");
    assert_eq!(status(&second, SECRET, "/metrics").await, 401, "it is the first one's alone");
    let token = ask(&first, SECRET, "token create ops --role operator").await;
    let token = token.done().trim().to_owned();
    let becomes = async |wanted: u16| {
        eventually(&format!("the second member answers {wanted}"), async || {
            match status(&second, &token, "/metrics").await {
                found if found == wanted => Ok(()),
                found => Err(format!("{found}")),
            }
        })
        .await;
    };
    becomes(200).await;
    ask(&first, SECRET, "token delete ops").await.done();
    becomes(401).await;
    assert!(!first.log().contains(SECRET));
}

#[tokio::test]
async fn a_member_reports_that_it_alone_requires_no_token() {
    let home = TempDir::new().unwrap();
    let mut lax = Daemon::new(home.path(), 1);
    lax.start_ready().await;
    let mut strict = Daemon::new(home.path(), 2).join(&lax.address());
    strict.start_ready().await;
    ran("token create ops --role admin", &[("PORTOLAN_SERVER", &lax.address())]).await.done();
    let reports = async |wanted: bool| {
        eventually(&format!("the difference is reported: {wanted}"), async || {
            let status = lax.client().get("/api/v1/status").await.body;
            let is_reported = status.contains("the same `access.required`");
            (is_reported == wanted).then_some(()).ok_or(status)
        })
        .await;
    };
    reports(false).await;
    for (config, differs) in [(REQUIRED, true), ("", false)] {
        strict.stop().await;
        strict = strict.config(config);
        strict.start_ready().await;
        reports(differs).await;
    }
}
