//! An operator's order to let the ISP lines of a service return to the sites that have recovered.

use std::collections::{BTreeMap, BTreeSet};

use portolan_consensus::Consistency::Linearizable;
use portolan_dns::{LineCode, SiteCode};
use portolan_steering_store::{EventKind, SteeringError, keys, put_if};
use portolan_types::{Revision, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Services, service_name};

/// The ISP lines that a manual fail-back has allowed to return to their recovered sites.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReleasedLines {
    /// For each line, the recovered sites that it may now return to. Empty if no line was waiting for a fail-back.
    pub lines: BTreeMap<LineCode, BTreeSet<SiteCode>>,
}

impl Services {
    /// Allows one line of a service, or all lines, to fail back to their recovered sites. The leader then moves them.
    /// `revision` is the revision that the service must have.
    pub async fn fail_back(
        &self,
        name: &str,
        only: Option<&LineCode>,
        revision: Option<Revision>,
    ) -> Result<ReleasedLines, SteeringError> {
        let name = service_name(name)?;
        let name = &name;
        self.change(name, revision, |service| async move {
            service.ok_or_else(|| SteeringError::no_service(name))?;
            let Some(stored) = self.store.load_owners(name, Linearizable).await? else {
                return Ok(ReleasedLines::default());
            };
            let mut owners = stored.document;
            if let Some(line) = only.filter(|line| !owners.lines.contains_key(*line)) {
                let sentence = message!(
                    "dns-service-no-record-line",
                    "the service {name} has no record on the line {line}"
                );
                return Err(SteeringError::invalid("line", sentence));
            }
            let lines = owners.fail_back(only);
            if !lines.is_empty() {
                let codes: Vec<&str> = lines.keys().map(LineCode::as_str).collect();
                let text = message!(
                    "dns-operator-fails-back",
                    "{name}: an operator fails back {codes}",
                    codes = codes.join(", ")
                );
                let txn = put_if(keys::owners(name), stored.modified, &owners);
                let events = [(EventKind::Line, text)];
                self.store.events().commit(txn, &events).await?;
            }
            Ok(ReleasedLines { lines })
        })
        .await
    }
}
