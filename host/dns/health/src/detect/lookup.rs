//! Resolves the host names of the web pages and name servers that tell a client its own address.
//!
//! The last answer for each name is cached, and used when a lookup fails. The system's resolver is reached over the
//! default route, and a failure of that one uplink must not make the other uplinks look dead too.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_types::{Message, ToMessage as _, message};
use tokio::net::lookup_host;
use tokio::time::timeout;

/// How many host names are cached: far more than the sites of one member use.
const REMEMBERED: usize = 1_024;
/// The divisor that shortens the timeout of a host name lookup when a cached answer is available as a fallback.
const SHORT_WAIT: u32 = 4;

/// Looks names up, and remembers the answers.
#[derive(Default)]
pub(super) struct Lookups(Mutex<HashMap<String, Vec<IpAddr>>>);

impl Lookups {
    /// Resolves a host name or address literal. Falls back to the last answer for it if the lookup fails.
    pub(super) async fn addresses(
        &self,
        host: &str,
        patience: Duration,
    ) -> Result<Vec<IpAddr>, Message> {
        let lookup = async { Ok(lookup_host((host, 0)).await?.map(|it| it.ip()).collect()) };
        self.or_last(host, patience, lookup).await
    }

    async fn or_last(
        &self,
        host: &str,
        patience: Duration,
        lookup: impl Future<Output = std::io::Result<Vec<IpAddr>>>,
    ) -> Result<Vec<IpAddr>, Message> {
        let last = self.0.lock().get(host).cloned();
        let patience = if last.is_some() { patience / SHORT_WAIT } else { patience };
        let why = match timeout(patience, lookup).await {
            Ok(Ok(found)) => {
                let mut known = self.0.lock();
                if known.len() >= REMEMBERED {
                    known.clear();
                }
                known.insert(host.to_owned(), found.clone());
                return Ok(found);
            }
            Ok(Err(error)) => error.to_message(),
            Err(_) => message!(
                "dial-no-answer-within-ms",
                "no answer within {ms} ms",
                ms = patience.as_millis()
            ),
        };
        last.ok_or_else(|| message!("check-cannot-looked-up", "{host} cannot be looked up: {why}"))
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn last_answer_is_used_when_the_resolver_hangs() {
        let (lookups, patience) = (Lookups::default(), Duration::from_millis(4));
        let error = lookups.or_last("a", patience, pending()).await.unwrap_err();
        assert_eq!(error, "a cannot be looked up: no answer within 4 ms");
        for last in [1, 2] {
            let found = vec![IpAddr::from([192, 0, 2, last])];
            let answer = lookups.or_last("a", patience, ready(Ok(found.clone())));
            assert_eq!(answer.await, Ok(found.clone()));
            assert_eq!(lookups.or_last("a", patience, pending()).await, Ok(found));
        }
    }
}
