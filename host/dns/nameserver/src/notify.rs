//! Notifies secondaries of new serials (RFC 1996).
//!
//! Only the leader sends notifications, because all changes go through it and one notification is enough. A new leader
//! announces all serials again, so that none is lost in the change of leader.
//!
//! If a zone has TSIG keys, its notifications are signed with the first one that the secondary accepts.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use hickory_proto::op::{Message as DnsMessage, MessageType, OpCode, Query};
use hickory_proto::rr::{LowerName, Name, RData, Record, RecordType};
use portolan_consensus::{Member, Worker};
use portolan_tsig::{Dialogue, Expect, Fault, Key};
use portolan_types::ToMessage;
use tokio::net::UdpSocket;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::serial::Serial;
use crate::shared::Shared;
use crate::tsig;

/// How long to wait for the first response; doubled with each attempt.
const PATIENCE: Duration = Duration::from_secs(1);
/// Attempts per notification. A secondary also checks by itself, every `refresh`.
const ATTEMPTS: u32 = 4;
/// The pause before a secondary that has not answered is notified again.
const AGAIN: Duration = Duration::from_secs(60);
/// The most zones about which one secondary is notified at the same time.
const AT_ONCE: usize = 16;
/// The maximum size in bytes of a secondary's response to a NOTIFY. A TSIG signature can make the response longer than
/// 512 bytes.
const LONGEST: usize = 1_232;

/// Why a secondary has not acknowledged a notification.
#[derive(Debug, thiserror::Error, ToMessage)]
enum Unacknowledged {
    #[error("the secondary does not answer notifies; it checks by itself")]
    Silent,
    #[error(
        "the secondary does not accept signed notifies, and may be unable to transfer the zone: {0}; \
         give it a key of the provider's `settings.tsig`"
    )]
    Signature(#[from] Fault),
}

/// A zone's SOA serial, to be announced to its secondary servers with a NOTIFY message.
struct SerialNotice {
    zone: LowerName,
    serial: Serial,
    soa: Record,
}

/// Notifies the secondaries while this member leads, until `shutdown`.
pub(crate) async fn run(
    shared: &Shared,
    member: &Member,
    listen: &[SocketAddr],
    shutdown: &CancellationToken,
) {
    if shared.options.notify.is_empty() {
        return;
    }
    let work = |term: CancellationToken, worker: Worker| async move {
        let secondaries = shared.options.notify.iter();
        let all = secondaries.map(|it| {
            let of_family = listen.iter().find(|own| own.is_ipv4() == it.is_ipv4());
            notify_secondary(shared, of_family.unwrap_or(&listen[0]).ip(), *it, worker.part(it))
        });
        let all = join_all(all);
        // Stop reporting a health status for this parent task. The task for each secondary name server reports its own.
        drop(worker);
        tokio::select! {
            () = term.cancelled() => {}
            _ = all => {}
        }
    };
    member.while_leading("dns notify", shutdown.clone(), work).await;
}

/// Notifies one secondary of every new serial.
async fn notify_secondary(shared: &Shared, listen: IpAddr, secondary: SocketAddr, worker: Worker) {
    let mut catalogs = shared.catalogs.subscribe();
    let mut keys = shared.transfer_keys.0.subscribe();
    let mut notified: HashMap<LowerName, Serial> = HashMap::new();
    loop {
        let notices: Vec<SerialNotice> = {
            let catalog = catalogs.borrow_and_update();
            let has_changed = |zone: &LowerName, serial| notified.get(zone) != Some(&serial);
            let changed = catalog.served().filter(|it| has_changed(&it.origin, it.serial));
            let notices = changed.map(|apex| SerialNotice {
                zone: apex.origin.clone(),
                serial: apex.serial,
                soa: apex.soa_record(),
            });
            notices.collect()
        };
        let mut has_failed = false;
        for some in notices.chunks(AT_ONCE) {
            let sending = some.iter().map(|notice| notify_once(shared, listen, secondary, notice));
            for (notice, result) in some.iter().zip(join_all(sending).await) {
                if let Err(why) = result {
                    has_failed = true;
                    worker.failed(why);
                } else {
                    notified.insert(notice.zone.clone(), notice.serial);
                }
            }
        }
        if !has_failed {
            worker.succeeded();
        }
        tokio::select! {
            changed = catalogs.changed() => {
                // This cannot fail, because the sending half of the watch channel lives as long as `shared`.
                if changed.is_err() {
                    return;
                }
            }
            _ = keys.changed(), if has_failed => {}
            () = sleep(AGAIN), if has_failed => {}
        }
    }
}

/// Notifies a secondary of one serial. Tries each TSIG key that the secondary may have, until it accepts one.
async fn notify_once(
    shared: &Shared,
    listen: IpAddr,
    secondary: SocketAddr,
    notice: &SerialNotice,
) -> Result<(), Unacknowledged> {
    let keys = shared.transfer_keys.of(&notice.zone).unwrap_or_default();
    let mut keys = keys.at(secondary.ip()).collect::<Vec<_>>().into_iter();
    let mut result = announce(listen, secondary, notice, keys.next()).await;
    while let (Err(Unacknowledged::Signature(_)), Some(key)) = (&result, keys.next()) {
        result = announce(listen, secondary, notice, Some(key)).await;
    }
    let outcome = match result {
        Ok(()) => {
            tracing::debug!(%secondary, zone = %notice.zone, serial = notice.serial.0, "secondary notified");
            warn_of_a_later_serial(listen, secondary, notice).await;
            "acknowledged"
        }
        Err(Unacknowledged::Silent) => "unanswered",
        Err(Unacknowledged::Signature(_)) => "refused",
    };
    shared.meter.notified(&secondary.to_string(), outcome);
    result
}

/// Sends a notification until the secondary answers or the attempts are used up.
async fn announce(
    listen: IpAddr,
    secondary: SocketAddr,
    notice: &SerialNotice,
    key: Option<&Key>,
) -> Result<(), Unacknowledged> {
    let zone = &notice.zone;
    for attempt in 0..ATTEMPTS {
        let patience = PATIENCE * 2_u32.saturating_pow(attempt);
        match timeout(patience, exchange(listen, secondary, notify(notice), key)).await {
            Ok(Ok(answer)) => return Ok(answer.map(drop)?),
            Ok(Err(error)) => {
                tracing::debug!(%secondary, %zone, %error, "a notify could not be sent");
                sleep(patience).await;
            }
            Err(_) => tracing::debug!(%secondary, %zone, "a notify was not answered"),
        }
    }
    Err(Unacknowledged::Silent)
}

fn notify(notice: &SerialNotice) -> DnsMessage {
    let mut message = DnsMessage::new(rand::random(), MessageType::Query, OpCode::Notify);
    message.metadata.authoritative = true;
    message.add_query(Query::query(Name::from(&notice.zone), RecordType::SOA));
    message.add_answer(notice.soa.clone());
    message
}

/// Warns if the secondary has a later serial, because it then ignores changes. It may have got that serial from another
/// primary.
async fn warn_of_a_later_serial(listen: IpAddr, secondary: SocketAddr, notice: &SerialNotice) {
    let mut query = DnsMessage::new(rand::random(), MessageType::Query, OpCode::Query);
    query.add_query(Query::query(Name::from(&notice.zone), RecordType::SOA));
    let Ok(Ok(Ok(answer))) = timeout(PATIENCE, exchange(listen, secondary, query, None)).await
    else {
        return;
    };
    let Ok(answer) = DnsMessage::from_vec(&answer) else {
        return;
    };
    let theirs = answer.answers.iter().find_map(|record| match &record.data {
        RData::SOA(soa) => Some(Serial(soa.serial)),
        _ => None,
    });
    if let Some(theirs) = theirs {
        notice.serial.warn_if_behind(theirs, &notice.zone, secondary.ip());
    }
}

/// Sends one message, signed if there is a key, and waits for the response.
async fn exchange(
    listen: IpAddr,
    secondary: SocketAddr,
    message: DnsMessage,
    key: Option<&Key>,
) -> io::Result<Result<Vec<u8>, Fault>> {
    let socket = UdpSocket::bind(source(listen, secondary)).await?;
    socket.connect(secondary).await?;
    let (bytes, id) = (message.to_vec().map_err(io::Error::other)?, message.metadata.id);
    let opened = Dialogue::open(&bytes, key.cloned(), id, tsig::now(), Expect::Answer);
    let (mut dialogue, bytes) = opened.map_err(io::Error::other)?;
    socket.send(&bytes).await?;
    let mut buffer = vec![0; LONGEST];
    loop {
        let length = socket.recv(&mut buffer).await?;
        match dialogue.hear(buffer.get(..length).unwrap_or_default(), tsig::now()) {
            Err(Fault::Garbled(_)) => {}
            heard => return Ok(heard.map(|heard| heard.message)),
        }
    }
}

/// The source address of notifications. Secondaries accept them only from an address that they
/// know, so use the listen address if it is specific.
fn source(listen: IpAddr, secondary: SocketAddr) -> SocketAddr {
    let fits = !listen.is_unspecified() && listen.is_ipv4() == secondary.is_ipv4();
    let any = match secondary {
        SocketAddr::V4(_) => IpAddr::from(Ipv4Addr::UNSPECIFIED),
        SocketAddr::V6(_) => IpAddr::from(Ipv6Addr::UNSPECIFIED),
    };
    SocketAddr::new(if fits { listen } else { any }, 0)
}
