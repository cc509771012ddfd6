//! Adds credentials to health checks at the moment of each probe.

use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

use async_trait::async_trait;
use portolan_consensus::Consistency::Linearizable;
use portolan_consensus::documents::decode;
use portolan_consensus::{Member, Space};
use portolan_health::{Check, CheckKind, ProbeFailure, Probed, Prober};
use portolan_lines::{Service, Site};
use portolan_site_model::{Credential, SitesError};
use portolan_steering::Probes;
use portolan_steering_store::keys;
use portolan_types::{Message, message};

use super::NamedDocument as _;
use super::credentials::SealedCredential;
use crate::store::SPACE;

/// A prober that sends the credentials which a check names. It reads this member's copy of the store, so it needs no quorum.
pub struct CredentialProber {
    pub member: Member,
    pub prober: Prober,
}

impl CredentialProber {
    fn open(&self, name: &str) -> Option<Credential> {
        let key = SealedCredential::key(name);
        let sealed: SealedCredential = decode(&key, &self.member.peek(SPACE, &key)?.value).ok()?;
        sealed.unsealed(&self.member.cluster_key()?).filter(|it| it.origin == Credential::CHECKS)
    }

    fn with_secrets<'a>(&self, check: &'a Check) -> Result<Cow<'a, Check>, Message> {
        let mut sent = Cow::Borrowed(check);
        for name in check.kind.credentials() {
            let credential = self.open(name).ok_or_else(|| message!("site-check-lacks-credential",
                "there is no credential {name} for checks; set it with `portolan site credential set {name} --origin checks --value-file FILE`"))?;
            let (CheckKind::Http(http), value) =
                (&mut sent.to_mut().kind, credential.value.as_str())
            else {
                continue;
            };
            match credential.parameter() {
                Some(parameter) => {
                    let separator = if http.path.contains('?') { "&" } else { "?" };
                    http.path.extend([separator, parameter, "=", value]);
                }
                None => {
                    http.headers.extend(credential.header.clone().map(|it| (it, value.to_owned())))
                }
            }
        }
        Ok(sent)
    }
}

#[async_trait]
impl Probes for CredentialProber {
    async fn probe(
        &self,
        address: IpAddr,
        check: &Check,
        timeout: Duration,
    ) -> Result<Probed, ProbeFailure> {
        let check = self.with_secrets(check).map_err(ProbeFailure::Unable)?;
        self.prober.probe(address, &check, timeout).await
    }

    fn visitor(&self) -> Option<&Prober> {
        Some(&self.prober)
    }

    fn obstacle(&self, address: IpAddr, check: &Check) -> Option<Message> {
        self.prober.obstacle(address, check).or_else(|| self.with_secrets(check).err())
    }

    fn may_overlap(&self, check: &Check) -> bool {
        self.prober.may_overlap(check)
    }
}

/// Fails if the health check of a site or a service uses the credential `name`.
pub(super) async fn check_unused(member: &Member, name: &str) -> Result<(), SitesError> {
    let state = member.state(Linearizable).await?;
    for prefix in [keys::SITES, keys::SERVICES] {
        for (key, record) in state.range(Space::Steering, prefix, "") {
            if !str::from_utf8(&record.value).is_ok_and(|it| it.contains("credentials")) {
                continue;
            }
            let check = match prefix {
                keys::SITES => decode::<Site>(&key, &record.value)?.check,
                _ => decode::<Service>(&key, &record.value)?.check,
            };
            if check.is_some_and(|it| it.kind.credentials().iter().any(|it| it == name)) {
                let user = &key[prefix.len()..];
                return Err(SitesError::Conflict(message!(
                    "site-check-sends-credential",
                    "the check of {user} sends the credential {name}: change that check first"
                )));
            }
        }
    }
    Ok(())
}
