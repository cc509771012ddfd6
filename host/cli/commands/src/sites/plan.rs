//! `portolan site evacuate`, `return` and `plan`.

use clap::{Args, Subcommand};
use portolan_api_types::client::{CallError, Reply};
use portolan_api_types::{Call, sites};
use portolan_site_model::{Direction, Order, PlanAction, PlanRequest, PlanView};

use crate::duration::milliseconds;
use crate::session::{ClientError, Session};
use crate::sites::flags::word;
use crate::sites::follow::follow;
use crate::sites::layout::Layout;
use crate::sites::plan_text::{conclusion, introduction, table, title, whole};

/// The flags that `site evacuate` and `site return` share.
#[derive(Debug, Args)]
pub struct NewPlan {
    /// The site
    site: String,
    /// What moves first [default: traffic-first; for a return, the reverse of its evacuation]
    #[arg(long, value_name = "traffic-first|data-first", value_parser = word::<Order>)]
    order: Option<Order>,
    /// Go on in spite of risks, and leave behind what cannot move; acknowledged writes are never discarded
    #[arg(long)]
    force: bool,
    /// How long each of Portolan's own steps may take [default: 5m]
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    step_timeout: Option<u64>,
    /// Carry the plan out at once, and follow its steps
    #[arg(long)]
    apply: bool,
    /// Exit as soon as the plan has started
    #[arg(long, requires = "apply")]
    no_wait: bool,
    /// Show long lists in full
    #[arg(long)]
    all: bool,
}

impl NewPlan {
    pub(crate) fn request(&self) -> PlanRequest {
        PlanRequest {
            order: self.order,
            force: self.force,
            step_timeout_ms: self.step_timeout,
            apply: self.apply,
            ..PlanRequest::default()
        }
    }

    pub(crate) async fn create(
        &self,
        session: &Session,
        direction: Direction,
        request: &PlanRequest,
    ) -> Result<(), ClientError> {
        let layout = Layout::new(session, self.all);
        let reply = send(session, sites::create_plan(&self.site, direction, request)).await?;
        match (self.apply, self.no_wait) {
            (false, _) => session.print(&reply, |view| whole(&view, layout)),
            (true, true) => session.print(&reply, |view| conclusion(&view)),
            (true, false) => follow(session, reply, |view| introduction(view, layout)).await,
        }
    }
}

/// The subcommands of `portolan site plan`.
#[derive(Debug, Subcommand)]
pub enum PlanCommand {
    /// Show the last 100 plans, newest first
    List,
    /// Show a plan with its forecast, its steps and its report
    Show {
        /// The plan
        id: u64,
        /// Follow the plan's steps until it stops; exit with 1 unless it is done
        #[arg(long)]
        follow: bool,
        /// Show long lists in full
        #[arg(long)]
        all: bool,
    },
    /// Carry out a proposed plan
    Start(Followed),
    /// Pause a plan once any master handovers or hook call in progress have ended
    Pause(Selected),
    /// Continue a paused plan, or try its failed step again
    Resume(Followed),
    /// Skip a plan's failed step, and continue with the next
    Skip(Followed),
    /// Give the approval that a plan waits for
    Approve(Followed),
    /// Deny the approval that a plan waits for, which fails its step
    Reject(Selected),
    /// Undo a site's evacuation or return plan, with a new plan in the other direction
    Rollback(Followed),
}

/// The arguments that name the evacuation or return plan to act on.
#[derive(Debug, Args)]
pub struct Selected {
    /// The id of the site's evacuation or return plan
    id: u64,
    /// Refuse unless the plan is at the step with this number
    #[arg(long, value_name = "N")]
    step: Option<usize>,
}

/// The arguments of a command that starts or continues a site's evacuation or return: the plan, and `--no-wait`.
#[derive(Debug, Args)]
pub struct Followed {
    #[command(flatten)]
    plan: Selected,
    /// Return at once, instead of following the steps
    #[arg(long)]
    no_wait: bool,
}

impl PlanCommand {
    pub(crate) async fn run(self, session: &Session) -> Result<(), ClientError> {
        let stopping = |plan| Followed { plan, no_wait: true };
        let (action, Followed { plan, no_wait }) = match self {
            Self::List => {
                return session.query(sites::plans(), |it| table(&it.plans, session.width())).await;
            }
            Self::Show { id, follow, all } => {
                return show(session, id, follow, Layout::new(session, all)).await;
            }
            Self::Start(it) => (PlanAction::Apply, it),
            Self::Pause(it) => (PlanAction::Pause, stopping(it)),
            Self::Resume(it) => (PlanAction::Resume, it),
            Self::Skip(it) => (PlanAction::Skip, it),
            Self::Approve(it) => (PlanAction::Approve, it),
            Self::Reject(it) => (PlanAction::Reject, stopping(it)),
            Self::Rollback(it) => (PlanAction::Rollback, it),
        };
        let reply = send(session, sites::act(plan.id, action, plan.step)).await?;
        // Rolling back a site's evacuation or return that has changed nothing yet only cancels it, so there are no
        // steps to wait for.
        let is_dropped = action == PlanAction::Rollback && reply.json()["id"] == plan.id;
        match no_wait || is_dropped {
            true => session.print(&reply, |view| conclusion(&view)),
            false => follow(session, reply, |view| title(&view.plan)).await,
        }
    }
}

async fn show(
    session: &Session,
    id: u64,
    follows: bool,
    layout: Layout,
) -> Result<(), ClientError> {
    let reply = session.api.call(sites::plan(id)).await?;
    match follows {
        true => follow(session, reply, |view| introduction(view, layout)).await,
        false => session.print(&reply, |view| whole(&view, layout)),
    }
}

/// Sends an action, such as `approve` or `pause`, for a site's evacuation or return. Does not retry, because a repeated
/// approval could approve the next step too.
async fn send(session: &Session, call: Call<PlanView>) -> Result<Reply<PlanView>, CallError> {
    session.api.call(call).await.inspect_err(|error| {
        if error.is_transient() && !session.json() {
            session.note("`portolan site plan list` shows whether the request has taken effect");
        }
    })
}
