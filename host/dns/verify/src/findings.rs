//! The differences in a zone that have lasted, as they are stored for all members.

use portolan_dns::{DomainName, ServiceName};
use portolan_types::{Document, Message};
use serde::{Deserialize, Serialize};

use crate::report::Verdict;

/// What is not right in a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Findings {
    /// The first names that get wrong answers, and the first one that is not verified.
    pub listed: Vec<Finding>,
    /// How many names get wrong answers.
    pub wrong: usize,
    /// How many are not verified.
    pub not_verified: usize,
}

impl Document for Findings {}

/// A name that is not right.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    pub name: DomainName,
    /// The services that have it.
    pub services: Vec<ServiceName>,
    /// What was found.
    pub verdict: Verdict,
    /// Which clients get what, why, and what to do.
    pub reason: Message,
    /// When it was first seen. Milliseconds since 1970.
    pub since_ms: u64,
}
