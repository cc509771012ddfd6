//! The greeting for a person who starts the daemon at a terminal: what to open and try first.

use std::env;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use portolan_commands::session::DEFAULT_SERVER;
use portolan_consensus::{Member, MemberId};

/// The message that the daemon prints at a terminal once it is ready, with commands to try in another terminal.
pub(crate) struct FirstSteps {
    /// The program's path, as it was called.
    program: String,
    /// The API's listen address.
    api: SocketAddr,
    /// The DNS server's listen address, if this member has one.
    dns: Option<SocketAddr>,
    id: MemberId,
    group_size: usize,
}

impl FirstSteps {
    /// Builds the startup message for this member and its listen addresses.
    pub(crate) fn new(member: &Member, api: SocketAddr, dns: Option<SocketAddr>) -> Self {
        let program = env::args_os().next().unwrap_or_else(|| "portolan".into());
        Self {
            program: program.to_string_lossy().into_owned(),
            api,
            dns,
            id: member.id(),
            group_size: member.addresses().len(),
        }
    }
}

impl fmt::Display for FirstSteps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let program = &self.program;
        let url = format!("http://{}", on_this_machine(self.api));
        let server = match url == DEFAULT_SERVER {
            true => String::new(),
            false => format!(" --server {url}"),
        };
        write!(f, "Portolan is ready at {url}")?;
        if self.group_size > 1 {
            write!(f, " (member {} of a group of {})", self.id, self.group_size)?;
        }
        write!(
            f,
            r#"

Open {url}/ui/ in a browser: it says what to do next.

Or try in another terminal:
  {program} status{server}
  curl -s {url}/write -d '{{"Put":{{"key":"greeting","value":"hello"}}}}'
  curl -s {url}/read -d '"greeting"'
"#
        )?;
        let Some(dns) = self.dns.map(on_this_machine) else {
            return Ok(());
        };
        write!(
            f,
            r#"
Serve a DNS record:
  {program} dns provider set hello --plugin local --zone hello.test{server}
  echo 'www 60 A 192.0.2.1' | {program} dns zone import hello.test -{server}
  {program} dns sync hello.test --wait{server}
  dig @{} -p {} www.hello.test +short
"#,
            dns.ip(),
            dns.port()
        )
    }
}

/// The address at which a listener is reached from its own machine.
fn on_this_machine(listener: SocketAddr) -> SocketAddr {
    let ip = match listener.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, listener.port())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::Cli;

    fn steps(api: &str, dns: Option<&str>, group_size: usize) -> String {
        let steps = FirstSteps {
            program: "portolan".to_owned(),
            api: api.parse().unwrap(),
            dns: dns.map(|dns| dns.parse().unwrap()),
            id: 2,
            group_size,
        };
        steps.to_string()
    }

    #[test]
    fn a_group_of_one_at_the_default_address_needs_no_options() {
        let expected = r#"Portolan is ready at http://127.0.0.1:8420

Open http://127.0.0.1:8420/ui/ in a browser: it says what to do next.

Or try in another terminal:
  portolan status
  curl -s http://127.0.0.1:8420/write -d '{"Put":{"key":"greeting","value":"hello"}}'
  curl -s http://127.0.0.1:8420/read -d '"greeting"'
"#;
        assert_eq!(steps("127.0.0.1:8420", None, 1), expected);
    }

    #[test]
    fn another_address_and_a_larger_group_are_named() {
        let text = steps("0.0.0.0:9000", Some("[::]:53"), 3);
        let first = text.lines().next().unwrap();
        assert_eq!(first, "Portolan is ready at http://127.0.0.1:9000 (member 2 of a group of 3)");
        assert!(text.contains("portolan status --server http://127.0.0.1:9000\n"));
        assert!(text.contains("dig @::1 -p 53 www.hello.test"), "{text}");
    }

    #[test]
    fn each_portolan_command_in_the_greeting_parses() {
        for api in ["127.0.0.1:8420", "127.0.0.1:9000"] {
            let text = steps(api, Some("127.0.0.1:8453"), 1);
            let ours = text.lines().filter_map(|line| {
                let command = line.rsplit("| ").next()?.trim_start();
                command.starts_with("portolan ").then_some(command)
            });
            let ours: Vec<&str> = ours.collect();
            assert_eq!(ours.len(), 4, "{text}");
            for command in ours {
                let parsed = Cli::try_parse_from(command.split_whitespace());
                assert!(parsed.is_ok(), "{command}");
            }
        }
    }
}
