//! Health checks: their definition, the probes, and the verdict that follows from the results of all members.
//!
//! * `spec`, `wire`, `bounds`, `headers`, `pace`, `status`: a check as an operator defines it, and whether it is valid.
//! * `prober`: runs one `probe` of one address. The only part that touches the network.
//! * `tally`: turns one member's probe results for a target into its `state` there (pure). `silence`: how long
//!   the target has not answered (pure).
//! * `verdict`: turns the states that all members report into a verdict, and decides when lines may return
//!   (pure).
//! * `line_tally`, `line_verdict`: the same two steps for the observers of one line (pure).

mod bounds;
mod headers;
mod line_tally;
mod line_verdict;
mod pace;
mod probe;
mod prober;
mod silence;
mod spec;
mod state;
mod status;
mod tally;
mod verdict;
mod wire;

pub use headers::names_a_secret;
pub use line_tally::{Elsewhere, LineTally, LineVote, latency_differs};
pub use line_verdict::{LineBasis, LineVerdict, LineVotes, median_ms};
pub use pace::Pace;
pub use probe::{ProbeFailure, ProbeSetupError, Probed};
pub use prober::{DescriptorShare, ProbeOptions, ProbeTimer, Prober};
pub use silence::Silence;
pub use spec::{Check, CheckKind, HttpCheck, Method, TlsCheck};
pub use state::TargetState;
pub use status::StatusRange;
pub use tally::{ProbeOutcome, Tally};
pub use verdict::{Verdict, Votes};
