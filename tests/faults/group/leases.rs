//! A lease lasts its whole time after the last acknowledged keep-alive was sent, and then it ends.

use std::time::{Duration, Instant};

use portolan_tests::{PATIENCE, Rng};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::clients::Addresses;

const PAUSE: Duration = Duration::from_millis(100);
/// One is shorter than most faults, and one outlasts an election.
const TTLS_S: [u64; 2] = [1, 4];

/// Clients that each hold one lease after the other.
pub(crate) struct Holders {
    stop: CancellationToken,
    tasks: JoinSet<usize>,
}

impl Holders {
    pub(crate) fn start(members: &Addresses, seed: u64) -> Self {
        let (stop, mut tasks) = (CancellationToken::new(), JoinSet::new());
        for ttl_s in TTLS_S {
            let (members, stop, mut rng) = (members.clone(), stop.clone(), Rng::new(seed + ttl_s));
            tasks.spawn(async move {
                let mut ended = 0;
                while !stop.is_cancelled() || ended == 0 {
                    ended += usize::from(hold(&members, ttl_s, &mut rng).await.is_some());
                    sleep(PAUSE).await;
                }
                ended
            });
        }
        Self { stop, tasks }
    }

    /// Waits until the last leases have ended.
    pub(crate) async fn check(self) {
        self.stop.cancel();
        let ended = timeout(PATIENCE, self.tasks.join_all()).await;
        let ended: usize = ended.expect("leases end").iter().sum();
        eprintln!("       {ended} leases have ended, none of them early");
    }
}

/// Renews a lease a few times, and looks at its key until that is gone. None if it never got the key.
async fn hold(members: &Addresses, ttl_s: u64, rng: &mut Rng) -> Option<()> {
    let ttl = Duration::from_secs(ttl_s);
    let mut turn = rng.below(1_000) as usize;
    let mut promised = Instant::now() + ttl;
    let granted = members
        .ask(turn, "POST", "/api/v1/leases", &format!(r#"{{"ttl_s":{ttl_s}}}"#))
        .await?
        .json();
    let id = granted["id"].as_str()?;
    let key = format!("/api/v1/kv/leased/{id}");
    let put = members.ask(turn + 1, "PUT", &format!("{key}?lease={id}"), "").await;
    put.filter(|reply| reply.status == 200)?;
    let mut renewals = rng.below(4);
    loop {
        sleep(PAUSE).await;
        turn += 1;
        let sent = Instant::now();
        // Late, so that keep-alives race with the expiry.
        let renews = renewals > 0 && sent + PAUSE * rng.below(4) as u32 >= promised;
        let reply = match renews {
            true => members.ask(turn, "POST", &format!("/api/v1/leases/{id}/keep-alive"), "").await,
            false => members.ask(turn, "GET", &key, "").await,
        };
        renewals -= u64::from(renews);
        match reply.map(|reply| reply.status) {
            Some(200) if renews => promised = sent + ttl,
            Some(404) => {
                let early = promised.saturating_duration_since(Instant::now());
                assert!(early.is_zero(), "the lease {id} has ended {early:?} early");
                if !renews {
                    return Some(());
                }
            }
            _ => {}
        }
    }
}
