//! The health monitor. Every member probes the targets of checks by itself, and keeps its `observations`. The leader's
//! `evaluator` collects the observations of all voters, and stores the resulting `verdicts` and which sites serve each
//! line (`assignment`). The member at a site also detects that site's `addresses`.
//!
//! A member whose network is on an ISP line, whether voter or learner, observes that line: it checks the sites on
//! behalf of the line's clients (`vantage`). The leader stores the results in `line_verdicts`. `matrix` shows them for
//! each line and site, and `recorder` keeps their history.
//!
//! The module `patience` delays a failover while a server has been unresponsive for only a short time.
//!
//! `loss` predicts the leader's decisions from the `reports` that the members would give if a site died.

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
mod ping;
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
