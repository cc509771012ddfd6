//! The errors of adopting zones and records that already exist at a DNS provider.

use portolan_consensus::documents::LostRace;
use portolan_steering_store::SteeringError;
use portolan_types::{Message, ToMessage};

/// Why a request failed.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum AdoptionError {
    /// The request needs access to more than one zone. The message says why.
    #[error("{0}")]
    BeyondZone(Message),
    /// Any other error from the code that manages DNS providers, zones and services.
    #[error(transparent)]
    Steering(#[from] SteeringError),
}

impl LostRace for AdoptionError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Steering(error) if error.is_lost_race())
    }
}
