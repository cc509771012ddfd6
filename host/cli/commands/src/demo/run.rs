//! The demo from its start to its end.

use std::ffi::OsString;
use std::future::pending;
use std::io::{self, IsTerminal as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{Receiver, channel};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::demo::actions::Demo;
use crate::demo::clients::Clients;
use crate::demo::command::{Command, HELP, STORY};
use crate::demo::directory::{self, Directory};
use crate::demo::group::Group;
use crate::demo::layout::{DOMAIN, EAST, Port, Ports, WEST, WITNESS};
use crate::demo::proxy::Proxy;
use crate::demo::screen::{Screen, Tone};
use crate::demo::servers::{Database, Servers};
use crate::demo::setup::set_up;
use crate::demo::{input, process, web};

/// The pause before each command of `--play` at a terminal, so that the user can read the output.
const TIME_TO_READ: Duration = Duration::from_secs(3);
/// How many demo commands from the web console's buttons may be queued.
const MAX_PRESSES: usize = 4;

/// The flags of `portolan demo`. The hidden flags are for the demo's own child processes.
#[derive(Debug, clap::Args)]
pub struct DemoArgs {
    /// Check, evacuate, return, kill and restart a site without being asked, and exit
    #[arg(long)]
    play: bool,
    /// Start no Valkey or Redis, even if one is on PATH
    #[arg(long)]
    no_database: bool,
    /// Create the demo's temporary directory, and remove it when stdin is closed
    #[arg(long, hide = true)]
    janitor: bool,
    /// Run as the web server of one of the demo's sites, listening at this address
    #[arg(long, hide = true, value_name = "IP:PORT")]
    web_server: Option<SocketAddr>,
    /// Exit when the process with this PID exits
    #[arg(long, hide = true, value_name = "PID", requires = "exec")]
    child_of: Option<u32>,
    /// Replace this process with the given program and arguments
    #[arg(long, hide = true, value_name = "WORD", num_args = 1.., allow_hyphen_values = true, requires = "child_of")]
    exec: Vec<OsString>,
}

/// Runs the demo until the user ends it, and then removes its processes and data. The servers are killed if the thread
/// that polls this future exits.
///
/// # Errors
/// If the demo cannot start, a command of `--play` fails, or the demo's data cannot be removed.
pub async fn run(args: DemoArgs) -> anyhow::Result<()> {
    match args {
        DemoArgs { janitor: true, .. } => directory::run_janitor(),
        DemoArgs { web_server: Some(address), .. } => web::serve(address).await,
        DemoArgs { child_of: Some(parent), .. } => process::exec(parent, &args.exec),
        _ => supervise(&args).await,
    }
}

async fn supervise(args: &DemoArgs) -> anyhow::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let (ports, console) = Ports::reserve().await?;
    let database = Database::find().filter(|_| !args.no_database);
    let servers = Arc::new(Servers::new(ports, database, Directory::create().await?));
    let screen = Screen::open();
    let outcome = tokio::select! {
        outcome = present(args, &screen, &servers, console) => outcome,
        () = screen.closed() => Ok(()),
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
        _ = hangup.recv() => Ok(()),
    };
    let removal = servers.remove().await;
    if removal.is_ok() {
        screen.say(Tone::Plain, "\nAll processes and data of the demo are removed.");
    }
    screen.close().await;
    outcome.and(removal)
}

async fn present(
    args: &DemoArgs,
    screen: &Screen,
    servers: &Arc<Servers>,
    console: TcpListener,
) -> anyhow::Result<()> {
    show_servers(screen, servers);
    if servers.database.is_none() && !args.no_database {
        screen.say(
            Tone::Plain,
            "Neither valkey-server nor redis-server is on PATH, so only traffic will move.",
        );
    }
    let group = Group::new(servers)?;
    set_up(servers, &group).await.context("the demo cannot start")?;
    let mut tasks = JoinSet::new();
    let clients = Clients::start(servers.ports, servers.database.is_some(), &mut tasks);
    let demo = Demo::new(screen, servers, &group, &clients).await?;
    let (commands, presses) = channel(MAX_PRESSES);
    let proxy = Proxy {
        servers: Arc::clone(servers),
        clients: Arc::clone(&clients),
        commands: (!args.play).then_some(commands),
    };
    tasks.spawn(proxy.serve(console));

    let address = servers.ports.at(WITNESS, Port::Console);
    screen.say(Tone::Strong, &format!("\nConsole: http://{address}/ui/sites"));
    screen.say(Tone::Strong, &format!("After a kill: http://{address}/ui/incidents\n"));
    if !args.play {
        show_hints(screen, servers);
    }
    demo.show_routes();
    tokio::select! {
        outcome = demo.narrate() => outcome,
        outcome = play(&demo), if args.play => outcome,
        () = take_commands(&demo, presses), if !args.play => Ok(()),
    }
}

fn show_servers(screen: &Screen, servers: &Servers) {
    let directory = servers.directory.path().display();
    screen.say(Tone::Strong, &format!("Starting two sites and a witness in {directory}"));
    for (location, role) in [(EAST, Some("master")), (WEST, Some("replica")), (WITNESS, None)] {
        let others = match (role, &servers.database) {
            (Some(role), Some(database)) => format!(", web server, {} {role}", database.name),
            (Some(_), None) => ", web server".to_owned(),
            (None, _) => String::new(),
        };
        let (ip, member) = (location.ip, location.member);
        screen.say(Tone::Plain, &format!("  {location:7}  {ip}  member {member} with DNS{others}"));
    }
    screen
        .say(Tone::Plain, &format!("Clients on the ISP lines CT and CU keep requesting {DOMAIN}."));
    if servers.database.is_some() {
        screen.say(
            Tone::Plain,
            "A third keeps writing to the master, which it finds through the Sentinel port.",
        );
    }
}

fn show_hints(screen: &Screen, servers: &Servers) {
    let program = std::env::args_os().next().unwrap_or_else(|| "portolan".into());
    let (api, dns) = (servers.ports.at(WITNESS, Port::Api), servers.ports.number(Port::Dns));
    let hints = [
        "In another terminal:".to_owned(),
        format!("  {} site list --server {api}", program.display()),
        format!("  dig @{} -p {dns} {DOMAIN} +short", WITNESS.ip),
        format!("\n{HELP}\n"),
    ];
    screen.say(Tone::Plain, &hints.join("\n"));
}

async fn play(demo: &Demo<'_>) -> anyhow::Result<()> {
    for (line, caption) in STORY {
        if io::stdout().is_terminal() {
            sleep(TIME_TO_READ).await;
        }
        demo.screen.say(Tone::Strong, &format!("\n> {line:16}# {caption}"));
        if let Some(change) = demo.begin(line.parse()?).await? {
            demo.finish(&change).await?;
        }
    }
    Ok(())
}

/// Runs commands from stdin and the web console's buttons until `quit`. At a terminal, a command can interrupt a
/// running evacuation or return of a site. In a script, each line waits for the previous one to finish.
async fn take_commands(demo: &Demo<'_>, mut presses: Receiver<String>) {
    let is_typed = io::stdin().is_terminal();
    let mut lines = input::lines();
    let complain = |error: anyhow::Error| demo.screen.say(Tone::Bad, &format!("{error:#}"));
    let mut change = None;
    loop {
        let finished = async {
            match &change {
                Some(change) => demo.finish(change).await,
                None => pending().await,
            }
        };
        let (line, is_echoed) = tokio::select! {
            Some(line) = lines.recv(), if is_typed || change.is_none() => (line, is_typed),
            Some(line) = presses.recv() => (line, false),
            outcome = finished => {
                outcome.unwrap_or_else(complain);
                change = None;
                continue;
            }
        };
        if !is_echoed {
            demo.screen.say(Tone::Strong, &format!("\n> {line}"));
        }
        let begun = match line.parse() {
            Ok(Command::Quit) => return,
            Ok(command) => demo.begin(command).await,
            Err(error) => Err(error),
        };
        match begun {
            Ok(next) => change = next.or(change),
            Err(error) => complain(error),
        }
    }
}
