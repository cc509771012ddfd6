//! Access control on one member.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use portolan_consensus::documents::Documents;
use portolan_consensus::{Member, Space};
use portolan_types::now_ms;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::audit_log::AuditLog;
use crate::cache::{AccessCache, CachedHolder};
use crate::error::LoginError;
use crate::identity::{Identity, IdentityKind};
use crate::limits::{Limits, Permit, TooManyRunning};
use crate::logins::{LoginThrottled, Logins};
use crate::oidc::RelyingParty;
use crate::options::{AccessOptions, OptionError};
use crate::token::TokenHash;
use crate::uses::PendingUses;

/// Decides who is let in, and what they may do. Everything that must last is in the store.
#[derive(Clone)]
pub struct Access {
    pub(crate) member: Member,
    pub(crate) documents: Documents,
    pub(crate) options: Arc<AccessOptions>,
    /// Whether clients without credentials are administrators.
    lets_all_in: bool,
    /// The token in this member's configuration.
    pub(crate) file: Option<TokenHash>,
    /// The data directory, where the first administrator's token may wait.
    pub(crate) data: PathBuf,
    pub(crate) cache: watch::Sender<Arc<AccessCache>>,
    pub(crate) uses: Arc<PendingUses>,
    pub(crate) audit: Arc<AuditLog>,
    limits: Arc<Limits>,
    logins: Arc<Logins>,
    pub(crate) relying_party: Arc<RelyingParty>,
}

/// What a request shows to prove who sends it.
#[derive(Clone, Copy, Default)]
pub struct Credentials<'a> {
    /// The token in its header.
    pub token: Option<&'a str>,
    /// The common name in the client's certificate, which the listener has verified.
    pub certificate: Option<&'a str>,
}

impl Access {
    /// Access control on top of a member. [`Access::run`] starts its work; without it, no token is known.
    ///
    /// `lets_all_in` says that clients without credentials are administrators. The daemon decides that, because its
    /// listener follows the same rule.
    ///
    /// # Errors
    /// If an option is wrong.
    pub fn new(
        member: Member,
        options: AccessOptions,
        lets_all_in: bool,
        data: PathBuf,
    ) -> Result<Arc<Self>, OptionError> {
        options.check()?;
        Ok(Arc::new(Self {
            documents: Documents::new(member.clone(), Space::System),
            lets_all_in,
            file: options.read_token()?,
            relying_party: Arc::new(RelyingParty::new(options.oidc.clone())?),
            limits: Limits::new(options.limits.clone()),
            member,
            options: Arc::new(options),
            data,
            cache: watch::Sender::default(),
            uses: Arc::default(),
            audit: Arc::default(),
            logins: Arc::default(),
        }))
    }

    /// The same, read and written through another handle.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self { member: member.clone(), documents: self.documents.through(member), ..self.clone() }
    }

    /// Follows the store, and writes the audit and the last uses of tokens. On the leader, it also removes what
    /// is old.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let work = async {
            tokio::join!(
                self.follow(),
                self.uses.write(&self.documents),
                self.write_audit(),
                self.tidy()
            );
        };
        stop.run_until_cancelled(work).await;
    }

    /// Whether clients can log in now: this member knows the group's tokens, or asks for none.
    pub fn is_ready(&self) -> bool {
        self.lets_all_in || self.cache.borrow().is_current
    }

    /// Whether clients without credentials are administrators.
    pub fn lets_all_in(&self) -> bool {
        self.lets_all_in
    }

    /// Whether clients without credentials may read the status page and the badge.
    pub fn has_public_status(&self) -> bool {
        self.lets_all_in || self.options.public_status
    }

    /// Who sends a request. A token counts before a certificate.
    ///
    /// # Errors
    /// [`LoginError`], if the client is not let in.
    pub fn identify(&self, shown: Credentials<'_>) -> Result<Identity, LoginError> {
        let cache = Arc::clone(&self.cache.borrow());
        if let Some(token) = shown.token {
            let hash = TokenHash::of(token);
            if self.file == Some(hash) {
                return Ok(Identity::file());
            }
            return match cache.by_token(&hash) {
                Some(known) => self.admit(&cache, known),
                None if !cache.is_current => Err(LoginError::NotReady),
                None => Err(LoginError::Unknown),
            };
        }
        let known = shown.certificate.and_then(|it| cache.by_certificate(it));
        match (known, shown.certificate) {
            (Some(known), _) => self.admit(&cache, known),
            (None, _) if self.lets_all_in => Ok(Identity::anonymous()),
            (None, None) => Err(LoginError::Missing),
            (None, Some(_)) if !cache.is_current => Err(LoginError::NotReady),
            (None, Some(subject)) => Err(LoginError::Stranger { subject: subject.to_owned() }),
        }
    }

    fn admit(&self, cache: &AccessCache, known: &CachedHolder) -> Result<Identity, LoginError> {
        let now_ms = now_ms();
        let identity = cache.admit(known, now_ms)?;
        self.uses.note(known, now_ms);
        Ok(identity)
    }

    /// Whether a client that was let in some time ago still would be, with the same role. Whoever serves it for long
    /// asks now and then.
    pub fn still_admits(&self, who: &Identity) -> bool {
        if !matches!(who.kind(), IdentityKind::Token | IdentityKind::Certificate) {
            return true;
        }
        let cache = Arc::clone(&self.cache.borrow());
        let known = cache.by_name(who.name());
        let known = known.filter(|known| known.modified == who.since);
        let now = known.and_then(|known| cache.admit(known, now_ms()).ok());
        now.is_some_and(|now| now.role() == who.role())
    }

    /// Counts a request of a client that was let in, by its name and its address.
    ///
    /// # Errors
    /// [`TooManyRunning`], if it has as many running as it may.
    pub fn enter(&self, who: &Identity, address: Option<IpAddr>) -> Result<Permit, TooManyRunning> {
        // All clients without credentials have the same name.
        let name = Some(who.name()).filter(|_| who.kind() != IdentityKind::Anonymous);
        self.limits.enter(name, address, true)
    }

    /// Counts a request to a public route, which is never refused for its number.
    pub fn enter_public(&self, address: Option<IpAddr>) -> Option<Permit> {
        self.limits.enter(None, address, false).ok()
    }

    /// Waits before a wrong credential from this address is refused: longer each time.
    ///
    /// # Errors
    /// [`LoginThrottled`], if too many of them wait already.
    pub async fn slow_down(&self, address: IpAddr) -> Result<(), LoginThrottled> {
        self.logins.slow_down(address).await
    }

    /// Whether a client that was not let in is to be reported: one for each address and minute is.
    pub fn is_news(&self, address: Option<IpAddr>) -> bool {
        address.is_none_or(|address| self.logins.is_news(address))
    }
}
