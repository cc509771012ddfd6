//! A member that has lost files on its disk names the loss, and does not serve without them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use portolan_tests::{Cluster, Daemon, Setup, checkpoint_file, eventually, log_files};
use tempfile::TempDir;

mod old_copies;

const KEYS: usize = 140;

/// Files so small that there are several, and no checkpoint that would make up for a lost one.
const SMALL_FILES: &str = "[raft]\nlog_chunk_bytes = 2048\ncheckpoint_ms = 3600000\n";

async fn write_keys(member: &Daemon, name: &str) {
    for key in 0..KEYS {
        let key = format!("{name}-{key}");
        member.client().write(&key, "kept").await.unwrap();
    }
}

async fn has_keys(member: &Daemon, name: &str) {
    let contents = member.client().read_all().await.unwrap();
    let kept = contents.keys().filter(|key| key.starts_with(name)).count();
    assert_eq!(kept, KEYS, "member {} lost acknowledged keys", member.id());
}

pub(crate) fn copy(from: &Path, to: &Path) {
    let mut copy = Command::new("cp");
    let copied = copy.env("LC_ALL", "C").arg("-a").arg(from).arg(to).output().unwrap();
    // A running member may rename a temporary file after `cp` has listed it.
    let is_renamed = |line: &str| line.contains(".new'") && line.contains("No such file");
    let errors = String::from_utf8_lossy(&copied.stderr);
    let is_excused = !errors.is_empty() && errors.lines().all(is_renamed);
    assert!(copied.status.success() || is_excused, "{errors}");
}

/// Replaces `data` with the copy.
pub(crate) fn put_back(copy_of: &Path, data: &Path) {
    fs::remove_dir_all(data).unwrap();
    copy(copy_of, data);
}

#[tokio::test]
async fn a_member_that_lost_files_says_which_and_does_not_start() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).config(SMALL_FILES);
    member.start_ready().await;
    write_keys(&member, "key").await;
    member.kill9();
    let data = member.data().to_path_buf();
    let whole = home.path().join("whole");
    copy(&data, &whole);

    let log = log_files(&data);
    assert!(log.len() > 4, "{log:?}");
    let (first, last) = (&log[0], &log[log.len() - 1]);
    let remove = |path: &Path| match path.is_dir() {
        true => fs::remove_dir_all(path).unwrap(),
        false => fs::remove_file(path).unwrap(),
    };
    let empty = |path: &Path| fs::write(path, b"").unwrap();
    type Spoil<'a> = &'a dyn Fn(&Path);
    let faults: [(&str, &Path, Spoil<'_>); 9] = [
        ("the first log file is missing", first, &remove),
        ("one in the middle is missing", &log[2], &remove),
        ("the last one is missing", last, &remove),
        ("the first log file is empty", first, &empty),
        ("one in the middle is empty", &log[2], &empty),
        ("the last one is empty", last, &empty),
        ("the log's directory is missing", &data.join("log"), &remove),
        ("member.json is missing", &data.join("member.json"), &remove),
        ("cluster.key is missing", &data.join("cluster.key"), &remove),
    ];
    for (fault, path, spoil) in faults {
        spoil(path);
        let (status, said) = member.start_and_fail().await;
        assert_eq!(status.code(), Some(1), "{fault}: {said}");
        let name = path.file_name().unwrap().to_str().unwrap();
        assert!(said.contains(name), "{fault}: {name} is not named in: {said}");
        put_back(&whole, &data);
    }
    // The log's inventory is lost together with the log.
    remove(&data.join("log"));
    remove(&data.join("log.json"));
    let (status, said) = member.start_and_fail().await;
    assert!(!status.success() && said.contains("log"), "{said}");
    put_back(&whole, &data);

    member.start_ready().await;
    has_keys(&member, "key").await;
}

#[tokio::test]
async fn a_missing_checkpoint_is_made_anew_where_nothing_is_lost_with_it() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).config("[raft]\ncheckpoint_ms = 50\n");
    member.start_ready().await;
    write_keys(&member, "key").await;
    for missing in ["state", "state/catalogue"] {
        assert!(member.stop().await.success());
        fs::remove_dir_all(member.data().join(missing)).unwrap();
        member.start_ready().await;
        has_keys(&member, "key").await;
    }
}

#[tokio::test]
async fn a_missing_checkpoint_that_the_log_needs_is_named_and_nothing_is_moved() {
    let home = TempDir::new().unwrap();
    let config = "[raft]\nsnapshot_after = 20\nlog_keep = 5\nlog_chunk_bytes = 4096\n\
                  checkpoint_ms = 50\n";
    let mut member = Daemon::new(home.path(), 1).config(config);
    member.start_ready().await;
    write_keys(&member, "key").await;
    write_keys(&member, "more").await;
    eventually("the log gave something back", async || {
        let purged = member.metrics().await?["purged"].take();
        (!purged.is_null()).then_some(()).ok_or("not yet".to_owned())
    })
    .await;
    assert!(member.stop().await.success());
    let whole = home.path().join("whole");
    copy(member.data(), &whole);

    let catalogue = checkpoint_file(member.data());
    fs::remove_dir_all(catalogue.parent().unwrap()).unwrap();
    for _ in 0..2 {
        let (status, said) = member.start_and_fail().await;
        assert_eq!(status.code(), Some(1), "{said}");
        assert!(said.contains("state") && said.contains("backup"), "{said}");
    }
    let state = fs::read_dir(member.data().join("state")).unwrap();
    let names: Vec<PathBuf> = state.map(|entry| entry.unwrap().path()).collect();
    let aside = names.iter().filter(|path| path.to_string_lossy().contains("damaged"));
    assert_eq!(aside.count(), 0, "{names:?}");

    put_back(&whole, member.data());
    member.start_ready().await;
    has_keys(&member, "key").await;
    has_keys(&member, "more").await;
}

#[tokio::test]
async fn an_old_copy_of_a_directory_ends_with_a_sentence_and_the_others_go_on() {
    // The others still have the whole log, or only a snapshot.
    let short = "[raft]\nsnapshot_after = 20\nlog_keep = 5\nlog_chunk_bytes = 4096\n";
    for (was_leader, config) in [(false, ""), (true, ""), (false, short)] {
        let setup = Setup { config: config.into(), ..Setup::default() };
        let mut cluster = Cluster::start_with(setup).await;
        write_keys(&cluster.members[0], "before").await;
        let index = match was_leader {
            true => cluster.leader().await,
            false => cluster.follower().await,
        };
        assert!(cluster.members[index].stop().await.success());
        let old = TempDir::new().unwrap();
        let old = old.path().join("copy");
        copy(cluster.members[index].data(), &old);
        cluster.members[index].start_ready().await;
        write_keys(&cluster.members[0], "after").await;
        cluster.all_caught_up().await;
        cluster.members[index].kill9();
        put_back(&old, cluster.members[index].data());

        let (status, said) = cluster.members[index].start_and_fail().await;
        assert_eq!(status.code(), Some(1), "{said}");
        assert!(said.contains("old copy"), "{said}");
        assert!(!said.contains("panicked"), "{said}");
        for other in cluster.running() {
            let member = &cluster.members[other];
            eventually("the others take writes", async || {
                member.client().write("later", "yes").await
            })
            .await;
            has_keys(member, "before").await;
            has_keys(member, "after").await;
            assert!(!member.log().contains("panicked"), "member {}", member.id());
        }
    }
}

#[tokio::test]
async fn an_old_copy_of_a_running_member_is_refused_even_after_a_leader_change() {
    // No checkpoint is written meanwhile: a copy of a half-written one is damaged.
    let setup = Setup { config: "[raft]\ncheckpoint_ms = 3600000\n".into(), ..Setup::default() };
    for was_leader in [false, true] {
        let mut cluster = Cluster::start_with(setup.clone()).await;
        write_keys(&cluster.members[0], "before").await;
        cluster.all_caught_up().await;
        let leader = cluster.leader().await;
        let index = match was_leader {
            true => leader,
            false => cluster.follower().await,
        };
        let old = TempDir::new().unwrap();
        let old = old.path().join("copy");
        copy(cluster.members[index].data(), &old);
        write_keys(&cluster.members[0], "after").await;
        // Once a second the others learn what a member has confirmed.
        tokio::time::sleep(Duration::from_secs(3)).await;
        cluster.members[index].kill9();
        if !was_leader {
            cluster.members[leader].kill9();
            cluster.members[leader].start();
        }
        cluster.leader().await;
        put_back(&old, cluster.members[index].data());

        let (status, said) = cluster.members[index].start_and_fail().await;
        assert_eq!(status.code(), Some(1), "{said}");
        assert!(said.contains("old copy"), "{said}");
        for other in cluster.running() {
            has_keys(&cluster.members[other], "after").await;
        }
    }
}
