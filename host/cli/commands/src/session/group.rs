//! Combines flags, environment variables and a saved connection profile (context) into the settings for connecting to
//! one Raft group.

use portolan_api_types::client::{Client, DEFAULT_ADDRESS, Login, Server, TokenSource};

use crate::session::error::ClientError;

/// The settings for connecting to a Portolan group, as one source gives them: the flags, the environment variables, or
/// a saved profile (context). Any part may be missing.
#[derive(Debug, Default)]
pub(crate) struct Group {
    pub(crate) servers: Vec<Server>,
    pub(crate) token: Option<TokenSource>,
    pub(crate) ca: Option<String>,
    /// Whether secrets may be sent without TLS to addresses other than loopback.
    pub(crate) in_clear: bool,
}

impl Group {
    /// Parses the addresses of the servers to connect to.
    pub(crate) fn servers<'a>(
        addresses: impl Iterator<Item = &'a str>,
    ) -> Result<Vec<Server>, ClientError> {
        let parse = |address: &str| {
            let wrong = |reason| format!("the server {address:?} cannot be used: {reason}");
            address.parse().map_err(wrong).map_err(ClientError::Usage)
        };
        addresses.map(parse).collect()
    }

    /// Merges the settings for connecting to a group. A context is a saved profile of such settings. Flags win, then a
    /// context named by a flag, then environment variables, then any other context. A context is ignored if the chosen
    /// servers are not among its addresses. Also returns whether the context was used.
    pub(crate) fn choose(
        flags: Self,
        mut variables: Self,
        context: Option<Self>,
        is_by_flag: bool,
    ) -> (Self, bool) {
        let Some(context) = context else {
            return (flags.or(variables), false);
        };
        let named = match flags.servers.is_empty() && !is_by_flag {
            true => &variables.servers,
            false => &flags.servers,
        };
        if !context.has_all(named) {
            return (flags.or(variables), false);
        }
        if !is_by_flag {
            return (flags.or(variables).or(context), true);
        }
        // Ignore the environment variables if they name other servers than the saved connection profile (context) does,
        // so that one Raft group's token is not sent to another group.
        if !context.has_all(&variables.servers) {
            variables = Self::default();
        }
        (flags.or(context).or(variables), true)
    }

    /// Reads the token and the CA certificate, and builds an API client.
    pub(crate) fn client(&self) -> Result<Client, ClientError> {
        let login = Login::read(self.token.as_ref(), self.ca.as_deref())?;
        let servers = match self.servers.is_empty() {
            true => Self::servers([DEFAULT_ADDRESS].into_iter())?,
            false => self.servers.clone(),
        };
        let urls = servers.into_iter().map(|it| login.url(it, self.in_clear));
        Ok(Client::new(&urls.collect::<Result<Vec<_>, _>>()?, &login)?)
    }

    fn has_all(&self, servers: &[Server]) -> bool {
        let url = |server: &Server| server.clone().url(self.ca.is_some());
        let has = |server: &Server| self.servers.iter().any(|own| url(own) == url(server));
        servers.iter().all(has)
    }

    fn or(self, other: Self) -> Self {
        Self {
            servers: match self.servers.is_empty() {
                true => other.servers,
                false => self.servers,
            },
            token: self.token.or(other.token),
            ca: self.ca.or(other.ca),
            in_clear: self.in_clear || other.in_clear,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a `Group` from comma-separated addresses, optionally followed by a space and the name of a token file.
    fn group(text: &str) -> Group {
        let (servers, token) = text.split_once(' ').unwrap_or((text, ""));
        Group {
            servers: Group::servers(servers.split_terminator(',')).unwrap(),
            token: (!token.is_empty()).then(|| TokenSource::File(token.into())),
            ..Group::default()
        }
    }

    #[test]
    fn the_first_source_wins_and_a_token_stays_with_its_addresses() {
        for (flags, variables, is_by_flag, expected) in [
            ("", "", false, "a,b context"),
            ("b", "", false, "b context"),
            ("", "https://b", false, "https://b context"),
            ("", " variable", false, "a,b variable"),
            (" flag", " variable", false, "a,b flag"),
            ("c", "", false, "c"),
            ("a,c", "", true, "a,c"),
            ("http://a", "", true, "http://a"),
            ("a:1", "", true, "a:1"),
            ("", "c", false, "c"),
            ("", "c variable", false, "c variable"),
            ("", "c variable", true, "a,b context"),
            ("", " variable", true, "a,b context"),
        ] {
            let context = Some(group("a,b context"));
            let (chosen, _) = Group::choose(group(flags), group(variables), context, is_by_flag);
            let (chosen, expected) = (format!("{chosen:?}"), format!("{:?}", group(expected)));
            assert_eq!(chosen, expected, "{flags:?}, {variables:?}, {is_by_flag}");
        }
    }

    #[test]
    fn a_context_without_a_token_never_uses_another_groups_token() {
        let token = |variables| {
            let context = Some(group("a"));
            Group::choose(group(""), group(variables), context, true).0.token
        };
        assert_eq!(token("c variable"), None);
        assert_eq!(token(" variable"), group(" variable").token);
    }
}
