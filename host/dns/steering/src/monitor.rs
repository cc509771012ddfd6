//! The health monitor. Every member probes the targets of checks by itself, and keeps its `observations`. The
//! leader's `evaluator` collects those of all voters, and stores the `verdicts` and the owners of lines
//! (`assignment`) that follow. The member of a site also detects that site's `addresses`.
//!
//! A member that is on a line, voter or learner, is an observer of it (`vantage`). The leader stores `line_verdicts`
//! from their votes, which make the `matrix` of lines and sites, and the `recorder` keeps its history.
//!
//! `patience` keeps names where they are during a short silence.
//!
//! `loss` makes the same decisions on the `reports` that the members would give if a site died.

mod addresses;
mod assignment;
mod checks;
mod evaluator;
mod health_monitor;
mod line_troubles;
mod line_verdicts;
mod loss;
mod matrix;
mod matrix_meter;
mod measurements;
mod meter;
mod observations;
mod onset;
mod patience;
pub mod peers;
mod polling;
mod probe_loop;
mod probes;
mod recorder;
mod reports;
#[cfg(feature = "testing")]
pub mod simulated;
mod site_reports;
mod target_watch;
#[cfg(test)]
mod tests;
mod troubles;
mod vantage;
mod verdicts;

pub use addresses::{AddressTracker, PushOutcome};
pub use checks::CheckView;
pub use evaluator::Evaluator;
pub use health_monitor::HealthMonitor;
pub use loss::{LossVerdicts, SiteLoss};
pub use matrix::{LatencyStep, LineHealthView, LineSiteView};
pub use meter::HealthMeter;
pub use observations::OwnObservations;
pub use probes::Probes;
pub use reports::MemberReports;
pub use site_reports::SiteReport;
pub use troubles::site_outages;
