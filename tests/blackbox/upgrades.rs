//! Upgrades: each release reads what all earlier ones have written, and members of two releases work together.
//!
//! `tests/fixtures/<release>` has a member's data directory as that release has left it, and what is in it. `make
//! fixtures` adds the present release; what is there never changes.

mod data;
mod older;
mod retired;
mod rolling;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use portolan_consensus::{Consistency, Error, Invitation, Space, StartMode, Txn, Versions};
use portolan_tests::{
    Daemon, InProcess, PATIENCE, Port, built_plugins, bytes_on_disk, dig, eventually,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::TempDir;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures");
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// The data directory.
const DATA: &str = "member.tar.gz";
/// What is in it, as JSON.
const CONTENTS: &str = "contents.json";
/// The most bytes that the fixtures of a release may have.
const MOST_BYTES: u64 = 1 << 20;

/// Rows of the space `system` that are about the member itself, and change whenever it starts.
const OWN_ROWS: [&str; 2] = ["runs/", "tls/members/"];

/// The one row that a later release changes by itself.
const LEVEL_ROW: &str = "system/features";

/// What the API answers from documents.
const ANSWERS: [&str; 30] = [
    "/read-all",
    "/api/v1/access/roles",
    "/api/v1/access/tokens",
    "/api/v1/audit?limit=1000",
    "/api/v1/dns/events",
    "/api/v1/dns/line-lookup?address=203.0.113.7",
    "/api/v1/dns/line-sources",
    "/api/v1/dns/providers",
    "/api/v1/dns/services",
    "/api/v1/dns/sites",
    "/api/v1/dns/zones/example.com/records",
    "/api/v1/dns/zones/example.test/dnssec",
    "/api/v1/dns/zones/example.test/history",
    "/api/v1/dns/zones/example.test/records",
    "/api/v1/key",
    "/api/v1/namespaces",
    "/api/v1/namespaces/ns/clusters/c/events",
    "/api/v1/namespaces/ns/clusters/c/migrations",
    "/api/v1/namespaces/ns/clusters/c/plans",
    "/api/v1/namespaces/ns/clusters/c/settings",
    "/api/v1/namespaces/ns/clusters/c?secrets=true",
    "/api/v1/namespaces/ns/clusters/set/events",
    "/api/v1/namespaces/ns/clusters/set?secrets=true",
    "/api/v1/settings",
    "/api/v1/site-credentials",
    "/api/v1/site-hooks",
    "/api/v1/site-plans",
    "/api/v1/site-resources",
    "/api/v1/site-windows",
    "/api/v1/webhooks",
];

/// Fields that depend on more than the document: on what members observe, on their options, or on the time.
const OBSERVED: [&str; 10] = [
    "effective",
    "known_addresses",
    "more",
    "reason",
    "secrets",
    "served_by",
    "since_ms",
    "state",
    "trouble",
    "used_ms",
];

/// Fields that change with the date, or with the checks of the first seconds. New fixtures leave them out, too.
const PASSING: [&str; 11] = [
    "can_be_confirmed",
    "down_addresses",
    "figures",
    "health",
    "next",
    "next_ms",
    "phase",
    "policy_status",
    "silent_members",
    "troubles",
    "until_ms",
];

/// By space and key: the value, and the revisions at which it was created and last changed.
type Rows = BTreeMap<String, (String, u64, u64)>;

/// What a release has left.
#[derive(Serialize, Deserialize)]
struct Contents {
    rows: Rows,
    /// What the API answered, by path.
    answers: BTreeMap<String, Value>,
    /// The token of the client `ci`. The first release had no tokens, no invitations, and no way to list its rows.
    token: Option<String>,
    /// As an operator may have noted it down.
    invitation: Option<String>,
}

/// The program of the last release.
pub(crate) fn last_release() -> PathBuf {
    env::var_os("PORTOLAN_OLD_BIN").expect("run `make upgrade-test`").into()
}

fn unpack(release: &Path, data: &Path) {
    fs::create_dir_all(data).unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--gzip", "--no-same-owner", "--file"]);
    tar.arg(release.join(DATA)).arg("--directory").arg(data);
    assert!(tar.status().expect("run tar").success());
}

/// The rows of the store, as a member has them that has started in this data directory and raised the feature level.
async fn rows(release: &Path) -> Rows {
    let home = TempDir::new().unwrap();
    unpack(release, home.path());
    let (port, start) = (Port::reserve(), StartMode::Bootstrap);
    let started = InProcess::start(&port, None, home.path(), start, Versions::default()).await;
    let started = started.unwrap_or_else(|error| panic!("{}: {error}", release.display()));
    have_level([&started], Versions::default().features).await;
    let contents =
        eventually("the member has its data", async || started.member.contents().await).await;
    let mut rows = Rows::new();
    for (space, key, record) in contents.rows_after(None) {
        let is_own = OWN_ROWS.iter().any(|own| key.starts_with(own));
        if space == Space::System && is_own {
            continue;
        }
        let value = String::from_utf8_lossy(&record.value).into_owned();
        let row = (value, record.created.0, record.modified.0);
        rows.insert(format!("{space}/{key}"), row);
    }
    started.stop().await;
    rows
}

/// What a daemon answers at these paths that starts in this data directory.
async fn answers(release: &Path, paths: &[&str], token: Option<&str>) -> BTreeMap<String, Value> {
    let home = TempDir::new().unwrap();
    let daemon = Daemon::new(home.path(), 1).plugins(&built_plugins());
    let mut daemon = daemon.with_dns();
    unpack(release, daemon.data());
    daemon.start_ready().await;
    let client = daemon.client();
    let mut answers = BTreeMap::new();
    for path in paths {
        // The fixtures up to 0.5.0 have the webhooks under their former route.
        let reply = client.get(&path.replace("/dns/webhooks", "/webhooks")).await;
        assert_eq!(reply.status, 200, "{path}: {}", reply.complaint());
        let mut answer = reply.json();
        drop_fields(&mut answer, &OBSERVED);
        answers.insert((*path).to_owned(), answer);
    }
    let key = client.get("/api/v1/key").await.json();
    assert_eq!(key["locked"], json!([]), "the cluster key opens all");
    if let Some(token) = token {
        let holder = client.with_token(token);
        eventually("the token is known", async || {
            let me = holder.send("GET", "/api/v1/access/me", &[], "").await?;
            let is_known = me.json()["name"] == "ci";
            is_known.then_some(()).ok_or(me.body)
        })
        .await;
    }
    eventually("the embedded DNS server answers", async || {
        let found = dig(daemon.dns_address(), "www.example.test", "A");
        let is_right = found == ["192.0.2.1"];
        is_right.then_some(()).ok_or(format!("{found:?}"))
    })
    .await;
    let log = daemon.log();
    let unread = log.lines().find(|line| line.contains(" in the store "));
    assert_eq!(unread, None, "a document cannot be read");
    answers
}

fn drop_fields(answer: &mut Value, names: &[&str]) {
    match answer {
        Value::Object(fields) => {
            // Rates and scores are not exact in JSON.
            fields.retain(|name, value| !names.contains(&name.as_str()) && !value.is_f64());
            fields.values_mut().for_each(|it| drop_fields(it, names));
        }
        Value::Array(items) => {
            // The roles that every group has belong to the release.
            items.retain(|item| item["built_in"] != true);
            items.iter_mut().for_each(|it| drop_fields(it, names));
        }
        _ => {}
    }
}

/// Whether an answer has everything that an earlier one had. It may have more.
fn covers(answer: &Value, earlier: &Value) -> bool {
    match (answer, earlier) {
        (Value::Object(answer), Value::Object(earlier)) => {
            let mut fields = earlier.iter();
            fields.all(|(name, earlier)| answer.get(name).is_some_and(|it| covers(it, earlier)))
        }
        (Value::Array(answer), Value::Array(earlier)) => {
            let mut items = earlier.iter();
            items.all(|earlier| answer.iter().any(|it| covers(it, earlier)))
        }
        _ => answer == earlier,
    }
}

/// Panics unless all of these answers have what the earlier ones had.
fn check(answers: &BTreeMap<String, Value>, earlier: &BTreeMap<String, Value>, at: &Path) {
    for (path, earlier) in earlier {
        let answer = &answers[path];
        assert!(
            covers(answer, earlier),
            "{}: {path} answers\n{answer:#}\nand answered\n{earlier:#}",
            at.display()
        );
    }
}

#[test]
fn an_answer_may_have_more_than_an_earlier_one_and_not_less() {
    let earlier = json!({"a": [{"b": 1}], "c": null});
    for (answer, is_enough) in [
        (json!({"a": [{"b": 2}, {"b": 1, "d": 3}], "c": null}), true),
        (json!({"a": [{"b": 2}], "c": null}), false),
        (json!({"a": [{"b": 1}]}), false),
    ] {
        assert_eq!(covers(&answer, &earlier), is_enough, "{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_every_release_is_read() {
    let entries = fs::read_dir(FIXTURES).into_iter().flatten();
    let releases = entries.map(|entry| entry.unwrap().path());
    let is_whole = |release: &PathBuf| release.join(CONTENTS).exists();
    for release in releases.filter(is_whole) {
        let contents = fs::read(release.join(CONTENTS)).unwrap();
        let contents: Contents = serde_json::from_slice(&contents).unwrap();
        let rows = rows(&release).await;
        for (key, row) in contents.rows.iter().filter(|it| it.0 != LEVEL_ROW) {
            // The leader deletes an invitation that has expired since the fixture was made.
            let is_expired = key.starts_with("system/tls/invitations/") && {
                let stored: Value = serde_json::from_str(&row.0).unwrap();
                let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
                u128::from(stored["document"]["expires_ms"].as_u64().unwrap()) < now_ms
            };
            if !is_expired || rows.contains_key(key) {
                assert_eq!(rows.get(key), Some(row), "{}: {key}", release.display());
            }
        }
        if let Some((_, created, _)) = contents.rows.get(LEVEL_ROW) {
            assert_eq!(rows[LEVEL_ROW].1, *created, "the level was raised, not lost");
        }
        let paths: Vec<&str> = contents.answers.keys().map(String::as_str).collect();
        let answers = answers(&release, &paths, contents.token.as_deref()).await;
        check(&answers, &contents.answers, &release);
        if let Some(invitation) = contents.invitation {
            invitation.parse::<Invitation>().unwrap();
        }
    }
}

/// Their operators rely on the members' files to keep clients from private networks.
#[tokio::test(flavor = "multi_thread")]
async fn a_group_of_an_earlier_release_takes_settings_only_once_its_file_permits_them() {
    for release in ["0.1.0", "0.2.0"] {
        for (config, status) in [("", 409), ("[access]\ngroup_settings = true", 200)] {
            let home = TempDir::new().unwrap();
            let mut daemon = Daemon::new(home.path(), 1).config(config);
            unpack(&Path::new(FIXTURES).join(release), daemon.data());
            daemon.start_ready().await;
            let (client, wanted) = (daemon.client(), json!({"private_networks": ["10.0.0.0/8"]}));
            let reply = client.put("/api/v1/settings", &wanted).await;
            assert_eq!(reply.status, status, "{release}: {}", reply.body);
            assert_eq!(reply.body.contains("group_settings = true"), status == 409);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn this_release_has_fixtures_of_its_data() {
    let release = Path::new(FIXTURES).join(RELEASE);
    let is_there = release.join(CONTENTS).exists();
    if env::var_os("PORTOLAN_FIXTURES").is_none() {
        let at = release.display();
        assert!(
            is_there || RELEASE.ends_with("-dev"),
            "{at} has no {CONTENTS}: run `make fixtures`"
        );
        return;
    }
    assert!(
        !is_there && !RELEASE.ends_with("-dev"),
        "{} is not written: a new release needs a new version, without -dev",
        release.display()
    );
    let home = TempDir::new().unwrap();
    let kept = data::leave(&home.path().join(DATA)).await;
    // What differs between two starts is no document.
    let once = answers(home.path(), &ANSWERS, Some(&kept.token)).await;
    let mut again = answers(home.path(), &ANSWERS, Some(&kept.token)).await;
    for (path, answer) in &mut again {
        // The audit gets the test's own read of all keys a moment later, so an answer may or may not have it.
        for list in
            answer.as_object_mut().into_iter().flatten().filter_map(|it| it.1.as_array_mut())
        {
            list.retain(|entry| entry["path"] != "/read-all");
        }
        // A hook has a phase, too.
        if path != "/api/v1/site-hooks" {
            drop_fields(answer, &PASSING);
        }
    }
    check(&once, &again, home.path());
    let contents = Contents {
        rows: rows(home.path()).await,
        answers: again,
        token: Some(kept.token),
        invitation: Some(kept.invitation),
    };
    let has = |kind: &str| contents.rows.keys().any(|key| key.starts_with(kind));
    let missing = Vec::from_iter(data::KINDS.split_whitespace().filter(|kind| !has(kind)));
    assert_eq!(missing, [""; 0], "kinds of documents are missing");
    let contents = serde_json::to_vec_pretty(&contents).unwrap();
    fs::write(home.path().join(CONTENTS), contents).unwrap();
    let bytes = bytes_on_disk(home.path());
    assert!(bytes < MOST_BYTES, "the fixtures have {bytes} bytes");
    fs::create_dir_all(&release).unwrap();
    for file in [DATA, CONTENTS] {
        fs::copy(home.path().join(file), release.join(file)).unwrap();
    }
}

/// The release after this one: it speaks one more protocol, and has one more feature level.
fn next_release() -> Versions {
    let this = Versions::default();
    Versions {
        release: "99.0.0".into(),
        commit: Some("9999999".into()),
        protocols: (this.protocols.0, this.protocols.1 + 1),
        features: this.features + 1,
    }
}

/// Waits until all of these members know this as the group's feature level.
async fn have_level<const N: usize>(members: [&InProcess; N], level: u32) {
    eventually(&format!("the group has level {level}"), async || {
        let levels = members.map(|it| it.member.feature_level().level);
        let is_there = levels == [level; N];
        is_there.then_some(()).ok_or(format!("{levels:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_has_the_next_level_once_its_last_member_is_upgraded() {
    let (this, next) = (Versions::default(), next_release());
    let homes = [(); 4].map(|()| TempDir::new().unwrap());
    let ports = [(); 4].map(|()| Port::reserve());
    let start = async |index: usize, versions: &Versions| {
        let start = match index {
            0 => StartMode::Bootstrap,
            _ => StartMode::Join(vec![ports[0].address()]),
        };
        let (port, data) = (&ports[index], homes[index].path());
        InProcess::start(port, None, data, start, versions.clone()).await
    };
    let first = start(0, &this).await.unwrap();
    let second = start(1, &next).await.unwrap();
    let third = start(2, &next).await.unwrap();
    eventually("all vote", async || match first.member.voters()[..] {
        [1, 2, 3] => Ok(()),
        ref voters => Err(format!("{voters:?}")),
    })
    .await;
    for leader in [2, 1] {
        eventually("the member leads", async || {
            second.member.membership().hand_over(Some(leader)).await
        })
        .await;
        for writer in [&first, &second, &third] {
            let value = format!("{} under {leader}", writer.member.id());
            let txn = Txn::new().put(Space::User, "k", value.clone());
            writer.member.txn(txn).await.unwrap();
            for reader in [&first, &second, &third] {
                let read = reader.member.get(Space::User, "k", Consistency::Linearizable);
                assert_eq!(read.await.unwrap().unwrap().value, value);
            }
        }
        // A leader that raises the level too early has the time for it.
        tokio::time::sleep(Duration::from_secs(2)).await;
        have_level([&first, &second, &third], this.features).await;
    }

    first.stop().await;
    let first = start(0, &next).await.unwrap();
    have_level([&first, &second, &third], next.features).await;

    // There is no way back, neither for a member nor for a new one.
    third.stop().await;
    let back = start(2, &this).await.err().unwrap().to_string();
    assert!(back.contains("needs portolan 99.0.0"), "{back}");
    let late = start(3, &this).await.unwrap();
    let refused = tokio::time::timeout(PATIENCE, late.member.lifecycle().failed()).await;
    let refused = refused.expect("an older release does not join");
    assert!(refused.contains("needs portolan 99.0.0"), "{refused}");
    for member in [late, second, first] {
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_without_a_common_protocol_name_both_releases() {
    let this = Versions::default();
    let newest = this.protocols.1;
    let far = Versions { protocols: (newest + 1, newest + 2), ..next_release() };
    let homes = [(); 2].map(|()| TempDir::new().unwrap());
    let ports = [(); 2].map(|()| Port::reserve());
    let (port, data, start) = (&ports[0], homes[0].path(), StartMode::Bootstrap);
    let first = InProcess::start(port, None, data, start, this.clone()).await;
    let first = first.unwrap();
    let (port, data, start) = (&ports[1], homes[1].path(), StartMode::Standby);
    let second = InProcess::start(port, Some(2), data, start, far.clone()).await;
    let second = second.unwrap();
    let refused = eventually("the group has a leader", async || {
        match first.member.membership().add_learner(2, port.address()).await {
            Err(Error::CannotAdd { reason, .. }) => Ok(reason),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    for versions in [this, far] {
        assert!(refused.contains(&versions.to_string()), "{refused}");
    }
    for member in [second, first] {
        member.stop().await;
    }
}
