//! The commands below `portolan site`.

use clap::Subcommand;
use portolan_site_model::{Direction, PlanRequest};

use crate::Run as _;
use crate::dns::sites::SiteChange;
use crate::session::{ClientError, Connection, Session};
use crate::sites::check::Check;
use crate::sites::credential::CredentialCommand;
use crate::sites::hook::HookCommand;
use crate::sites::listing;
use crate::sites::plan::{NewPlan, PlanCommand};
use crate::sites::resource::ResourceCommand;
use crate::sites::window::WindowCommand;

/// The subcommands of `portolan site`.
#[derive(Debug, Subcommand)]
pub enum SiteCommand {
    /// Show all sites, their addresses and their health, and whether each could be lost safely
    List,
    /// Show the lines, nodes, members and settings of a site
    Show {
        /// The site
        site: String,
    },
    #[command(flatten)]
    Change(SiteChange),
    /// Say what would happen if a site died now; exit with 1 if something would not recover
    Check(Check),
    /// Plan to move the lines, the masters and the leadership away from a site
    Evacuate {
        /// The site that takes over [default: for each line and shard, the next by priority]
        #[arg(long, value_name = "SITE")]
        to: Option<String>,
        /// Move only the DNS traffic (the ISP lines), not the database masters
        #[arg(long)]
        traffic_only: bool,
        #[command(flatten)]
        plan: NewPlan,
    },
    /// Plan to give an evacuated site its lines and masters back
    Return(NewPlan),
    /// Show, start, pause and roll back evacuations and returns
    #[command(subcommand)]
    Plan(PlanCommand),
    /// Manage site resources, which a plugin moves with their site, such as PostgreSQL under Patroni
    #[command(subcommand)]
    Resource(ResourceCommand),
    /// Manage hooks: HTTP calls, approvals and checks for a site's evacuation, return or loss
    #[command(subcommand)]
    Hook(HookCommand),
    /// Store the secrets that hooks send
    #[command(subcommand)]
    Credential(CredentialCommand),
    /// Schedule evacuations, drains and drills
    #[command(subcommand)]
    Window(WindowCommand),
}

impl SiteCommand {
    /// Runs the command, and prints its result.
    pub fn run(self, connection: &Connection) -> Result<(), ClientError> {
        connection.run(async |session| self.run_in(session).await)
    }

    async fn run_in(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => listing::list(session).await,
            Self::Show { site } => listing::show(session, &site).await,
            Self::Change(change) => change.run(session).await,
            Self::Check(check) => check.run(session).await,
            Self::Evacuate { to, traffic_only, plan } => {
                let request = PlanRequest { to, traffic_only, ..plan.request() };
                plan.create(session, Direction::Evacuate, &request).await
            }
            Self::Return(plan) => plan.create(session, Direction::Return, &plan.request()).await,
            Self::Plan(command) => command.run(session).await,
            Self::Resource(command) => command.run(session).await,
            Self::Hook(command) => command.run(session).await,
            Self::Credential(command) => command.run(session).await,
            Self::Window(command) => command.run(session).await,
        }
    }
}
