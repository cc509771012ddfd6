//! Health: whether sites and services are up, and which addresses a site has.
//!
//! * `check`: health checks, their probes, and the group's verdict on the results of its members.
//! * `detect`: which public addresses a site has, as detected by the site's member.
//! * `visit`: the certificate and page that a visitor gets from a web server, and how two servers differ in them.

#![forbid(unsafe_code)]

mod check;
mod detect;
mod visit;

pub use check::{
    Check, CheckKind, DescriptorShare, Elsewhere, HttpCheck, LineBasis, LineTally, LineVerdict,
    LineVote, LineVotes, Method, Pace, ProbeFailure, ProbeOptions, ProbeOutcome, ProbeSetupError,
    ProbeTimer, Probed, Prober, Silence, StatusRange, Tally, TargetState, TlsCheck, Verdict, Votes,
    latency_differs, median_ms, names_a_secret,
};
pub use detect::{
    AddressRecord, ByCommand, ByDns, ByInterface, ByPush, BySources, DetectError, DetectOptions,
    Detection, Detector, DyndnsError, DyndnsUpdate, FailedMethod, Failure, KnownAddresses,
    Reflector, SourceAnswer, UPLINK_UP_AFTER, Uplink, UplinkTally, Warning, settle,
    validate_methods,
};
pub use visit::{Certificate, Difference, Journey, Page, Scheme, Visit};
