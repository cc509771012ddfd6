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

/// Authenticates clients and decides what they may do. All durable state is in the store.
#[derive(Clone)]
pub struct Access {
    pub(crate) member: Member,
    pub(crate) documents: Documents,
    pub(crate) options: Arc<AccessOptions>,
    /// Whether clients without credentials are administrators.
    lets_all_in: bool,
    /// The hash of the administrator's token from this member's configuration, if there is one.
    pub(crate) file: Option<TokenHash>,
    /// The data directory, which may hold the first administrator's token.
    pub(crate) data: PathBuf,
    pub(crate) cache: watch::Sender<Arc<AccessCache>>,
    pub(crate) uses: Arc<PendingUses>,
    pub(crate) audit: Arc<AuditLog>,
    limits: Arc<Limits>,
    logins: Arc<Logins>,
    pub(crate) relying_party: Arc<RelyingParty>,
}

/// The credentials that a request presents.
#[derive(Clone, Copy, Default)]
pub struct Credentials<'a> {
    /// The token in the request's `Authorization` header.
    pub token: Option<&'a str>,
    /// The common name in the client's certificate, which the listener has verified.
    pub certificate: Option<&'a str>,
}

impl Access {
    /// Creates the access control for a member. It knows no tokens until [`Access::run`] runs.
    ///
    /// With `lets_all_in`, clients without credentials are administrators. The daemon passes this flag in, because the
    /// same setting also decides how its listener accepts connections.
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

    /// A copy that reads and writes the store through `member`.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self { member: member.clone(), documents: self.documents.through(member), ..self.clone() }
    }

    /// Runs the background work: caches tokens and roles from the store, and writes the audit and the last-use times of
    /// tokens. On the leader, it also removes expired data.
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

    /// Whether clients can log in now: this member has loaded the group's tokens, or requires none.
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

    /// Identifies the client of a request. A token takes precedence over a certificate.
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

    /// Whether a client that was admitted earlier would still be admitted, with the same role. Long-lived streams and
    /// connections check this periodically.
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

    /// Counts a request against the concurrency limits of an admitted client, by its name and its address.
    ///
    /// # Errors
    /// [`TooManyRunning`], if the client has reached its limit of concurrent requests.
    pub fn enter(&self, who: &Identity, address: Option<IpAddr>) -> Result<Permit, TooManyRunning> {
        // Count anonymous clients only by address, because they all have the same name.
        let name = (who.kind() != IdentityKind::Anonymous).then_some(who.name());
        self.limits.enter(name, address, true)
    }

    /// Counts a request to a public route. Such a request is never refused for exceeding the concurrency limit.
    pub fn enter_public(&self, address: Option<IpAddr>) -> Option<Permit> {
        self.limits.enter(None, address, false).ok()
    }

    /// Delays the refusal of a wrong credential from this address, for longer each time.
    ///
    /// # Errors
    /// [`LoginThrottled`], if too many refusals for this address are being delayed already.
    pub async fn slow_down(&self, address: IpAddr) -> Result<(), LoginThrottled> {
        self.logins.slow_down(address).await
    }

    /// Whether a failed login from this address should be audited. True at most once a minute per address.
    pub fn is_news(&self, address: Option<IpAddr>) -> bool {
        address.is_none_or(|address| self.logins.is_news(address))
    }
}
