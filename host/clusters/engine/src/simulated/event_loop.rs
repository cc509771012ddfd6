//! The order in which a server reads commands, carries them out, and answers.
//!
//! One turn of the event loop reads the sockets in the order in which they became readable. It sends all replies
//! afterwards. So after a stall, `CLIENT KILL` drops the replies to the commands that came before it. The kernel still
//! accepts connections while the server is stalled. The server reads those only in its second turn after the stall.

use std::collections::VecDeque;
use std::task::Waker;

use super::commands::Session;
use super::resp::{Command, Reply};
use super::state::{Origin, State};

/// Both directions of a TCP connection.
#[derive(Debug)]
pub(super) struct Connection {
    /// The commands that have not reached the server's machine yet.
    pub(super) in_flight: Vec<Command>,
    /// The commands that have arrived in the simulated server's socket, and that the server has not read yet.
    pub(super) received: VecDeque<Command>,
    /// A serial number, assigned when the connection became readable. The server reads its connections in the order of
    /// these numbers.
    readable_as: u64,
    /// The replies in the server's buffer.
    pub(super) unsent: Vec<Reply>,
    /// The replies that the server has sent and the client has not read yet. The client can read them only while the
    /// simulated network connects the two.
    pub(super) sent: VecDeque<Reply>,
    pub(super) is_accepted: bool,
    /// Whether the server has closed the connection.
    pub(super) is_closed: bool,
    /// Whether the client has closed the connection. As recorded from real servers, commands that have already arrived
    /// are still executed.
    pub(super) is_abandoned: bool,
    pub(super) reader: Option<Waker>,
    pub(super) origin: Origin,
    pub(super) session: Session,
}

impl Connection {
    /// Closes the connection at the server's end, dropping unread commands and unsent replies.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
        self.received.clear();
        self.unsent.clear();
    }
}

impl State {
    /// Makes a connection to a running server, and returns its id.
    pub(super) fn open(&mut self, origin: Origin, at: usize) -> u64 {
        let id = self.next_serial();
        let connection = Connection {
            in_flight: vec![],
            received: VecDeque::new(),
            readable_as: 0,
            unsent: vec![],
            sent: VecDeque::new(),
            is_accepted: self.servers[at].is_awake(self.now),
            is_closed: false,
            is_abandoned: false,
            reader: None,
            origin,
            session: Session::new(id, origin == Origin::Portolan),
        };
        self.servers[at].connections.insert(id, connection);
        id
    }

    pub(super) fn send(&mut self, at: usize, id: u64, command: Command) {
        let serial = self.next_serial();
        let server = &mut self.servers[at];
        if let Some(connection) = server.connections.get_mut(&id) {
            if connection.in_flight.is_empty() && connection.received.is_empty() {
                connection.readable_as = serial;
            }
            connection.in_flight.push(command);
            server.is_due = true;
        }
    }

    /// Closes a connection at the client's end.
    pub(super) fn abandon(&mut self, at: usize, id: u64) {
        if let Some(connection) = self.servers[at].connections.get_mut(&id) {
            (connection.is_abandoned, connection.reader) = (true, None);
        }
    }

    pub(super) fn turn_event_loop(&mut self, at: usize) {
        let (routes, server) = (&self.routes, &mut self.servers[at]);
        for connection in server.connections.values_mut() {
            if !connection.in_flight.is_empty() && routes.is_open(connection.origin, at) {
                let is_closed = connection.is_closed;
                connection.received.extend(connection.in_flight.drain(..).filter(|_| !is_closed));
            }
        }
        self.read_sockets(at);
        if self.servers[at].is_awake(self.now) {
            self.follow_master(at);
            if self.servers[at].setup.is_clustered {
                self.send_news(at);
            }
            self.flush_to_replicas(at);
        }
        self.flush_to_clients(at);
    }

    fn read_sockets(&mut self, at: usize) {
        let connections = self.servers[at].connections.iter();
        let readable = connections.filter(|(_, it)| it.is_accepted && !it.received.is_empty());
        let mut readable = Vec::from_iter(readable.map(|(id, it)| (it.readable_as, *id)));
        readable.sort_unstable();
        for (_, id) in readable {
            while let Some(command) = self.next_command(at, id) {
                self.serve(at, id, command);
            }
        }
    }

    fn next_command(&mut self, at: usize, id: u64) -> Option<Command> {
        let server = &mut self.servers[at];
        server.is_awake(self.now).then_some(())?;
        let connection = server.connections.get(&id)?;
        if server.postpones(&connection.session, connection.received.front()?, self.now) {
            return None;
        }
        server.connections.get_mut(&id)?.received.pop_front()
    }

    fn serve(&mut self, at: usize, id: u64, command: Command) {
        let Some(connection) = self.servers[at].connections.get_mut(&id) else {
            return;
        };
        let mut session = std::mem::take(&mut connection.session);
        let reply = self.execute(at, &mut session, command);
        if let Some(connection) = self.servers[at].connections.get_mut(&id) {
            connection.session = session;
            connection.unsent.push(reply);
        }
    }

    fn flush_to_clients(&mut self, at: usize) {
        let (routes, server) = (&self.routes, &mut self.servers[at]);
        let is_awake = server.is_awake(self.now);
        server.connections.retain(|_, connection| {
            let is_open = routes.is_open(connection.origin, at);
            if is_awake && !connection.unsent.is_empty() {
                connection.sent.extend(connection.unsent.drain(..));
            }
            if is_open
                && (connection.is_closed || !connection.sent.is_empty())
                && let Some(reader) = connection.reader.take()
            {
                reader.wake();
            }
            if is_awake && !connection.is_accepted {
                (connection.is_accepted, server.is_due) = (true, true);
                return true;
            }
            // Remove connections that the client has closed. A write that waits for the end of a pause is dropped with
            // its connection.
            !(connection.is_abandoned && (connection.is_closed || is_awake && is_open))
        });
    }
}
