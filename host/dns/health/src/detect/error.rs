//! Why no address was found: what each method reported.

use std::net::IpAddr;

use portolan_dns::Family;
use portolan_types::{Joined as _, Message, ToMessage, message};

/// No detection method found the site's public address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DetectError {
    /// The family that was looked for.
    pub family: Family,
    /// The methods in the order in which they were tried.
    pub tried: Vec<FailedMethod>,
}

/// A method that found no address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedMethod {
    /// A description of the method, such as `interface eth0`.
    pub method: Message,
    /// Why the method found no address.
    pub failure: Failure,
}

/// Why a method of detecting a site's IP address found none.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum Failure {
    /// The address detection method gave no usable address: it could not run, or its result was rejected. The message
    /// says why.
    #[error("{0}")]
    Nothing(Message),
    /// The web pages or name servers that were asked for this host's address gave different addresses.
    #[error("they disagree: {answers}", answers = .0.joined(", "))]
    #[message("check-they-disagree")]
    Disagreement(Vec<SourceAnswer>),
    /// Fewer than two of the web pages or name servers that were asked for this host's address answered.
    #[error("two must agree, but fewer answered: {answers}", answers = .0.joined(", "))]
    #[message("check-two-must-agree-fewer-answered")]
    TooFew(Vec<SourceAnswer>),
}

/// The answer of one web page or name server that was asked for this host's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceAnswer {
    /// The URL of the web page, or the name of the name server, that was asked for this host's address.
    pub source: Message,
    /// The address, or why there is none.
    pub answer: Result<IpAddr, Message>,
}

impl DetectError {
    /// Whether no external service reported this host's address when asked. Any reported address shows that the uplink
    /// works. So one answer, or answers that disagree, make this false.
    pub fn is_silence(&self) -> bool {
        self.tried.iter().all(|tried| match &tried.failure {
            Failure::Nothing(_) => true,
            Failure::Disagreement(_) => false,
            Failure::TooFew(said) => said.iter().all(|it| it.answer.is_err()),
        })
    }
}

impl std::error::Error for DetectError {}

impl ToMessage for DetectError {
    fn to_message(&self) -> Message {
        let tried = self.tried.iter();
        let tried = Vec::from_iter(
            tried.map(|FailedMethod { method, failure }| message!("{method}: {failure}")),
        );
        let why = if tried.is_empty() {
            message!("check-no-method-given", "no method is given")
        } else {
            tried.joined("; ")
        };
        message!("check-no-address-found", "no {family} address found: {why}", family = self.family)
    }
}

portolan_types::display_message!(DetectError);

impl ToMessage for SourceAnswer {
    fn to_message(&self) -> Message {
        match &self.answer {
            Ok(address) => message!("check-says", "{source} says {address}", source = self.source),
            Err(why) => message!("{source} ({why})", source = self.source),
        }
    }
}

portolan_types::display_message!(SourceAnswer);
