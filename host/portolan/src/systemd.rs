//! Sends the daemon's status notifications to systemd, for a unit with `Type=notify` (sd_notify(3)). Without systemd,
//! nothing happens.

use std::env;
use std::time::Duration;

use portolan_consensus::Member;
use sd_notify::NotifyState;
use tokio::time::sleep;

/// How often the line in `systemctl status` is brought up to date.
const STATUS_EVERY: Duration = Duration::from_secs(5);

/// Tells systemd that the daemon is ready. This does not wait for a leader, because the first of three members to start
/// has none.
pub(crate) fn started() {
    notify(NotifyState::Ready);
}

pub(crate) fn stopping() {
    notify(NotifyState::Stopping);
}

/// Keeps systemd's status line current, and pings its watchdog while the runtime runs. The watchdog does not depend on
/// a quorum, because a restart would not bring one back.
pub(crate) async fn report(member: Member) {
    if env::var_os("NOTIFY_SOCKET").is_none() {
        return;
    }
    let watchdog = async {
        while let Some(limit) = sd_notify::watchdog_enabled() {
            notify(NotifyState::Watchdog);
            sleep(limit / 3).await;
        }
    };
    let status = async {
        loop {
            let state = match member.lifecycle().ready().await {
                Err(reason) => format!("is not ready: {reason}").replace('\n', " "),
                Ok(()) if member.leadership().borrow().is_self => "leads".to_owned(),
                Ok(()) => "follows".to_owned(),
            };
            notify(NotifyState::Status(&format!("member {} {state}", member.id())));
            sleep(STATUS_EVERY).await;
        }
    };
    tokio::join!(watchdog, status);
}

fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::debug!(%error, "cannot notify systemd");
    }
}
