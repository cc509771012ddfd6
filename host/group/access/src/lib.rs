//! Who may do what: tokens, roles, limits and the audit.
//!
//! ```text
//! token or certificate ──> Access::identify ──> Identity ──> Identity::may ──> yes, or a Refusal
//! ```
//!
//! * `scope`, `role`, `decide`: what a role allows (pure). Access is decided nowhere else.
//! * `token`, `holder`, `identity`: credentials, and the clients that present them. `remedy`: the command that a
//!   refusal suggests.
//! * `access`: the entry point on one member. `cache` is its copy of the stored tokens and roles, so that a request
//!   costs one hash and no read. `follow` keeps the copy up to date, and `changes` writes tokens and roles to the
//!   store.
//! * `oidc` verifies a sign-in with an identity provider, and `sessions` creates a token for it.
//! * `clearance`: checks a write against the store itself, because the copy may be stale.
//! * `first`: the first administrator's token, between `portolan init` and the first leader.
//! * `limits`, `logins`: each client's concurrency limits, and the throttling of wrong tokens.
//! * `settings`: group-wide settings, which apply where a member's configuration permits it.
//! * `audit`, `audit_log`, `summary`: who changed what.

#![forbid(unsafe_code)]

mod access;
mod audit;
mod audit_log;
mod audit_search;
mod cache;
mod changes;
mod clearance;
mod decide;
mod error;
mod first;
mod follow;
mod holder;
mod identity;
mod limits;
mod logins;
mod memory;
mod oidc;
mod options;
mod remedy;
mod role;
mod scope;
mod sessions;
mod settings;
mod summary;
#[cfg(test)]
mod tests;
mod tidy;
mod token;
mod uses;

pub use access::{Access, Credentials};
pub use audit::{AuditEntry, AuditPage, PREFIX as AUDIT_PREFIX};
pub use changes::{NewToken, RoleView, TokenView};
pub use clearance::{Clearance, ClearanceError};
pub use decide::{MissingRight, Target, decide};
pub use error::{AccessError, LoginError};
pub use first::FirstToken;
pub use identity::{Identity, IdentityKind, Refusal};
pub use limits::{Permit, TooManyRunning};
pub use logins::LoginThrottled;
pub use memory::{MemoryUse, RequestMemory};
pub use oidc::{AuthorizationCode, OidcOptions, SignIn, SignInAttempt, SignInError};
pub use options::{AccessOptions, LimitOptions, OptionError};
pub use role::{BUILT_IN, Pattern, Role, Rule, SITE_ROLE, built_in};
pub use scope::{Scope, Verb};
pub use settings::{BackupSchedule, GroupSettings, Settings};
pub use summary::AuditChange;
pub use token::{PREFIX as TOKEN_PREFIX, Token};
