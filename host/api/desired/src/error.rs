//! The errors of exporting, comparing and applying a desired state.

use portolan_access::AccessError;
use portolan_consensus::Error as StoreError;
use portolan_consensus::documents::LostRace;
use portolan_dns::InvalidField;
use portolan_dnssec::DnssecError;
use portolan_plugins::PluginsError;
use portolan_shards::ShardsError;
use portolan_site_model::SitesError;
use portolan_steering::SteeringError;
use portolan_steering::line_data::LineDataError;
use portolan_troubles::WebhooksError;
use portolan_types::{ErrorKind, ToMessage, message};

/// Why exporting, comparing or applying a desired state failed. After any error but [`Self::Interrupted`], nothing has
/// changed.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum DesiredError {
    /// The desired state in the request is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    /// The client lacks a right.
    #[error("{0}")]
    Denied(InvalidField),
    /// The diff has changed since the client reviewed it, so the apply is refused.
    #[error(
        "the group or the files have changed since that diff; nothing was changed: look at a new diff"
    )]
    #[message("apply-outdated")]
    Outdated,
    /// The apply failed partway, after some of its changes were committed.
    #[error("{cause}; {done} of {total} changes were made, and the same apply makes the rest")]
    #[message("apply-interrupted")]
    Interrupted { done: usize, total: usize, cause: Box<DesiredError> },
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error(transparent)]
    Dnssec(#[from] DnssecError),
    #[error(transparent)]
    LineData(#[from] LineDataError),
    #[error(transparent)]
    Plugins(#[from] PluginsError),
    #[error(transparent)]
    Shards(#[from] ShardsError),
    #[error(transparent)]
    Sites(#[from] SitesError),
    #[error(transparent)]
    Steering(#[from] SteeringError),
    #[error(transparent)]
    Webhooks(#[from] WebhooksError),
}

impl DesiredError {
    /// Converts an error that the submitted state has caused into the invalid field and the reason. Returns any other
    /// error unchanged.
    ///
    /// # Errors
    /// The original error, if the submitted state is not its cause.
    pub(crate) fn into_refusal(self) -> Result<InvalidField, Self> {
        let whole = |error: &dyn ToMessage| Ok(InvalidField::new("", error.to_message()));
        match self {
            Self::Invalid(field) => Ok(field),
            Self::Access(AccessError::Invalid { at, message })
            | Self::Dnssec(DnssecError::Invalid { at, message })
            | Self::LineData(LineDataError::Invalid { at, message })
            | Self::Shards(ShardsError::Invalid { at, message })
            | Self::Sites(SitesError::Invalid { at, message })
            | Self::Steering(SteeringError::Invalid { at, message }) => {
                Ok(InvalidField::new(at, message))
            }
            Self::Webhooks(WebhooksError::Invalid(it)) => Ok(InvalidField::new(it.at, it.message)),
            Self::Steering(SteeringError::NeedsForce(_))
            | Self::Plugins(PluginsError::Breaks { .. }) => {
                let message = self.to_message();
                whole(&message!("apply-forces-nothing", "{message} (`apply` forces nothing)"))
            }
            Self::Steering(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::Conflict | ErrorKind::Provider
                ) =>
            {
                whole(&error)
            }
            Self::Access(AccessError::Conflict(_))
            | Self::Dnssec(DnssecError::Conflict(_) | DnssecError::NotServed(_))
            | Self::LineData(LineDataError::Conflict(_))
            | Self::Shards(
                ShardsError::NotFound(_)
                | ShardsError::Conflict(_)
                | ShardsError::OtherCluster { .. }
                | ShardsError::Policy(_),
            )
            | Self::Sites(SitesError::NotFound(_) | SitesError::Conflict(_))
            | Self::Plugins(
                PluginsError::Directory
                | PluginsError::Component(_)
                | PluginsError::OtherName { .. }
                | PluginsError::NotFound(_)
                | PluginsError::InUse { .. }
                | PluginsError::Lost(_),
            ) => whole(&self),
            other => Err(other),
        }
    }
}

/// Converts the error from validating one entry of the desired state into the name of the invalid field and the reason.
pub(crate) fn refused_field(error: impl Into<DesiredError>) -> InvalidField {
    let refusal = error.into().into_refusal();
    refusal.unwrap_or_else(|other| InvalidField::new("", other.to_message()))
}

impl From<StoreError> for DesiredError {
    fn from(error: StoreError) -> Self {
        Self::Steering(error.into())
    }
}

impl LostRace for DesiredError {
    fn is_lost_race(&self) -> bool {
        matches!(self, Self::Steering(error) if error.is_lost_race())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_that_force_would_lift_says_that_apply_forces_nothing() {
        let has_hint =
            |error: SteeringError| refused_field(error).message.contains("forces nothing");
        assert!(has_hint(SteeringError::NeedsForce("in use".into())));
        assert!(!has_hint(SteeringError::Conflict("repeat with `--force`".into())));
    }
}
