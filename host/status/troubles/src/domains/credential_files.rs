//! Troubles with the files from which providers read rotating credentials.

use std::convert::Infallible;

use portolan_steering::Steering;
use portolan_types::{MemberId, Trouble, TroubleKind, message};

use crate::conditions::{ConditionSource, Conditions};

/// The providers' credential files on this member, as a subsystem that reports problems to the status.
pub(crate) struct CredentialFiles<'a>(pub(crate) &'a Steering);

impl ConditionSource for CredentialFiles<'_> {
    const SUBJECT: &'static str = "files of credentials";
    type View = ();
    type Error = Infallible;

    async fn conditions(&self, member: MemberId) -> Result<(Self::View, Conditions), Self::Error> {
        // Ignore a failure to read the store: another status check reports that problem.
        let faults = self.0.connections.credential_faults().await;
        let troubles = faults.into_iter().flatten().map(|(binding, fault)| {
            let text = message!(
                "status-provider-gets-no-new-credentials",
                "the provider {binding} gets no new credentials on member {member}: {fault}"
            );
            Trouble::new(TroubleKind::CredentialsFile, format!("{binding}/{member}"), text)
        });
        Ok(((), troubles.collect()))
    }
}
