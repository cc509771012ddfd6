//! Reads `CLIENT LIST`, and disconnects chosen clients.

use std::time::Duration;

use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};

/// How long a client must have been silent before it counts as stranded. Servers report that time in whole seconds, so
/// at 1 s a busy client could be taken for a silent one.
pub const STRANDED_AFTER: Duration = Duration::from_secs(2);

/// One line of `CLIENT LIST`.
#[derive(Clone, Copy)]
pub(crate) struct Client<'a>(&'a str);

impl<'a> Client<'a> {
    pub(crate) fn field(self, name: &str) -> &'a str {
        let mut fields = self.0.split(' ').filter_map(|it| it.split_once('='));
        fields.find(|(its, _)| *its == name).map_or("", |(_, value)| value)
    }

    pub(crate) fn number(self, name: &str) -> u64 {
        self.field(name).parse().unwrap_or(0)
    }

    pub(crate) fn is_silent_for(self, time: Duration) -> bool {
        self.number("idle") >= time.as_secs()
    }
}

/// The reply to `CLIENT LIST`.
pub(crate) struct ClientList(String);

impl ClientList {
    pub(crate) async fn of(links: &NodeConnections, node: &NodeAccess) -> Result<Self, NodeError> {
        // Clients choose their own names, which need not be UTF-8.
        let list: Vec<u8> = links.ask(node, &command(&["CLIENT", "LIST"])).await?;
        Ok(Self(String::from_utf8_lossy(&list).into_owned()))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Client<'_>> {
        self.0.lines().map(Client)
    }
}

/// Closes the connections of the clients that `is_chosen` accepts, and returns how many there were.
pub(crate) async fn disconnect(
    links: &NodeConnections,
    node: &NodeAccess,
    is_chosen: impl Fn(Client<'_>) -> bool,
) -> Result<usize, NodeError> {
    let list = ClientList::of(links, node).await?;
    let chosen = list.iter().filter(|it| is_chosen(*it));
    let kills = Vec::from_iter(chosen.map(|it| command(&["CLIENT", "KILL", "ID", it.field("id")])));
    let count = kills.len();
    if count > 0 {
        links.run(node, kills).await?;
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_found_by_its_whole_name() {
        let list =
            ClientList("id=7 name=idle=9 idle=1 qbuf-free=20 qbuf=3 cmd=client|list\n".into());
        let client = list.iter().next().unwrap();
        assert_eq!((client.number("qbuf"), client.field("cmd")), (3, "client|list"));
        assert!(!client.is_silent_for(STRANDED_AFTER));
        assert_eq!(client.field("user"), "");
    }
}
