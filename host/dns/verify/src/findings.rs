//! The stored form of lasting differences between what a zone's name servers answer and its desired records. All
//! members can read it.

use portolan_dns::{DomainName, ServiceName};
use portolan_types::{Document, Message};
use serde::{Deserialize, Serialize};

use crate::report::Verdict;

/// The names of a zone that get wrong answers or cannot be verified.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Findings {
    /// The first few names that get wrong answers, and the first name that could not be verified.
    pub listed: Vec<Finding>,
    /// How many names get wrong answers.
    pub wrong: usize,
    /// How many names could not be verified.
    pub not_verified: usize,
}

impl Document for Findings {}

/// A name that gets wrong answers or cannot be verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    pub name: DomainName,
    /// The services at this name.
    pub services: Vec<ServiceName>,
    /// The kind of problem: either name servers give wrong answers for the name, or its answers could not be verified.
    pub verdict: Verdict,
    /// Which clients get which DNS answer, why, and what to do.
    pub reason: Message,
    /// When the problem was first seen. Milliseconds since 1970.
    pub since_ms: u64,
}
