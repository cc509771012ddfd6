//! Tests of backups, in a group with one member.

use std::fs;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _};
use portolan_consensus::testing::start_ready;
use portolan_consensus::{Key, Member, Record, Space, Txn};

use crate::{Backup, BackupError, BackupFile, Reader, Summary, read_file};

type Row = (Space, Key, Record);

async fn put(member: &Member, key: &str, value: impl Into<Bytes>) {
    let txn = Txn::new().put(Space::User, key, value);
    member.txn(txn).await.unwrap();
}

/// All bytes of a backup.
fn bytes(backup: Backup) -> Vec<u8> {
    let parts: Vec<Bytes> = backup.collect::<Result<_, _>>().unwrap();
    parts.concat()
}

/// Reads a backup in pieces of this many bytes.
fn read(backup: &[u8], piece: usize) -> Result<(Summary, Vec<Row>), BackupError> {
    let (mut reader, mut rows) = (Reader::default(), Vec::new());
    for piece in backup.chunks(piece) {
        reader.push(piece, |space, key, record| rows.push((space, key, record)))?;
    }
    Ok((reader.finish()?, rows))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_shows_one_revision_while_writes_go_on() {
    let data = tempfile::tempdir().unwrap();
    let member = start_ready(data.path()).await;
    // Store more data than fits into one part of a backup.
    for key in 0..5 {
        put(&member, &format!("kept/{key}"), vec![7; 100_000]).await;
    }
    let (contents, backup) = loop {
        // Read the store's contents and begin a backup, and retry until both have the same revision. A background write
        // can come between the two steps.
        let contents = member.contents().await.unwrap();
        let backup = Backup::of(&member).await.unwrap();
        if backup.header().revision == contents.revision() {
            break (contents, backup);
        }
    };
    put(&member, "kept/0", "changed").await;
    put(&member, "later", "x").await;
    let streamed: Vec<Bytes> = backup.stream().try_collect().await.unwrap();
    assert!(streamed.len() > 3, "{}", streamed.len());
    let backup = streamed.concat();

    let rows = contents.rows_after(None);
    let expected: Vec<Row> =
        rows.map(|(space, key, record)| (space, key.clone(), record.clone())).collect();
    for piece in [1_000, 300_000, backup.len()] {
        let (summary, rows) = read(&backup, piece).unwrap();
        assert_eq!(rows, expected);
        assert_eq!(summary.header.revision, contents.revision());
        assert_eq!(summary.rows, expected.len() as u64);
        assert_eq!(summary.header.rows[&Space::User], 5);
        assert_eq!(summary.bytes, backup.len() as u64);
    }
    member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn any_damage_is_detected_and_its_offset_is_reported() {
    let data = tempfile::tempdir().unwrap();
    let member = start_ready(data.path()).await;
    put(&member, "a", "b").await;
    let whole = bytes(Backup::of(&member).await.unwrap());
    read(&whole, whole.len()).unwrap();
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 0x10;
        match read(&flipped, whole.len()).unwrap_err() {
            BackupError::Damaged { offset, .. } => assert!(offset <= at as u64, "{offset} {at}"),
            BackupError::Stranger | BackupError::Newer { .. } => assert!(at < 8, "{at}"),
            // A flipped bit can enlarge the length field of a part of the backup, so that the part seems to reach
            // beyond the end of the file.
            BackupError::CutShort { .. } => {}
            error => panic!("byte {at}: {error}"),
        }
        let cut = read(&whole[..at], whole.len()).unwrap_err();
        let sentence = format!("it ends at byte {at}");
        assert!(cut.to_string().contains(&sentence), "{cut}");
    }
    let longer = [&whole[..], b"x"].concat();
    let error = read(&longer, longer.len()).unwrap_err();
    assert!(matches!(error, BackupError::Damaged { .. }), "{error}");
    member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_file_gets_its_final_name_only_when_complete() {
    let data = tempfile::tempdir().unwrap();
    let member = start_ready(&data.path().join("data")).await;
    put(&member, "a", "b").await;
    let path = data.path().join("all.backup");
    let whole = bytes(Backup::of(&member).await.unwrap());

    let mut cut = BackupFile::create(&path).unwrap();
    cut.write(&whole[..whole.len() - 1]).unwrap();
    let error = cut.finish().unwrap_err();
    assert!(matches!(error, BackupError::CutShort { .. }), "{error}");
    assert_eq!(fs::read_dir(data.path()).unwrap().count(), 1);

    let mut file = BackupFile::create(&path).unwrap();
    file.write(&whole).unwrap();
    assert!(!path.exists());
    let written = file.finish().unwrap();
    assert_eq!(read_file(&path, |_, _, _| ()).unwrap(), written);
    assert_eq!(fs::read_dir(data.path()).unwrap().count(), 2);
    member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn dropping_the_stream_ends_the_backup() {
    let data = tempfile::tempdir().unwrap();
    let member = start_ready(data.path()).await;
    let mut stream = Box::pin(Backup::of(&member).await.unwrap().stream());
    assert!(stream.next().await.unwrap().is_ok());
    drop(stream);
    member.lifecycle().shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_with_an_attachment_has_fixtures() {
    let fixture = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src/level-4.backup");
    if std::env::var_os("PORTOLAN_FIXTURES").is_some() && !fixture.exists() {
        let (data, files) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (member, file) = (start_ready(data.path()).await, files.path().join("own.wasm"));
        fs::write(&file, "a component").unwrap();
        fs::write(&fixture, bytes(Backup::of(&member).await.unwrap().with_files(vec![file])))
            .unwrap();
        member.lifecycle().shutdown().await.unwrap();
    }
    let (space, key, record) = read(&fs::read(fixture).unwrap(), 1_000).unwrap().1.pop().unwrap();
    assert_eq!(crate::attachment(space, &key), Some("own.wasm"));
    assert_eq!(record.value, "a component");
}
