//! What administrators set for the whole group: private networks, and the schedule of backups.

use portolan_tests::{Daemon, eventually};
use serde_json::json;
use tempfile::TempDir;
use tokio::net::TcpListener;

use super::{REQUIRED, ask, founded};

#[tokio::test]
async fn a_private_network_is_explained_at_once_and_allowed_without_a_restart() {
    let home = TempDir::new().unwrap();
    let (member, admin) = founded(home.path()).await;
    let server = TcpListener::bind("127.0.0.2:0").await.unwrap();
    let port = server.local_addr().unwrap().port();
    let run = async |line: &str| ask(&member, &admin, line).await;
    let remedy = "`portolan group set --allow-network 127.0.0.0/24`";
    let url = home.path().join("url");
    std::fs::write(&url, format!("http://127.0.0.2:{port}/")).unwrap();
    let entries = [
        format!("site set web --ipv4 127.0.0.2 --check-tcp {port}"),
        format!("webhook set ops --url-file {} --allow-private", url.display()),
        format!(
            "site hook set drain --before traffic --url http://127.0.0.2:{port}/ --allow-private"
        ),
    ];
    for line in &entries {
        let stored = run(line).await;
        assert!(
            stored.code == Some(0) && stored.stderr.contains(remedy),
            "{line}: {}",
            stored.stderr
        );
    }
    assert!(run("status").await.stdout.contains(remedy));
    assert!(
        run("dns failover www.example.test 127.0.0.2 127.0.0.3").await.refused().contains(remedy)
    );

    let operator = run("token create op --role operator --json").await.json();
    let allow = "group set --allow-network 127.0.0.2/24";
    let refusal = ask(&member, operator["token"].as_str().unwrap(), allow).await.refused();
    assert!(refusal.contains("only an administrator"), "{refusal}");
    assert!(run("group set --allow-network 169.254.169.254").await.refused().contains("metadata"));
    assert!(run(allow).await.done().contains("127.0.0.0/24"));
    eventually("the site is checked", async || {
        let site = run("site show web --json").await.json();
        (site["dns"]["state"] == "up").then_some(()).ok_or(site)
    })
    .await;
    for line in &entries {
        assert_eq!(run(line).await.stderr, "", "{line}");
    }
    eventually("the audit has it", async || {
        let audit = run("audit --json").await.done();
        (audit.contains("/api/v1/settings") && audit.contains("127.0.0.0/24"))
            .then_some(())
            .ok_or(audit)
    })
    .await;

    run("group set --disallow-network 127.0.0.0/24").await.done();
    eventually("the network is closed", async || {
        let stored = run(&entries[1]).await.stderr;
        stored.contains(remedy).then_some(()).ok_or(stored)
    })
    .await;
}

#[tokio::test]
async fn each_member_writes_scheduled_backups_unless_its_own_file_forbids_it() {
    let home = TempDir::new().unwrap();
    let (first, admin) = founded(home.path()).await;
    let mut members = vec![first];
    for (id, option) in [(2, ""), (3, "\ngroup_settings = false")] {
        let invitation = ask(&members[0], &admin, "member invite").await.done();
        let member = Daemon::new(home.path(), id).config(&format!("{REQUIRED}{option}"));
        members.push(member.token(&admin).join(invitation.trim()));
        members.last_mut().unwrap().start_ready().await;
    }
    ask(&members[0], &admin, "group set --backup-every 1s").await.refused();
    let set = ask(&members[0], &admin, "group set --backup-every 24h --json").await;
    assert!(set.stderr.contains("do not follow the settings of the group: 3;"), "{}", set.stderr);
    assert_eq!(set.json()["backup"], json!({"every_ms": 86_400_000, "keep": 7}));

    for member in &members[..2] {
        let backup = eventually("a backup is written", async || {
            let files = std::fs::read_dir(member.data().join("backups")).into_iter().flatten();
            let mut files = files.map(|it| it.unwrap().path().display().to_string());
            files.find(|it| it.ends_with(".backup")).ok_or("none")
        })
        .await;
        ask(member, &admin, &format!("backup --verify {backup}")).await.done();
    }
    assert!(!members[2].data().join("backups").exists());
}

#[tokio::test]
async fn the_settings_are_exported_and_applied() {
    let homes = [(); 2].map(|()| TempDir::new().unwrap());
    let ((one, first), (other, second)) =
        (founded(homes[0].path()).await, founded(homes[1].path()).await);
    ask(&one, &first, "group set --allow-network 127.0.0.2/24 --backup-every 24h").await.done();
    let file = homes[0].path().join("all.yaml").display().to_string();
    std::fs::write(&file, ask(&one, &first, "export").await.done()).unwrap();
    let operator = ask(&other, &second, "token create op --role operator --json").await.json();
    assert_ne!(
        ask(&other, operator["token"].as_str().unwrap(), &format!("apply {file} --only group"))
            .await
            .code,
        Some(0)
    );
    assert!(ask(&other, &second, &format!("diff {file}")).await.stdout.contains("127.0.0.0/24"));
    for command in ["apply", "diff"] {
        ask(&other, &second, &format!("{command} {file}")).await.done();
    }
    let settings = other.client().with_token(&second).get("/api/v1/settings").await.json();
    assert_eq!(
        settings,
        json!({"private_networks": ["127.0.0.0/24"], "backup": {"every_ms": 86_400_000, "keep": 7}})
    );
}
