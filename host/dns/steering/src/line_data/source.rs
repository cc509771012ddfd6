//! The stored form of a line source (a list of IP networks with their lines), and the rules for accepting and
//! scheduling its downloads.
//!
//! | Key | Value |
//! |---|---|
//! | `line-source/<name>` | `Source` |
//! | `line-chunk/<version>/<number>` | a part of the packed networks of one `Version` |

use portolan_consensus::Space;
use portolan_dns::LineCode;
use portolan_keyring::{Sealed, SealedDocuments, Secrets};
use portolan_networks::{LineFormat, PackedNetworks};
use portolan_types::{Document, Message, Trouble, TroubleKind, age_ms, message};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

pub(crate) const SPACE: Space = Space::Steering;
pub(crate) const SOURCES: &str = "line-source/";
pub(crate) const CHUNKS: &str = "line-chunk/";

/// The size of one stored chunk of networks. Each chunk is a separate write, so a failover never waits behind more
/// bytes than this.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;
/// The minimum delay before a failed download is retried.
const RETRY_MS: u64 = 60_000;

/// The kinds of line data documents that contain encrypted secrets.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<Source>()];

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Source {
    /// The priority of this list of IP networks where lists overlap. `None` means the default priority of its file
    /// format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) priority: Option<u32>,
    /// The download settings. `None` if the source's networks are uploaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) subscription: Option<Subscription>,
    /// The version of this list's IP networks that is in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) data: Option<Version>,
    /// A suspicious download that is held back until an operator accepts or discards it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) held: Option<Version>,
    /// The time and the outcome of the last download.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) attempt: Option<Attempt>,
    /// Whether this list of IP networks is to be downloaded again at once, regardless of its download interval.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_due: bool,
}

/// The download settings of a line source: what is downloaded, and how often.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Subscription {
    /// The URL, sealed with the cluster key, in base64.
    pub(crate) sealed: String,
    /// The URL's scheme, host and port, which are not secret.
    pub(crate) origin: String,
    pub(crate) interval_ms: u64,
    pub(crate) allow_private: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) line: Option<LineCode>,
    pub(crate) invert: bool,
}

/// One import of a list of IP networks with their ISP lines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Version {
    /// A random id that is part of the store keys of this import's chunks, so that two concurrent imports never write
    /// the same keys.
    pub(crate) id: String,
    /// The hash of the packed networks.
    pub(crate) digest: String,
    pub(crate) bytes: usize,
    pub(crate) chunks: usize,
    pub(crate) format: LineFormat,
    /// The number of IPv4 networks and the number of IPv6 networks.
    pub(crate) networks: [usize; 2],
    pub(crate) imported_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) at_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failure: Option<Failure>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) reason: Message,
    /// The time of the first failed download since the last success. Milliseconds since 1970.
    pub(crate) since_ms: u64,
}

impl Document for Source {}

impl Sealed for Source {
    const SPACE: Space = SPACE;
    const PREFIX: &'static str = SOURCES;

    fn visit(&mut self, name: &str, secrets: &mut Secrets<'_>) {
        if let Some(subscription) = &mut self.subscription {
            let what = || message!("dns-url-line-source", "the URL of the line source {name}");
            secrets.visit(what, &context(name), &mut subscription.sealed);
        }
    }
}

/// The encryption context that ties a sealed URL to its line source.
pub(crate) fn context(name: &str) -> String {
    format!("steering/line-source/{name}/url")
}

pub(crate) fn digest(bytes: &[u8]) -> String {
    format!("{:032x}", xxh3_128(bytes))
}

impl Version {
    pub(crate) fn of(networks: &PackedNetworks, now_ms: u64) -> Self {
        Self {
            id: format!("{:016x}", rand::random::<u64>()),
            digest: digest(networks.bytes()),
            bytes: networks.bytes().len(),
            chunks: networks.bytes().len().div_ceil(CHUNK_BYTES),
            format: networks.format(),
            networks: networks.counts(),
            imported_ms: now_ms,
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.networks.iter().sum()
    }

    /// The store keys of the chunks that hold this version of a list of IP networks, in order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = String> {
        (0..self.chunks).map(|number| format!("{CHUNKS}{}/{number}", self.id))
    }
}

impl Source {
    /// The versions of the list of IP networks whose chunks must stay in the store: the one in use, and a download that
    /// was held back as suspicious.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &Version> {
        self.data.iter().chain(&self.held)
    }

    /// Checks whether a new version of the list of IP networks looks broken, and returns why. It looks broken if it is
    /// empty, or has lost over a third of its networks or a whole address family.
    pub(crate) fn doubt(&self, new: &Version) -> Option<Message> {
        if new.count() == 0 {
            return Some(message!("dns-it-has-no-networks", "it has no networks"));
        }
        let old = self.data.as_ref()?;
        if new.count() * 3 < old.count() * 2 {
            return Some(message!(
                "dns-the-number-of-networks-falls-from-to",
                "the number of networks falls from {count} to {new_count}",
                count = old.count(),
                new_count = new.count()
            ));
        }
        let lost = (0..2).find(|&it| new.networks[it] == 0 && old.networks[it] > 0)?;
        let (family, before) = (["IPv4", "IPv6"][lost], old.networks[lost]);
        Some(message!(
            "dns-number-networks-falls",
            "the number of {family} networks falls from {before} to 0"
        ))
    }

    /// Makes `new` the active version of this source's list of IP networks. If its content equals that of the active
    /// version, the active version stays.
    pub(crate) fn switch_to(&mut self, new: Version) {
        self.held = None;
        if self.data.as_ref().is_none_or(|old| old.digest != new.digest) {
            self.data = Some(new);
        }
    }

    /// Records the result of downloading a list of IP networks with their ISP lines. The new list takes effect, unless
    /// it looks like a broken file. Then it is held back for review.
    pub(crate) fn downloaded(&mut self, result: Result<Version, Message>, now_ms: u64) {
        let before = self.attempt.take().and_then(|attempt| attempt.failure);
        let failure = result.as_ref().err().map(|reason| Failure {
            reason: reason.clone(),
            since_ms: before.map_or(now_ms, |before| before.since_ms),
        });
        self.attempt = Some(Attempt { at_ms: now_ms, failure });
        self.is_due = false;
        let Ok(new) = result else { return };
        let is_same =
            |old: &Option<Version>| old.as_ref().is_some_and(|it| it.digest == new.digest);
        if is_same(&self.data) || self.doubt(&new).is_none() {
            self.switch_to(new);
        } else if !is_same(&self.held) {
            self.held = Some(new);
        }
    }

    /// When the next download is due. After a failure, the delay is as long as downloads have been failing so far. That
    /// delay is at least a minute, but never more than the regular download interval.
    pub(crate) fn next_download_ms(&self) -> Option<u64> {
        let interval_ms = self.subscription.as_ref()?.interval_ms;
        let Some(attempt) = self.attempt.as_ref().filter(|_| !self.is_due) else {
            return Some(0);
        };
        let failing_ms =
            attempt.failure.as_ref().map(|it| attempt.at_ms.saturating_sub(it.since_ms));
        let pause_ms = failing_ms.map_or(interval_ms, |it| it.max(RETRY_MS).min(interval_ms));
        Some(attempt.at_ms + pause_ms)
    }

    pub(crate) fn needs_download(&self, now_ms: u64) -> bool {
        let tried_ms = self.attempt.as_ref().map_or(0, |it| it.at_ms);
        self.next_download_ms()
            .is_some_and(|due_ms| age_ms(tried_ms, now_ms) >= due_ms.saturating_sub(tried_ms))
    }

    pub(crate) fn failure(&self) -> Option<&Failure> {
        self.attempt.as_ref()?.failure.as_ref()
    }

    /// The problem to report for this list of IP networks, if its download fails or was held back as suspicious.
    pub(crate) fn trouble(&self, name: &str) -> Option<Trouble> {
        let meanwhile = match self.data {
            Some(_) => message!(
                "dns-last-good-networks-stay-force",
                "its last good networks stay in force"
            ),
            None => message!("dns-no-networks-meanwhile", "it has no networks meanwhile"),
        };
        let (text, since_ms) = match (self.failure(), &self.held) {
            (Some(Failure { reason, since_ms }), _) => {
                let origin = &self.subscription.as_ref()?.origin;
                (
                    message!(
                        "dns-cannot-be-downloaded-from",
                        "cannot be downloaded from {origin}: {reason}; {meanwhile}"
                    ),
                    *since_ms,
                )
            }
            (None, Some(held)) => {
                let text = message!(
                    "dns-download-held-because-run-portolan",
                    "has a download that is held, because {doubt}; {meanwhile}. Run `portolan dns line accept {name}` \
                     or `portolan dns line discard {name}`",
                    doubt = self.doubt(held)?
                );
                (text, held.imported_ms)
            }
            (None, None) => return None,
        };
        let message = message!("dns-the-line-source", "the line source {name} {text}");
        Some(Trouble::new(TroubleKind::LineData, name, message).since(since_ms))
    }
}
