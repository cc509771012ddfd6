//! Reads the services of a CocoaSyncer deployment, which lists each service once for the deployment, and again for
//! every node that runs it.

use std::collections::BTreeSet;

use portolan_dns::{DomainName, ServiceName, ZoneName};
use portolan_types::{Message, message};

use super::desired::at;
use crate::wire::{ClusterInfo, ManagedService};

/// The services that are listed by the nodes of CocoaSyncer (an earlier DNS failover tool), without duplicates.
#[derive(Default)]
pub(super) struct Listing<'a> {
    pub(super) services: Vec<ListedService<'a>>,
    pub(super) invalid: Vec<InvalidService<'a>>,
}

pub(super) struct ListedService<'a> {
    /// The path of the service's first entry in the request.
    pub(super) at: String,
    pub(super) given: &'a ManagedService,
    pub(super) name: ServiceName,
    pub(super) zone: ZoneName,
    pub(super) domain: DomainName,
    /// The indexes of the nodes that offer this service in a configuration from CocoaSyncer, an earlier DNS failover
    /// tool.
    pub(super) nodes: BTreeSet<usize>,
}

/// A service entry that is invalid, or that contradicts an earlier entry.
pub(super) struct InvalidService<'a> {
    /// The path of the invalid field in the request.
    pub(super) at: String,
    pub(super) given: &'a ManagedService,
    pub(super) reason: Message,
}

impl<'a> Listing<'a> {
    pub(super) fn of(info: &'a ClusterInfo) -> Self {
        let mut listing = Self::default();
        let all = info.cocoa_managed_service.as_deref().unwrap_or_default();
        for (index, given) in all.iter().enumerate() {
            let added = listing.add(at(format_args!("cocoaManagedService[{index}]")), given, None);
            listing.invalid.extend(added.err());
        }
        for (node, info) in info.other_cocoa_syncer.iter().flatten().enumerate() {
            for (index, given) in info.cocoa_managed_service.iter().flatten().enumerate() {
                let path = format!("otherCocoaSyncer[{node}].cocoaManagedService[{index}]");
                let added = listing.add(at(path), given, Some(node));
                // The pushed configuration can list a service twice: under a node, and in the list of all services. If
                // that service is invalid, report it only once.
                listing.invalid.extend(added.err().filter(|_| !all.contains(given)));
            }
        }
        listing
    }

    fn add(
        &mut self,
        at: String,
        given: &'a ManagedService,
        node: Option<usize>,
    ) -> Result<(), InvalidService<'a>> {
        let wrong =
            |field: &str, reason| InvalidService { at: format!("{at}.{field}"), given, reason };
        let name =
            ServiceName::parse(&given.service_name).map_err(|it| wrong("serviceName", it.0))?;
        let zone = ZoneName::parse(&given.domain).map_err(|it| wrong("domain", it.0))?;
        let domain =
            DomainName::in_zone(&given.record, &zone).map_err(|it| wrong("record", it.0))?;
        let known = self.services.iter_mut().find(|it| it.name == name || it.domain == domain);
        match known {
            Some(known) if known.name == name && known.domain == domain => {
                known.nodes.extend(node);
            }
            Some(known) if known.name == name => {
                let sentence = message!(
                    "cocoa-also-service-service-one-name",
                    "{name} is also the service {domain}; a service has one name and one record",
                    domain = known.domain
                );
                return Err(wrong("serviceName", sentence));
            }
            Some(known) => {
                let sentence = message!(
                    "cocoa-also-record-service",
                    "{domain} is also the record of the service {name}",
                    name = known.name
                );
                return Err(wrong("record", sentence));
            }
            None => self.services.push(ListedService {
                given,
                name,
                zone,
                domain,
                nodes: node.into_iter().collect(),
                at,
            }),
        }
        Ok(())
    }
}
