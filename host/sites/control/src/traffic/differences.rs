//! Compares the sites that serve the DNS lines after a site's move with those that its forecast expected.

use std::collections::BTreeMap;

use portolan_lines::Service;
use portolan_site_model::LineMove;
use portolan_steering::{Steering, SteeringError};
use portolan_steering_store::SteeringSnapshot;
use portolan_types::{Message, message};

use crate::traffic::nodes;

/// Compares the predicted moves of DNS lines with what happened. Returns a message for each line that ended up at other
/// sites than predicted. Services with the same outcome share a message.
pub(crate) async fn find(
    steering: &Steering,
    expected: &[LineMove],
) -> Result<Vec<Message>, SteeringError> {
    let (snapshot, mut sentences) = (steering.store.current_snapshot().await?, Vec::new());
    for moved in expected {
        let mut elsewhere: BTreeMap<Vec<String>, Vec<&str>> = BTreeMap::new();
        for name in &moved.services {
            let found = match snapshot.services.get(name) {
                Some(stored) => sites_by_type(steering, &snapshot, &stored.document, moved).await,
                None => vec![Vec::new()],
            };
            if let Some(sites) = found.into_iter().find(|it| *it != moved.to) {
                elsewhere.entry(sites).or_default().push(name);
            }
        }
        for (sites, names) in elsewhere {
            let (line, to, sites) = (&moved.line, moved.to.join(", "), sites.join(", "));
            let services = match names.len() - 1 {
                0 => Message::verbatim(names[0]),
                more => message!(
                    "site-and-more-names-more",
                    "{names} and {more} more",
                    names = names[0]
                ),
            };
            sentences.push(match sites.is_empty() {
                true => message!(
                    "site-line-gone-expected",
                    "the line {line} of {services} is gone, and was expected at {to}"
                ),
                false => {
                    message!(
                        "site-line-of-is-at-and",
                        "the line {line} of {services} is at {sites}, and was expected at {to}"
                    )
                }
            });
        }
    }
    Ok(sentences)
}

async fn sites_by_type(
    steering: &Steering,
    snapshot: &SteeringSnapshot,
    service: &Service,
    moved: &LineMove,
) -> Vec<Vec<String>> {
    let target = &service.target;
    if target.is_of_nodes() {
        let all = steering.planner.clusters.candidates(target).await;
        return vec![nodes::sites(&nodes::answered(&all, target.role()))];
    }
    let owners = snapshot.owners.get(service.name.as_str());
    let sites = |rtype: &String| {
        let all = owners.iter().flat_map(|it| it.document.each());
        let own = all.filter(|(line, family, _)| {
            line.as_str() == moved.line && family.record_type() == rtype
        });
        own.flat_map(|(_, _, owner)| &owner.sites).map(ToString::to_string).collect()
    };
    moved.types.iter().map(sites).collect()
}
