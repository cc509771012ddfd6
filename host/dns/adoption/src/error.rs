//! The errors of adoption.

use portolan_consensus::documents::LostRace;
use portolan_steering_store::SteeringError;
use portolan_types::{Message, ToMessage};

/// Why a request failed.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum AdoptionError {
    /// It needs more than the right to one zone. The text says what for.
    #[error("{0}")]
    BeyondZone(Message),
    /// Anything else.
    #[error(transparent)]
    Steering(#[from] SteeringError),
}

impl LostRace for AdoptionError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Steering(error) if error.is_lost_race())
    }
}
