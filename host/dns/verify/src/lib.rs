//! Verification: asks the name servers of a zone what clients get, and compares that with the desired records.
//!
//! A provider's API shows what it has stored. Only its name servers show what is served.
//!
//! * `options`, `settings`: the verification settings in a member's configuration and in a provider binding.
//! * `servers`: the interface [`NameServers`]. `network` implements it: it finds servers by `delegation` or among the
//!   `members`, and sends each `query`. `reserved` names never reach a resolver.
//! * `host_answer`: a resolver's answer for the host name of a site.
//! * `finder`: the addresses of servers. `parent`: the DS records that the parent of a signed zone has.
//! * `zone`: whether the parent's DS fits the zone, and its name servers have addresses.
//! * `clients`: the subnets that stand for the clients of each line.
//! * `addresses` → `compare` → `report`: what a name should answer, whether it does (pure), and how that is shown.
//! * `verifier`: queries and compares, at a limited rate.
//! * `schedule` → `findings`: when a name is queried next, and the differences that have lasted (pure).

#![forbid(unsafe_code)]

mod addresses;
mod clients;
mod compare;
mod delegation;
mod finder;
mod findings;
mod host_answer;
mod members;
mod network;
mod options;
mod parent;
mod query;
mod report;
mod reserved;
mod schedule;
mod servers;
mod settings;
mod verifier;
mod zone;

pub use addresses::{AddressSets, Expected};
pub use clients::{Client, imported_lines};
pub use finder::ServerFinder;
pub use findings::{Finding, Findings};
pub use host_answer::HostAnswer;
pub use members::OwnServer;
pub use options::VerifyOptions;
pub use query::{AddressQuery, Reply, ask};
pub use report::{Answer, LineReport, NameReport, Verdict};
pub use reserved::is_reserved;
pub use schedule::{Batch, Schedule};
pub use servers::{Delegate, Endpoint, NameServers, NoReply, Problem, Server, Servers, ZoneSetup};
pub use settings::VerifySettings;
pub use verifier::Verifier;
