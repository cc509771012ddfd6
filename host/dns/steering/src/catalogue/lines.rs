//! Validates ISP lines other than the built-in ones. A provider must list such a line, or an operator must declare it,
//! so that a typing error does not create a line.

use std::collections::BTreeSet;

use portolan_consensus::Consistency;
use portolan_dns::{DnsProvider as _, LineCode, ZoneName};
use portolan_steering_store::SteeringError;
use portolan_types::message;

use crate::connections::Connections;

/// Rejects ISP lines that no provider of these zones lists. If a provider cannot be asked, all lines are accepted. `at`
/// is the path of the request's field.
pub(super) async fn check_lines(
    connections: &Connections,
    at: &str,
    lines: BTreeSet<&LineCode>,
    zones: &[ZoneName],
) -> Result<(), SteeringError> {
    let own: Vec<&LineCode> = lines.into_iter().filter(|line| !line.is_known()).collect();
    if own.is_empty() {
        return Ok(());
    }
    let mut listed = BTreeSet::new();
    for zone in zones {
        for (name, binding) in connections.bindings_of(zone, Consistency::Stale).await? {
            let Ok(lines) = connections.connect(&name, &binding)?.lines(zone).await else {
                return Ok(());
            };
            listed.extend(lines.into_iter().map(|line| line.code));
        }
    }
    match own.into_iter().find(|line| !listed.contains(line)) {
        Some(unknown) if !zones.is_empty() => {
            let meant = unknown
                .probably_meant()
                .map(|it| message!("dns-did-you-mean", " (did you mean `{it}`?)"));
            Err(SteeringError::invalid(
                at,
                message!(
                    "dns-no-provider-here-lists-line",
                    "no provider here lists the line {unknown}{meant}; for the provider `local`, a line is named in a \
                     line source (`portolan dns line import`), in the lines file of a member, or in the \
                     provider's `settings.lines`",
                    meant = meant.unwrap_or_default()
                ),
            ))
        }
        _ => Ok(()),
    }
}
