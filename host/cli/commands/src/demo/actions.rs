//! Carries out the user's commands in the running demo, and reports how many client requests and writes each command
//! lost.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use anyhow::{bail, ensure};
use portolan_api_types::sites;
use portolan_site_model::{Direction, PlanRequest, PlanState};
use portolan_types::mode::Mode;
use redis::cmd;
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::demo::clients::{Clients, Counts, connect};
use crate::demo::command::{Command, HELP};
use crate::demo::group::{Group, POLL, wait_until};
use crate::demo::layout::{CLUSTER, DOMAIN, LINES, Location, Port, SITES, WITNESS};
use crate::demo::narrator::Narrator;
use crate::demo::screen::{Screen, ScreenEvent, Tone};
use crate::demo::servers::Servers;

/// The `maxmemory` that the demo's command `break` sets to sabotage a replica. It is less than an empty server needs,
/// but a replica ignores the limit until it becomes a master.
const TOO_LITTLE: &str = "100kb";

/// A demo command, such as killing a site, whose effect has not reached the clients yet.
pub(crate) struct PendingAction {
    goal: Goal,
    began: Instant,
    counts_before: Counts,
}

enum Goal {
    PlanDone(u64),
    Replaced(Location),
    Restarted(Location),
}

pub(crate) struct Demo<'a> {
    pub(crate) screen: &'a Screen,
    servers: &'a Servers,
    group: &'a Group,
    clients: &'a Clients,
    narrator: Mutex<Narrator>,
    is_watching: AtomicBool,
}

impl<'a> Demo<'a> {
    /// Creates the demo, and waits until each simulated client is served by the site that normally serves its ISP line.
    /// Events from before that moment are not shown.
    pub(crate) async fn new(
        screen: &'a Screen,
        servers: &'a Servers,
        group: &'a Group,
        clients: &'a Clients,
    ) -> anyhow::Result<Self> {
        let narrator = Mutex::new(Narrator::new(servers.database.is_some()));
        let demo =
            Self { screen, servers, group, clients, narrator, is_watching: AtomicBool::new(false) };
        demo.wait_until_restored().await?;
        demo.narrator.lock().await.news(group, clients).await;
        Ok(demo)
    }

    /// Keeps printing new events, whatever caused them. Returns only if the demo cannot go on.
    pub(crate) async fn narrate(&self) -> anyhow::Result<()> {
        loop {
            match self.servers.take_ended() {
                Some((WITNESS, report)) => bail!(report),
                Some((site, report)) => {
                    self.screen.say(Tone::Bad, &format!("{report}\n`start {site}` starts it again"))
                }
                None => {}
            }
            self.show_news().await;
            sleep(POLL).await;
        }
    }

    /// Starts a demo command, such as killing a site. Returns the effect on the simulated clients to wait for, if there
    /// is one.
    pub(crate) async fn begin(&self, command: Command) -> anyhow::Result<Option<PendingAction>> {
        let (began, counts_before) = (Instant::now(), self.clients.counts());
        let mut goal = None;
        match command {
            Command::Evacuate(site) => {
                goal = Some(self.apply_plan(site, Direction::Evacuate).await?)
            }
            Command::Return(site) => goal = Some(self.apply_plan(site, Direction::Return).await?),
            Command::Kill(site) => goal = Some(self.kill(site).await?),
            Command::Start(site) => goal = Some(self.start(site)?),
            Command::Check(site) => self.check(site).await?,
            Command::Break(site) => self.limit_memory(site, TOO_LITTLE).await?,
            Command::Mend(site) => self.limit_memory(site, "0").await?,
            Command::SetMode(mode) => self.set_mode(mode).await?,
            Command::Status => {
                self.show_routes();
                self.note("clients", Tone::Plain, format!("so far, {counts_before}"));
            }
            Command::Help => self.screen.say(Tone::Plain, HELP),
            Command::Quit => {}
        }
        // In watch mode Portolan only logs the failovers that it would make, so there is no recovery to wait for.
        let goal = goal.filter(|_| !self.is_watching.load(Relaxed));
        Ok(goal.map(|goal| PendingAction { goal, began, counts_before }))
    }

    /// Waits until the effect of a demo command has reached the simulated clients, and prints a summary. The future can
    /// be cancelled and the call repeated.
    pub(crate) async fn finish(&self, change: &PendingAction) -> anyhow::Result<()> {
        let result = match change.goal {
            Goal::PlanDone(id) => self.wait_for_plan(id).await?,
            Goal::Replaced(site) => {
                self.wait_until_replaced(site).await?;
                format!("Recovered without {site}")
            }
            Goal::Restarted(site) => {
                self.wait_until_restored().await?;
                format!("Restarted {site}")
            }
        };
        let seconds = change.began.elapsed().as_secs_f64();
        let counts = self.clients.counts().since(change.counts_before);
        self.show_news().await;
        self.screen.say(Tone::Strong, &format!("{result} in {seconds:.1} s: {counts}."));
        Ok(())
    }

    pub(crate) fn show_routes(&self) {
        let routes = Vec::from_iter(self.clients.routes().iter().map(ToString::to_string));
        self.note("clients", Tone::Plain, routes.join(", "));
    }

    async fn check(&self, site: Option<Location>) -> anyhow::Result<()> {
        let words = format!("site check {}", site.map_or("", |it| it.name));
        let output = self.group.output(&words).await?;
        // `site check` exits with an error code when it finds risks. Treat it as failed only if it printed nothing.
        ensure!(!output.stdout.is_empty(), "{}", String::from_utf8_lossy(&output.stderr).trim());
        self.screen.say(Tone::Plain, String::from_utf8_lossy(&output.stdout).trim_end());
        Ok(())
    }

    async fn set_mode(&self, mode: Mode) -> anyhow::Result<()> {
        if self.servers.database.is_some() {
            self.group.run(&format!("cluster set {CLUSTER} --mode {mode}")).await?;
        }
        let (_, zone) = DOMAIN.split_once('.').unwrap_or_default();
        self.group.run(&format!("dns zone set {zone} --mode {mode}")).await?;
        self.is_watching.store(mode == Mode::Watch, Relaxed);
        let text = match mode {
            Mode::Watch => "Portolan only watches. Type `kill east` to see what it would do.",
            Mode::Manage => "Portolan manages both sites.",
        };
        self.screen.say(Tone::Strong, text);
        Ok(())
    }

    async fn limit_memory(&self, site: Location, limit: &str) -> anyhow::Result<()> {
        let text = match self.servers.database {
            Some(_) => {
                let mut node = connect(self.servers.ports.at(site, Port::Database)).await?;
                cmd("CONFIG").arg(&["SET", "maxmemory", limit]).exec_async(&mut node).await?;
                format!("the database of {site} gets `CONFIG SET maxmemory {limit}`")
            }
            None => format!("{site} has no database, so nothing changes"),
        };
        self.note("demo", Tone::Plain, text);
        Ok(())
    }

    async fn apply_plan(&self, site: Location, direction: Direction) -> anyhow::Result<Goal> {
        let request = PlanRequest { apply: true, ..PlanRequest::default() };
        let view = self.group.call(sites::create_plan(site.name, direction, &request)).await?;
        Ok(Goal::PlanDone(view.plan.id))
    }

    async fn kill(&self, site: Location) -> anyhow::Result<Goal> {
        ensure!(self.servers.is_running(site), "{site} is dead already; type `start {site}`");
        self.note("demo", Tone::Bad, format!("all servers of {site} get SIGKILL"));
        self.servers.kill(site).await;
        Ok(Goal::Replaced(site))
    }

    fn start(&self, site: Location) -> anyhow::Result<Goal> {
        ensure!(self.servers.start(site)?, "{site} runs already");
        self.note(
            "demo",
            Tone::Plain,
            format!("the servers of {site} start with the data that they had"),
        );
        Ok(Goal::Restarted(site))
    }

    async fn wait_for_plan(&self, id: u64) -> anyhow::Result<String> {
        let plan = wait_until(&format!("plan {id} ends"), async || {
            let plan = self.group.call(sites::plan(id)).await?.plan;
            ensure!(plan.state != PlanState::Running, "it is still running");
            Ok(plan)
        })
        .await?;
        if plan.state != PlanState::Done {
            self.show_news().await;
            bail!(
                "plan {id} has stopped ({}): {}",
                plan.state,
                plan.reason.as_deref().unwrap_or("see the console")
            );
        }
        self.wait_until_served().await?;
        Ok(match plan.direction() {
            Direction::Evacuate => format!("Evacuated {}", plan.scenario.site),
            Direction::Return => format!("Returned to {}", plan.scenario.site),
        })
    }

    async fn wait_until_replaced(&self, site: Location) -> anyhow::Result<()> {
        let Some(other) = SITES.into_iter().find(|it| self.servers.is_running(*it)) else {
            bail!("both sites are dead, and the witness alone is no majority; type `start {site}`");
        };
        let spare = wait_until(&format!("{site} counts as down"), async || {
            ensure!(!self.group.call(sites::get(site.name)).await?.is_healthy, "it is up");
            self.group.call(sites::get(other.name)).await
        })
        .await?;
        ensure!(
            spare.nodes.iter().all(|it| !it.is_drained),
            "{other} is out of service, so its database does not take over; type `start {site}`"
        );
        self.wait_until_served().await
    }

    /// Waits until each simulated client has had a new successful response. By then the database client has checked its
    /// acknowledged writes against the current master.
    async fn wait_until_served(&self) -> anyhow::Result<()> {
        let since = Some(Instant::now());
        wait_until("all clients are served", async || {
            for route in self.clients.routes() {
                let is_alive = route.site.is_some_and(|it| self.servers.is_running(it));
                ensure!(is_alive && route.last_success > since, "{} get no answer", route.name());
            }
            Ok(())
        })
        .await
    }

    /// Waits until the demo's running sites are healthy. If both sites run and neither is evacuated, it waits for two
    /// more things. Each ISP line must be routed to its home site, and the demo's redundancy check must pass.
    async fn wait_until_restored(&self) -> anyhow::Result<()> {
        wait_until("the sites are ready", async || {
            let mut views = self.group.call(sites::list()).await?.sites;
            views.retain(|it| {
                Location::site(&it.name).is_some_and(|it| self.servers.is_running(it))
            });
            for view in &views {
                let is_up = view.is_healthy && view.nodes.iter().all(|it| it.is_up);
                ensure!(is_up, "{} is not up", view.name);
            }
            if views.iter().filter(|it| it.evacuation.is_none()).count() < SITES.len() {
                return Ok(());
            }
            for (line, route) in LINES.iter().zip(self.clients.routes()) {
                ensure!(route.site == Some(line.home), "{route}");
            }
            self.group.check_redundancy().await
        })
        .await?;
        self.wait_until_served().await
    }

    async fn show_news(&self) {
        for entry in self.narrator.lock().await.news(self.group, self.clients).await {
            self.screen.show(&entry);
        }
    }

    fn note(&self, source: &'static str, tone: Tone, text: String) {
        self.screen.show(&ScreenEvent::now(source, tone, text));
    }
}
