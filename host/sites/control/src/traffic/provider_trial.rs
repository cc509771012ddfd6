//! Tests, from this member, the operations that a failover needs from a DNS provider.

use std::time::Duration;

use portolan_consensus::Consistency::Stale;
use portolan_dns::{
    BindingName, Change, DnsProvider as _, DomainName, LineCode, Outcome, ProviderError,
    RecordData, RecordKey, RecordSet, RecordType, RecordValue, SetId, ZoneName,
};
use portolan_site_model::{Effort, Finding, Proof};
use portolan_steering::connections::ProviderCalls;
use portolan_steering::{Steering, SteeringError};
use portolan_steering_store::Scope;
use portolan_types::{Message, ToMessage as _, message};
use tokio::time::{sleep, timeout};

/// The time limits of the read and of the writes with which a DNS provider is tested.
const WITHIN: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(5));
/// The approximate number of API requests needed to test writing to a DNS provider. The test is skipped if these
/// requests would have to wait for the provider's quota.
const REQUESTS: u32 = 8;
const QUOTA_WAIT: Duration = Duration::from_secs(1);
/// The base pause before a failed test write to a DNS provider is retried. Several members run the test at once, and
/// some DNS servers accept only one change of a zone at a time.
const AGAIN: Duration = Duration::from_millis(150);
/// The TTL of the TXT record that is written to test a DNS provider, in seconds. Every provider accepts it or raises
/// it.
const TTL: u32 = 600;

/// Tests a DNS provider by reading the records at `name`. With full `effort`, the test also creates and deletes a TXT
/// record of its own, because a successful read does not prove the right to write.
pub(crate) async fn run(
    steering: &Steering,
    [binding, zone, name]: [&str; 3],
    effort: Effort,
) -> Finding {
    let fails = |why: Message| {
        Finding::new(
            Proof::Failed,
            message!(
                "site-the-provider-would-not-move-its-lines",
                "the provider {binding} would not move its names: {why}"
            ),
        )
    };
    let (Ok(zone), Ok(name)) = (ZoneName::parse(zone), DomainName::parse(name)) else {
        return Finding::untried(message!(
            "site-changed-meanwhile",
            "it has changed meanwhile: ask again"
        ));
    };
    let provider = match connect(steering, binding).await {
        Ok(Some(provider)) => provider,
        Ok(None) => {
            return Finding::untried(message!(
                "site-changed-meanwhile",
                "it has changed meanwhile: ask again"
            ));
        }
        Err(error @ (SteeringError::Compiling { .. } | SteeringError::Awaited { .. })) => {
            return Finding::untried(error.to_message());
        }
        Err(error) => return fails(error.to_message()),
    };
    let no_room = || {
        Finding::untried(message!(
            "site-quota-provider-no-room-trial",
            "the quota of the provider {binding} has no room for a trial: ask again"
        ))
    };
    let has_room = |requests| provider.queue.pacer.quotas.wait_for_routine(requests) <= QUOTA_WAIT;
    if !has_room(1) {
        return no_room();
    }
    match timeout(WITHIN.0, provider.read(&zone, Some(&name), None)).await {
        Ok(Ok(_)) if effort < Effort::Full || !has_room(REQUESTS) => return Finding::proven(),
        Ok(Ok(_)) => {}
        Ok(Err(ProviderError::Throttled { .. })) => return no_room(),
        Ok(Err(error)) => return fails(error.to_message()),
        Err(_) => {
            return fails(message!(
                "site-not-answer-within",
                "it does not answer within {seconds} s",
                seconds = WITHIN.0.as_secs()
            ));
        }
    }
    let id = steering.member().id();
    let Ok(own) = DomainName::in_zone(&format!("_portolan-trial-{id}"), &zone) else {
        return Finding::proven();
    };
    let written = own.clone();
    // The writes run in their own task, so that no record is left behind if the caller stops waiting.
    let writes = tokio::spawn(async move {
        if write(&provider, &zone, &written).await.is_ok() {
            return Ok(());
        }
        sleep(AGAIN * u32::try_from(id % 4 + 1).unwrap_or(1)).await;
        write(&provider, &zone, &written).await
    });
    // If writing the test TXT record fails, report "unproven" instead of "failed". The account may be allowed to change
    // only the services' own records, which is enough for a failover.
    let reason = match timeout(WITHIN.1, writes).await {
        Ok(Ok(Ok(()))) => return Finding::proven(),
        Ok(Ok(Err(error))) => error.to_message(),
        _ => message!(
            "site-not-answer-within",
            "it does not answer within {seconds} s",
            seconds = WITHIN.1.as_secs()
        ),
    };
    Finding::new(
        Proof::Unproven,
        message!(
            "site-provider-can-read-takes-no",
            "the provider {binding} can be read, and takes no TXT record at {own}: {reason}"
        ),
    )
}

/// Tries whether the providers of a zone that Portolan has begun to manage take its writes, and says why one does not.
pub async fn doubt_about(steering: &Steering, zone: &ZoneName) -> Option<Message> {
    for binding in
        steering.store.copies(Stale).await.ok()?.of(zone).into_iter().filter_map(|it| it.binding)
    {
        if connect(steering, binding.as_str())
            .await
            .is_ok_and(|it| it.is_some_and(|it| !it.is_remote()))
        {
            continue;
        }
        let tried = run(steering, [binding.as_str(), zone.as_str(), zone.as_str()], Effort::Full);
        let found = Box::pin(tried).await;
        if found.state != Proof::Proven && found.age_ms.is_some() {
            return Some(message!(
                "site-zone-may-be-unwritable",
                "failovers may be refused: {reason}",
                reason = found.reason
            ));
        }
    }
    None
}

async fn connect(
    steering: &Steering,
    binding: &str,
) -> Result<Option<ProviderCalls>, SteeringError> {
    let Ok(name) = BindingName::parse(binding) else {
        return Ok(None);
    };
    let stored = steering.store.load_binding(&name, Stale).await?;
    stored.map(|it| steering.connections.connect(&name, &it)).transpose()
}

/// Creates the TXT record that tests a DNS provider, unless an interrupted test has left it behind, and deletes it.
async fn write(
    provider: &ProviderCalls,
    zone: &ZoneName,
    name: &DomainName,
) -> Result<(), ProviderError> {
    let key = RecordKey {
        name: name.clone(),
        rtype: RecordType::txt(),
        line: LineCode::default_line(),
        set_id: SetId::none(),
    };
    let apply = async |before, after| {
        provider.wait_to_write(1).await?;
        let change = Change { key: key.clone(), before, after };
        provider.apply(zone, &[change]).await?.pop().transpose()
    };
    let values = vec![RecordValue::plain("\"portolan\"".to_owned())];
    apply(None, Some(RecordSet::desired(key.clone(), RecordData { ttl: TTL, values }))).await?;
    let mut read = provider.observe(zone, &Scope::Names([name.clone()].into())).await?;
    match apply(read.sets.remove(&key), None).await? {
        Some(Outcome::Applied) => Ok(()),
        _ => Err(ProviderError::Transient(message!(
            "site-not-show-what-sent",
            "the provider does not return the record that was just written"
        ))),
    }
}
