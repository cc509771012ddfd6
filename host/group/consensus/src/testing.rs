//! A group of one member, for tests of this crate and of those above it.

#![allow(clippy::expect_used, clippy::unwrap_used, reason = "helpers of tests fail like tests")]

use std::path::Path;
use std::time::Duration;

use prometheus::Registry;

use crate::certificates::credentials::Tls;
use crate::member::Member;
use crate::options::{Limits, Options, RaftOptions, StartMode};

/// How long to wait for a test member to be ready: longer than any election takes on a busy machine.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// The options of a member that founds a group if this directory is empty.
pub fn options(data: &Path) -> Options {
    Options {
        id: Some(1),
        advertise: "127.0.0.1:21001".to_owned(),
        data: data.to_owned(),
        start: StartMode::Bootstrap,
        raft: RaftOptions::default(),
        limits: Limits::default(),
        tls: Tls::default(),
        registry: Registry::new(),
        awaits_level_check: false,
    }
}

/// Starts a member in this directory. Its first requests wait until it leads.
pub async fn start(data: &Path) -> Member {
    Member::start(options(data)).await.unwrap()
}

/// As [`start`], but returns when the member accepts writes.
pub async fn start_ready(data: &Path) -> Member {
    let member = start(data).await;
    until_ready(&member).await;
    member
}

/// Returns when the member accepts writes.
pub async fn until_ready(member: &Member) {
    let ready = async {
        while member.lifecycle().ready().await.is_err() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(READY_TIMEOUT, ready).await.expect("the member leads alone");
}
