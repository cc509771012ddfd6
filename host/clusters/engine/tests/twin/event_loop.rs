//! Tests how a simulated server handles the commands that wait in its sockets. The simulation relies on this when it
//! tests fences, the commands that block a master's writes.

use std::time::Duration;

use portolan_engine::simulated::{Client, Cut, Origin, Release, Reply, ServerId, Setup, World};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const MOMENT: Duration = Duration::from_millis(500);

fn one_server() -> (World, ServerId) {
    let world = World::install(0, drop);
    let server = world.start(&Setup::new(Release::Redis7));
    (world, server)
}

async fn connect(world: &World, from: Origin, server: ServerId) -> Client {
    world.connect(from, &world.addr(server).parse().unwrap()).await.unwrap()
}

/// Sends a command in the background, and waits a moment so that it reaches the server.
async fn send(mut client: Client, words: &'static [&str]) -> JoinHandle<Option<Reply>> {
    let reply = tokio::spawn(async move { client.ask(words).await });
    sleep(MOMENT).await;
    reply
}

#[tokio::test(start_paused = true)]
async fn a_kill_that_waits_behind_a_write_drops_its_reply() {
    let (world, server) = one_server();
    let writer = connect(&world, Origin::Application, server).await;
    let killer = connect(&world, Origin::Application, server).await;
    world.set_stalled(server, true);
    let written = send(writer, &["SET", "key", "value"]).await;
    let killed = send(killer, &["CLIENT", "KILL", "TYPE", "normal"]).await;
    // Connect one more client while the server is stalled. The `CLIENT KILL` that is already queued does not close this
    // connection, because the server has not accepted it yet.
    let latecomer = connect(&world, Origin::Application, server).await;
    let read = send(latecomer, &["GET", "key"]).await;
    world.set_stalled(server, false);
    assert_eq!(written.await.unwrap(), None);
    assert_eq!(killed.await.unwrap(), Some(Reply::Integer(1)));
    assert_eq!(read.await.unwrap(), Some(Reply::Text("value".into())));
}

#[tokio::test(start_paused = true)]
async fn a_write_waits_for_the_end_of_a_pause() {
    let (world, server) = one_server();
    world.run(server, &["CLIENT", "PAUSE", "800", "WRITE"]);
    let written =
        send(connect(&world, Origin::Application, server).await, &["SET", "a", "b"]).await;
    assert!(world.contents(server).is_empty());
    assert_eq!(written.await.unwrap(), Some(Reply::Status("OK")));
}

#[tokio::test(start_paused = true)]
async fn a_cut_delays_commands_from_outside_and_refuses_nobody() {
    let (world, server) = one_server();
    let outside = connect(&world, Origin::Application, server).await;
    world.set_cut(server, Some(Cut::FromAll));
    let written = send(outside, &["SET", "key", "value"]).await;
    assert!(timeout(MOMENT, connect(&world, Origin::Application, server)).await.is_err());
    let mut inside = connect(&world, Origin::Machine(server), server).await;
    assert_eq!(inside.ask(&["GET", "key"]).await, Some(Reply::Nil));
    world.set_cut(server, None);
    assert_eq!(written.await.unwrap(), Some(Reply::Status("OK")));
}
