//! `portolan dns failover`.

use clap::Args;
use portolan_api_types::adoption::{self, FailoverServer, NameFailover};
use portolan_dns::{BindingName, DomainName, SiteCode, ZoneName};
use portolan_types::mode::Mode;
use serde_json::{Value, json};

use super::attributes::AttributeFlags;
use super::check::{CheckFlags, seal_secrets};
use super::verify;
use crate::table::labelled_table;
use crate::{ClientError, Run, Session, resource};

/// The flags of `portolan dns failover`: a domain name, and the servers that it should point to.
#[derive(Debug, Args)]
#[command(
    after_help = "The check is the strongest of HTTPS, HTTP and TCP that the preferred server passes, unless a flag \
names another. Run the command again to change the servers or the check."
)]
pub struct Failover {
    /// The whole domain name, such as www.example.com
    #[arg(value_parser = DomainName::parse)]
    name: DomainName,
    /// The addresses of the servers, the preferred one first; each can have a code for its site, as in web1=192.0.2.1
    #[arg(value_name = "[SITE=]ADDRESS", value_parser = server, value_delimiter = ',', required = true)]
    servers: Vec<FailoverServer>,
    /// The zone of the name [default: the matching zone at a provider, or else the name's parent]
    #[arg(long, value_name = "NAME", value_parser = ZoneName::parse)]
    zone: Option<ZoneName>,
    /// The provider of the zone [default: the account that has it; without any account, the embedded DNS server]
    #[arg(long, value_name = "NAME", value_parser = BindingName::parse)]
    provider: Option<BindingName>,
    /// The TTL of the records: how long resolvers may cache an answer
    #[arg(long, value_name = "SECONDS")]
    ttl: Option<u32>,
    #[command(flatten)]
    attributes: AttributeFlags,
    #[command(flatten)]
    check: CheckFlags,
    /// Replace conflicting records at the name: other or paused addresses, records of another address family or line, a
    /// CNAME or an ALIAS
    #[arg(long)]
    replace: bool,
    /// Only watch the zone and change nothing, or manage it [default: unchanged; a new zone is managed]
    #[arg(long, value_name = "watch|manage")]
    mode: Option<Mode>,
}

fn server(text: &str) -> Result<FailoverServer, String> {
    let (site, address) =
        text.split_once('=').map_or((None, text), |(site, address)| (Some(site), address));
    let advice = "write an IP address without a port, such as 192.0.2.1 or web1=192.0.2.1; --check-tcp names the port";
    Ok(FailoverServer {
        address: address.parse().map_err(|_| advice)?,
        site: site.map(SiteCode::parse).transpose().map_err(|why| why.to_string())?,
    })
}

impl Run for Failover {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let mut spec = resource::given([
            ("name", Some(json!(self.name))),
            ("servers", Some(json!(self.servers))),
            ("zone", self.zone.map(|it| json!(it))),
            ("provider", self.provider.map(|it| json!(it))),
            ("ttl", self.ttl.map(Value::from)),
            self.attributes.field(),
            ("replace", Some(self.replace.into())),
            ("mode", self.mode.map(|it| json!(it))),
        ]);
        self.check.add_to(&mut spec);
        seal_secrets(session, self.name.as_str(), &mut spec).await?;
        let is_unchecked = spec.get("check").is_some_and(Value::is_null);
        spec.insert("no_default_check".to_owned(), is_unchecked.into());
        session.query(adoption::fail_over(&spec), |it| text(&it, session.width())).await
    }
}

fn text(done: &NameFailover, width: Option<u16>) -> String {
    let NameFailover { name, zone, provider, service, .. } = done;
    let servers = done.servers.iter().map(|server| {
        let state = match (&done.check, &server.failure) {
            (None, _) => "not checked".to_owned(),
            (_, None) => "up".to_owned(),
            (_, Some(failure)) => format!("down: {failure}"),
        };
        [
            ("SITE", server.site.to_string()),
            ("ADDRESS", server.address.to_string()),
            ("STATE", state),
        ]
    });
    let check = done.check.as_deref().unwrap_or("none");
    let ttl = match done.ttl {
        _ if done.proxied => "\nClients connect to the provider's proxy, \
             so they follow a failover without waiting for a TTL."
            .to_owned(),
        Some(seconds) => format!(
            "\nThe provider applies a TTL of {seconds} s, \
             so clients can take that long to follow a failover."
        ),
        None => String::new(),
    };
    let points = if done.watched { "is only watched. It would point" } else { "points" };
    let mut parts = vec![
        format!(
            "{name} {points} to the first of these servers that is healthy.\n\
             Zone: {zone} at the provider {provider}. Service: {service}. Check: {check}.{ttl}"
        ),
        labelled_table(servers, width),
        format!("The name servers answer:\n{}", verify::text(&done.answers, width)),
    ];
    parts.extend(done.notes.iter().map(|it| format!("Note: {it}")));
    parts.join("\n\n")
}
