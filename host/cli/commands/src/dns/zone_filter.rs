//! The arguments that limit a command to one zone or one provider.

use clap::Args;
use portolan_api_types::dns::{OneProvider, OneZone};
use portolan_dns::{BindingName, ZoneName};

/// The arguments that limit a command to one zone or one provider.
#[derive(Debug, Args)]
pub struct ZoneFilter {
    /// The zone [default: all zones]
    #[arg(value_name = "ZONE", value_parser = ZoneName::parse)]
    pub(super) zone: Option<ZoneName>,
    /// Only at this provider [default: at all providers]
    #[arg(long, value_name = "NAME", value_parser = BindingName::parse)]
    provider: Option<BindingName>,
}

impl ZoneFilter {
    pub(super) fn query(&self) -> OneZone {
        OneZone { zone: self.zone.as_ref().map(ToString::to_string), provider: self.at().provider }
    }

    pub(super) fn at(&self) -> OneProvider {
        let provider = self.provider.as_ref().map(ToString::to_string);
        OneProvider { provider }
    }
}
