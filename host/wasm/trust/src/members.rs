//! Transfers plugin components between members, over the connections between them.
//!
//! A [`ChunkRequest`] is answered with the part ([`part`](crate::component_store::ComponentStore::part)), or with
//! nothing if the member does not have the component. A [`StoreRequest`] is answered with null, or with the reason why
//! storing failed. A member that requires signatures neither accepts nor sends an unsigned component.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::{AskTimeout, Member, MemberId};
use portolan_sandbox::Package;
use portolan_types::{Joined as _, Message, ToMessage as _, message};
use serde::{Deserialize, Serialize};

use crate::component_store::read;
use crate::{Digest, Holder, Log, LogCursor, PluginTrust, PluginsError, TrustMode, log};

const PART: &str = "plugin-part";
const KEEP: &str = "plugin-keep";
/// How long a member may take to start sending a part of a component. The transfer itself has no time limit.
const PART_WITHIN: Duration = Duration::from_secs(10);
/// How long a member that was asked to store a plugin component may go without answering while it fetches the
/// component.
const KEEP_WITHIN: Duration = Duration::from_secs(25);

/// Asks for a part of a component.
#[derive(Debug, Serialize, Deserialize)]
struct ChunkRequest {
    digest: Digest,
    offset: u64,
}

/// Asks another member to fetch and store a plugin's WebAssembly file.
#[derive(Debug, Serialize, Deserialize)]
struct StoreRequest {
    digest: Digest,
    /// The text of the component's signature file. It is sent along because the member may already have the component
    /// without it.
    signature: Option<String>,
}

impl PluginTrust {
    /// Registers the handlers for other members' requests about plugins.
    pub(crate) fn answer_members(self: &Arc<Self>) {
        self.tell_what_runs();
        self.tell_what_is_included();
        let weak = Arc::downgrade(self);
        self.member.on_ask(PART, move |question| {
            let trust = weak.upgrade();
            async move {
                let asked = serde_json::from_slice::<ChunkRequest>(&question).ok();
                match (trust, asked) {
                    (Some(trust), Some(asked)) => trust.part(asked).await.unwrap_or_default(),
                    _ => Vec::new(),
                }
            }
        });
        let weak = Arc::downgrade(self);
        self.member.on_ask(KEEP, move |question| {
            let trust = weak.upgrade();
            async move {
                let stored = match (trust, serde_json::from_slice(&question)) {
                    (Some(trust), Ok(asked)) => trust.keep_for_others(asked).await,
                    _ => Err(PluginsError::Failed(message!(
                        "plugin-it-is-stopping",
                        "it is stopping"
                    ))),
                };
                let reason = stored.err().map(|error| error.to_string());
                // Serializing the answer cannot fail, because it is only an optional string.
                portolan_types::messages::json::answer(&reason)
            }
        });
        let weak = Arc::downgrade(self);
        self.member.on_ask(log::TOPIC, move |question| {
            let answer = weak.upgrade().and_then(|trust| log::answer(&trust.plugins, &question));
            std::future::ready(answer.unwrap_or_default())
        });
    }

    /// The latest log lines of a plugin from all members, after the cursor `known`.
    pub async fn log(&self, name: &str, known: LogCursor) -> Log {
        log::gather(&self.member, &self.plugins, name, known).await
    }

    async fn part(&self, asked: ChunkRequest) -> Option<Vec<u8>> {
        if asked.offset == 0 {
            // Verify the component's digest only when its first part is requested, not for every part.
            self.own(asked.digest).await.ok()??;
        }
        let components = Arc::clone(&self.components);
        let part = blocking(move || Ok(components.part(asked.digest, asked.offset).ok()));
        part.await.ok()?
    }

    async fn keep_for_others(&self, asked: StoreRequest) -> Result<(), PluginsError> {
        if self.mode == TrustMode::Directory {
            return Err(PluginsError::Directory);
        }
        let StoreRequest { digest, signature } = asked;
        let package = self.obtain(digest).await?;
        if signature.is_some() && signature != package.signature {
            let signed = Package { signature, ..package };
            self.keep(digest, self.check_signature(signed).await?).await?;
        }
        Ok(())
    }

    /// Returns the package (a plugin component with its signature) if it meets this member's signature requirements.
    pub(crate) async fn check_signature(&self, package: Package) -> Result<Package, PluginsError> {
        let plugins = self.plugins.clone();
        blocking(move || Ok(plugins.check_signature(package)?)).await
    }

    /// Looks for the WebAssembly component with this digest in this member's data directory, in its plugin directory,
    /// and among the plugins bundled with the program. Stores what it finds in the data directory.
    async fn own(&self, digest: Digest) -> Result<Option<Package>, PluginsError> {
        let (components, plugins) = (Arc::clone(&self.components), self.plugins.clone());
        let file = self.plugins.file_of(&digest.to_string());
        blocking(move || {
            let check = |package| plugins.check_signature(package);
            let before = match components.read(digest).map(check) {
                Some(Ok(package)) if package.signature.is_some() => return Ok(Some(package)),
                before => before,
            };
            // Read the plugin file again, because a signature may have been added since this member stored its copy of
            // the component.
            let found = file.and_then(|file| read(&file, digest));
            let included = || plugins.included_package(&digest.to_string());
            let found = found.or_else(included).map(check);
            let package = found.or(before).transpose()?;
            if let Some(package) = &package {
                components.write(digest, package)?;
            }
            Ok(package)
        })
        .await
    }

    /// Gets a component from this member or from another one, and stores it in the data directory.
    pub(crate) async fn obtain(&self, digest: Digest) -> Result<Package, PluginsError> {
        let refusal = match self.own(digest).await {
            Ok(Some(package)) => return Ok(package),
            Ok(None) => None,
            // The local copy of the plugin was refused, but another member may have a copy with an acceptable
            // signature.
            Err(PluginsError::Component(refusal)) => Some(refusal),
            Err(error) => return Err(error),
        };
        match (self.fetch(digest).await, refusal) {
            (Ok(package), _) => self.keep(digest, package).await,
            (Err(_), Some(refusal)) => Err(refusal.into()),
            (Err(lost), None) => Err(lost),
        }
    }

    /// Whether every member confirms that it has no usable copy of the component.
    pub(crate) async fn is_lost(&self, digest: Digest) -> bool {
        let question = serde_json::to_vec(&ChunkRequest { digest, offset: 0 }).unwrap_or_default();
        let asked = others(&self.member)
            .into_iter()
            .map(|id| self.member.ask(id, PART, question.clone(), PART_WITHIN));
        matches!(self.own(digest).await, Ok(None) | Err(PluginsError::Component(_)))
            && join_all(asked).await.iter().all(|it| it.as_ref().is_ok_and(Vec::is_empty))
    }

    /// Writes a component to the data directory, and returns it.
    pub(crate) async fn keep(
        &self,
        digest: Digest,
        package: Package,
    ) -> Result<Package, PluginsError> {
        let components = Arc::clone(&self.components);
        blocking(move || {
            components.write(digest, &package)?;
            Ok(package)
        })
        .await
    }

    /// Fetches a component from the other members. If one member fails, the transfer resumes from the next at the same
    /// offset.
    async fn fetch(&self, digest: Digest) -> Result<Package, PluginsError> {
        let mut component = Vec::new();
        let mut reasons = Vec::new();
        for id in others(&self.member) {
            match self.fetch_from(id, digest, &mut component).await {
                Ok(signature) if Digest::of(&component) == digest => {
                    let component = std::mem::take(&mut component);
                    let package = Package { component, signature };
                    match self.check_signature(package).await {
                        Ok(package) => {
                            tracing::info!(%digest, from = id, "got the component of a plugin");
                            return Ok(package);
                        }
                        Err(error) => {
                            reasons.push(message!("status-member", "member {id}: {error}"))
                        }
                    }
                }
                Ok(_) => {
                    component.clear();
                    reasons.push(message!(
                        "plugin-member-sent-something-else",
                        "member {id} has sent something else"
                    ));
                }
                Err(reason) => reasons.push(reason),
            }
        }
        Err(PluginsError::Lost(match reasons.is_empty() {
            true => message!("plugin-no-other-member", "there is no other member"),
            false => reasons.joined("; "),
        }))
    }

    /// Appends the remaining parts of a component from one member, and returns the component's signature.
    async fn fetch_from(
        &self,
        id: MemberId,
        digest: Digest,
        component: &mut Vec<u8>,
    ) -> Result<Option<String>, Message> {
        loop {
            let offset = component.len() as u64;
            let question = serde_json::to_vec(&ChunkRequest { digest, offset }).unwrap_or_default();
            let answer = self.member.ask(id, PART, question, PART_WITHIN).await;
            let answer = answer.map_err(|error| error.to_message())?;
            let Some((length, part)) = answer.split_first_chunk() else {
                return Err(message!(
                    "plugin-member-does-not-have-it",
                    "member {id} does not have it"
                ));
            };
            let length = u64::from_be_bytes(*length);
            if length > self.plugins.component_bytes() as u64 {
                return Err(message!(
                    "plugin-bytes-more-than-sandbox-component",
                    "it has {length} bytes, more than `sandbox.component_bytes` allows here"
                ));
            }
            if offset >= length || part.is_empty() {
                let signature = String::from_utf8_lossy(part).into_owned();
                return Ok(Some(signature).filter(|it| !it.is_empty()));
            }
            component.extend_from_slice(part);
        }
    }

    /// Asks all other members to store a component that this member already has. Returns which members have it.
    pub(crate) async fn spread(&self, digest: Digest, signature: Option<String>) -> Vec<Holder> {
        let question = serde_json::to_vec(&StoreRequest { digest, signature }).unwrap_or_default();
        let asked = others(&self.member).into_iter().map(|id| {
            let answer =
                self.member.ask(id, KEEP, question.clone(), AskTimeout::Silence(KEEP_WITHIN));
            async move {
                let missing = match answer.await {
                    Ok(answer) => serde_json::from_slice(&answer).unwrap_or_else(|_| {
                        Some(message!("plugin-runs-another-version", "it runs another version"))
                    }),
                    Err(error) => Some(error.reason),
                };
                Holder { member: id, missing }
            }
        });
        let mut holders = join_all(asked).await;
        holders.push(Holder { member: self.member.id(), missing: None });
        holders.sort_by_key(|holder| holder.member);
        holders
    }
}

fn others(member: &Member) -> Vec<MemberId> {
    let ids = member.addresses().into_keys();
    ids.filter(|id| *id != member.id()).collect()
}

/// Runs file work on a blocking thread.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, PluginsError> + Send + 'static,
) -> Result<T, PluginsError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(PluginsError::Failed(Message::verbatim(error))))
}
