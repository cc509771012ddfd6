//! `portolan site check`.

use clap::Args;
use portolan_api_types::sites;

use crate::session::table::json_text;
use crate::session::{ClientError, Session};
use crate::sites::forecast_text::{loss, losses};
use crate::sites::layout::{Layout, joined};

/// The arguments of `portolan site check`, which predicts the effects of losing a site.
#[derive(Debug, Args)]
pub struct Check {
    /// The site [default: a summary for each site]
    site: Option<String>,
    /// Do not test the DNS providers now; use the results of their last tests
    #[arg(long)]
    no_providers: bool,
    /// Show long lists in full
    #[arg(long)]
    all: bool,
}

impl Check {
    pub(crate) async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (layout, asks_providers) = (Layout::new(session, self.all), !self.no_providers);
        // Count the risks in the raw JSON, so that kinds of risk that only a later release knows are counted too.
        let forecasts = match &self.site {
            Some(site) => {
                let reply = session.api.call(sites::check(site, asks_providers)).await?;
                session.print(&reply, |it| loss(&it, layout))?;
                vec![reply.json().clone()]
            }
            None => {
                let reply = session.api.call(sites::check_all(asks_providers)).await?;
                session.print(&reply, |it| losses(&it.forecasts, layout))?;
                reply.json()["forecasts"].as_array().cloned().unwrap_or_default()
            }
        };
        let at_risk = forecasts.iter().filter(|it| it["risks"].get(0).is_some());
        match joined(at_risk.map(|it| json_text(&it["scenario"]["site"]))).as_str() {
            "" => Ok(()),
            sites => Err(ClientError::Failed(format!("{sites} cannot be lost safely"))),
        }
    }
}
