//! Implements the plugin interface `dns-message` by delegating to the `Guard`, which checks and sends all network
//! requests.

use portolan_tsig::{Algorithm, Expect};

use super::{Outgoing, State};
use crate::guard::{DnsError, DnsRequest, TsigKey};
use crate::wit::portolan::plugin::dns_message;

impl State {
    /// Sends a DNS message and returns all messages of the response.
    async fn converse(
        &mut self,
        request: dns_message::Request,
        expect: Expect,
    ) -> Result<Vec<Vec<u8>>, DnsError> {
        let key = |tsig: dns_message::Tsig| TsigKey {
            name: tsig.key_name,
            algorithm: match tsig.algorithm {
                dns_message::Algorithm::HmacSha1 => Algorithm::HmacSha1,
                dns_message::Algorithm::HmacSha224 => Algorithm::HmacSha224,
                dns_message::Algorithm::HmacSha256 => Algorithm::HmacSha256,
                dns_message::Algorithm::HmacSha384 => Algorithm::HmacSha384,
                dns_message::Algorithm::HmacSha512 => Algorithm::HmacSha512,
            },
            credential: tsig.credential,
        };
        let request = DnsRequest {
            server: request.server,
            message: request.message,
            key: request.tsig.map(key),
            expect,
        };
        let Outgoing { binding, budget } = &self.hooks;
        binding.guard.converse(budget, &mut self.dns, request).await
    }
}

impl dns_message::Host for State {
    async fn exchange(
        &mut self,
        request: dns_message::Request,
    ) -> Result<Vec<u8>, dns_message::Error> {
        let messages = self.converse(request, Expect::Answer).await?;
        // The response to a successful DNS request consists of exactly one message.
        Ok(messages.into_iter().next().unwrap_or_default())
    }

    async fn transfer(
        &mut self,
        request: dns_message::Request,
    ) -> Result<Vec<Vec<u8>>, dns_message::Error> {
        Ok(self.converse(request, Expect::Zone).await?)
    }
}

impl From<DnsError> for dns_message::Error {
    fn from(error: DnsError) -> Self {
        match error {
            DnsError::Denied(text) => Self::Denied(text.as_str().into()),
            DnsError::Invalid(text) => Self::Invalid(text.as_str().into()),
            DnsError::Limit(text) => Self::Limit(text.as_str().into()),
            DnsError::NotSent(text) => Self::NotSent(text.as_str().into()),
            DnsError::Interrupted(text) => Self::Interrupted(text.as_str().into()),
            DnsError::KeyRefused(text) => Self::KeyRefused(text.as_str().into()),
            DnsError::UnsignedRefusal { code, text } => {
                let message = text;
                Self::UnsignedRefusal(dns_message::Refusal {
                    code,
                    message: message.as_str().into(),
                })
            }
            DnsError::BadSignature(text) => Self::BadSignature(text.as_str().into()),
        }
    }
}
