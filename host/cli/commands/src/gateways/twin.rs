//! An in-memory fake of the daemon with the zone `example.com`, which injects faults at exact moments. `tests/interfaces/gateways`
//! uses the real daemon.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use portolan_api_types::client::CallError;
use portolan_api_types::dns::ZonePlans;
use portolan_api_types::record_sets::SetPatch;
use portolan_dns::{DomainName, LineCode, RecordKey, RecordType, SetId, Ttl, ZoneName};
use serde_json::{Value, from_value, json};

use crate::gateways::daemon::Daemon;
use crate::gateways::error::GatewayError;
use crate::gateways::records::Records;

/// A fault to inject into a write to the fake daemon.
#[derive(Clone)]
pub(crate) enum Fault {
    /// Simulates a write conflict: just before the gateway's write arrives, another client adds a record with the given
    /// value.
    Overtaken(&'static str),
    /// The write succeeds, and another writer removes all records right afterwards.
    Overwritten,
    Status(u16),
    AnswerLost,
}

/// The fake daemon. Clones share its state.
#[derive(Clone, Default)]
pub(crate) struct Twin(Arc<Mutex<TwinState>>);

#[derive(Default)]
pub(crate) struct TwinState {
    records: Records,
    revision: u64,
    faults: VecDeque<Fault>,
    /// The answers that `plan` returns for a zone's pending changes, in order. Once they run out, `plan` fails with
    /// 502.
    pub(crate) plans: VecDeque<Value>,
}

pub(crate) fn zone() -> ZoneName {
    ZoneName::parse("example.com").unwrap()
}

pub(crate) fn key(name: &str, rtype: &str) -> RecordKey {
    RecordKey {
        name: DomainName::in_zone(name, &zone()).unwrap(),
        rtype: RecordType::parse(rtype).unwrap(),
        line: LineCode::default_line(),
        set_id: SetId::none(),
    }
}

/// Adds a value such as `www A 192.0.2.1`, with a TTL of 60 s.
pub(crate) fn add(records: &mut Records, value: &str) {
    let words: Vec<&str> = value.splitn(3, ' ').collect();
    records.add(&key(words[0], words[1]), words[2], Ttl::new(60).unwrap());
}

fn refused(status: u16) -> GatewayError {
    let message = format!("status {status}");
    CallError::Refused { status, code: None, message, original: None }.into()
}

impl Twin {
    pub(crate) fn with(values: &[&str]) -> Self {
        let twin = Self::default();
        for value in values {
            add(&mut twin.state().records, value);
        }
        twin
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, TwinState> {
        self.0.lock().unwrap()
    }

    /// Queues faults for the fake daemon to inject into the next writes.
    pub(crate) fn suffer(&self, faults: impl IntoIterator<Item = Fault>) {
        self.state().faults.extend(faults);
    }

    pub(crate) fn revision(&self) -> u64 {
        self.state().revision
    }

    /// All record values in the fake daemon, in the form `www A 192.0.2.1`.
    pub(crate) fn values(&self) -> Vec<String> {
        let mut values = Vec::new();
        for (key, set) in &self.state().records.sets {
            let key = key.to_string().replace(".example.com", "");
            values.extend(set.contents().map(|content| format!("{key} {content}")));
        }
        values
    }

    fn write(&self, change: impl FnOnce(&mut Records)) {
        change(&mut self.state().records);
        self.state().revision += 1;
    }
}

impl Daemon for Twin {
    async fn zones(&self) -> Result<Vec<ZoneName>, GatewayError> {
        Ok(vec![zone()])
    }

    async fn records(&self, _: &ZoneName) -> Result<(Records, String), GatewayError> {
        let state = self.state();
        Ok((state.records.clone(), state.revision.to_string()))
    }

    async fn replace(&self, _: &ZoneName, new: &Records, tag: &str) -> Result<(), GatewayError> {
        let fault = self.state().faults.pop_front();
        match fault {
            Some(Fault::Overtaken(value)) => self.write(|records| add(records, value)),
            Some(Fault::Status(status)) => return Err(refused(status)),
            _ => {}
        }
        if tag != self.revision().to_string() {
            return Err(refused(412));
        }
        self.write(|records| records.clone_from(new));
        match fault {
            Some(Fault::Overwritten) => self.write(|records| records.sets.clear()),
            Some(Fault::AnswerLost) => return Err(refused(504)),
            _ => {}
        }
        Ok(())
    }

    async fn patch(
        &self,
        zone: &ZoneName,
        key: &RecordKey,
        patch: &SetPatch,
    ) -> Result<(), GatewayError> {
        let (mut records, tag) = self.records(zone).await?;
        records.retain(key, |content| !patch.remove.iter().any(|it| it == content));
        for value in &patch.add {
            records.add(key, &value.0.content, patch.initial_ttl.unwrap());
        }
        self.replace(zone, &records, &tag).await
    }

    async fn has_value(
        &self,
        _: &ZoneName,
        key: &RecordKey,
        content: &str,
    ) -> Result<bool, GatewayError> {
        let state = self.state();
        Ok(state.records.sets.get(key).is_some_and(|set| set.contents().any(|it| it == content)))
    }

    async fn plan(&self, _: &ZoneName) -> Result<ZonePlans, GatewayError> {
        let plan = self.state().plans.pop_front();
        let plan = plan.ok_or_else(|| refused(502))?;
        Ok(from_value(json!({"zones": [plan]})).unwrap())
    }
}
