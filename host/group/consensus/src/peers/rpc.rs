//! Questions from member to member, about what only the other member can observe.
//!
//! Questions between members carry no replicated state. The asking member decides what an answer, or a missing one,
//! means.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use portolan_store::MemberId;
use portolan_types::{Message, ToMessage, message};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

use crate::error::Error;
use crate::member::Member;
use crate::peers::message::RpcRequest;

type RpcHandler = Arc<dyn Fn(Vec<u8>) -> AbortOnDropHandle<Vec<u8>> + Send + Sync>;

/// The handlers for requests from other members, by topic.
#[derive(Default)]
pub(crate) struct RpcHandlers(RwLock<HashMap<&'static str, RpcHandler>>);

/// Why a question to another member got no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("member {id}: {reason}")]
#[message("group-member-failed")]
pub struct AskError {
    /// The member that was asked.
    pub id: MemberId,
    /// Why the member did not answer.
    pub reason: Message,
}

/// How long [`Member::ask`] waits. A plain [`Duration`] is [`AskTimeout::Answer`].
#[derive(Debug, Clone, Copy)]
pub enum AskTimeout {
    /// Waits this long for the answer.
    Answer(Duration),
    /// Times out only once the other member has answered no request at all for this long. Used for work on which that
    /// member enforces its own timeout.
    Silence(Duration),
}

impl From<Duration> for AskTimeout {
    fn from(timeout: Duration) -> Self {
        Self::Answer(timeout)
    }
}

impl Member {
    /// Registers `handler` for the questions of other members on `topic`. The handler runs on the runtime that
    /// registers it, so that it never blocks Raft's thread, where questions arrive.
    pub fn on_ask<F>(
        &self,
        topic: &'static str,
        handler: impl Fn(Vec<u8>) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Vec<u8>> + Send + 'static,
    {
        let (runtime, handler) = (Handle::current(), Arc::new(handler));
        let handler: RpcHandler = Arc::new(move |question| {
            let handler = Arc::clone(&handler);
            AbortOnDropHandle::new(runtime.spawn(async move { handler(question).await }))
        });
        self.0.rpc_handlers.0.write().insert(topic, handler);
    }

    /// As [`Member::on_ask`], for a handler that answers at once from this member's state.
    pub(crate) fn answer_with(&self, topic: &'static str, handler: fn(&Member, &[u8]) -> Vec<u8>) {
        let member = self.downgrade();
        self.on_ask(topic, move |question| {
            let answer = member.upgrade().map(|member| handler(&member, &question));
            std::future::ready(answer.unwrap_or_default())
        });
    }

    /// Sends a request on `topic` to member `id` and returns its answer. The time spent transferring a large request or
    /// answer does not count toward `timeout`.
    ///
    /// # Errors
    /// When the member is not in the group, cannot be reached, or does not answer in time.
    pub async fn ask(
        &self,
        id: MemberId,
        topic: &'static str,
        question: Vec<u8>,
        timeout: impl Into<AskTimeout>,
    ) -> Result<Vec<u8>, AskError> {
        let failed = |reason: Message| AskError { id, reason };
        let node = self.core().node_of(id);
        let node = node.ok_or_else(|| failed("not a member of this group".into()))?;
        let link = self.core().peers.link(id, &node);
        let request = RpcRequest::new(topic, question);
        let answer = match timeout.into() {
            AskTimeout::Answer(timeout) => link.call(&request, timeout).await,
            AskTimeout::Silence(timeout) => link.call_until_silent(&request, timeout).await,
        };
        answer.map_err(|error| failed(error.to_message()))
    }

    pub(crate) async fn answer(&self, question: RpcRequest) -> Result<Vec<u8>, Error> {
        let RpcRequest { topic, body } = question;
        let handler = self.0.rpc_handlers.0.read().get(topic.as_str()).cloned();
        match handler {
            Some(handler) => match handler(body).await {
                Ok(answer) => Ok(answer),
                Err(ended) if ended.is_panic() => Err(Error::Interrupted {
                    what: Message::verbatim(topic),
                    reason: message!("group-internal-error", "an internal error has ended it"),
                }),
                Err(_) => Err(Error::ShuttingDown),
            },
            None => Err(Error::UnknownTopic { topic }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use tokio::runtime::Builder;

    use super::*;
    use crate::testing::start_ready;

    #[tokio::test]
    async fn a_question_is_answered_on_the_runtime_of_its_domain() {
        let data = tempfile::tempdir().unwrap();
        let member = start_ready(data.path()).await;
        let domain = Builder::new_multi_thread().worker_threads(1).thread_name("domain").build();
        let domain = domain.unwrap();
        {
            let _entered = domain.enter();
            member.on_ask("where", |_| {
                std::future::ready(thread::current().name().unwrap().as_bytes().to_vec())
            });
        }
        let answer = member.answer(RpcRequest::new("where", Vec::new())).await;
        domain.shutdown_background();
        assert_eq!(answer.unwrap(), b"domain");
    }
}
