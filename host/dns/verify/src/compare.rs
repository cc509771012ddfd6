//! Compares the answers of name servers with the desired addresses, and explains each difference. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;

use portolan_dns::{Family, LineCode};
use portolan_types::{Joined as _, Message, message};

use crate::addresses::{AddressSet, Alias, Expected};
use crate::clients::Client;
use crate::query::Reply;
use crate::report::{Answer, LineReport, NameReport, Verdict};
use crate::servers::{Problem, Server, Servers};

/// The most ISP lines, and the most addresses of one record set, that a message about wrong DNS answers names.
const NAMED: usize = 4;

/// A query to one name server for one line, with its reply.
pub(crate) struct Exchange<'a> {
    pub(crate) server: &'a Server,
    pub(crate) family: Family,
    pub(crate) line: LineCode,
    pub(crate) client: Client,
    pub(crate) reply: Result<Reply, Message>,
}

/// The pairs of address family and ISP line to query when verifying a name. For each family that has desired or
/// existing records, every line that may get its own answer is queried. So are lines whose record sets were deleted.
pub(crate) fn lines(expected: &Expected, servers: &Servers) -> BTreeSet<(Family, LineCode)> {
    let mut lines = BTreeSet::new();
    for family in Family::ALL {
        let stored = expected.at_provider.iter().flat_map(|sets| sets.of(family));
        let mut own = expected.desired.of(family).chain(stored).peekable();
        // A CNAME is the same in both families, so one IPv4 query finds it.
        let aliases = &expected.desired.aliases;
        if own.peek().is_none() && (aliases.is_empty() || family != Family::Ipv4) {
            continue;
        }
        let own = own.map(|set| &set.line).chain(&servers.views);
        let own = own.chain(aliases.iter().map(|it| &it.line)).cloned();
        let all = own.chain([LineCode::default_line()]);
        lines.extend(all.map(|line| (family, line)));
    }
    // Skip deleted record sets on ISP lines that the provider serves as separate DNS views. A query's client subnet
    // cannot select a view. So views are checked through the provider's API instead.
    let deleted = expected.at_provider.iter().flat_map(|sets| &sets.deleted);
    lines.extend(deleted.filter(|it| !servers.views.contains(&it.1)).cloned());
    lines
}

/// Compares the replies for a name with its expected answers, and builds the report.
pub(crate) fn compare(
    expected: &Expected,
    servers: &Servers,
    asked: &[Exchange<'_>],
) -> NameReport {
    let mut comparison = Comparison { expected, notes: Vec::new() };
    for problem in &servers.problems {
        match problem {
            Problem::Unserved(why) => comparison.note(
                Verdict::Wrong,
                message!("verify-no-client-gets-answer", "no client gets an answer"),
                why,
            ),
            Problem::Unknown(why) => comparison.note(Verdict::NotVerified, Message::default(), why),
        };
    }
    let lines = lines(expected, servers).into_iter().map(|(family, line)| {
        let asked = asked.iter();
        let asked = asked.filter(|it| it.family == family && it.line == line);
        comparison.line(family, &line, servers.views.contains(&line), asked)
    });
    let lines: Vec<LineReport> = lines.collect();
    let worst = comparison.notes.iter().map(|note| note.verdict).max();
    NameReport {
        name: expected.name.clone(),
        services: expected.services.clone(),
        verdict: worst.unwrap_or(Verdict::Right),
        reason: worst.map(|worst| comparison.reason(worst)),
        lines,
    }
}

/// A wrong or unverified answer for a name.
struct Discrepancy {
    verdict: Verdict,
    /// Which clients get which answer. Empty if that is not known.
    what: Message,
    /// The cause of the discrepancy, and what to do.
    why: Message,
}

struct Comparison<'a> {
    expected: &'a Expected,
    notes: Vec<Discrepancy>,
}

impl<'a> Comparison<'a> {
    fn line<'b>(
        &mut self,
        family: Family,
        line: &LineCode,
        is_view: bool,
        asked: impl Iterator<Item = &'b Exchange<'b>>,
    ) -> LineReport {
        let addresses = |set: Option<&AddressSet>| set.map_or(vec![], |it| it.addresses.clone());
        let desired = self.expected.desired.get(family, line);
        let stored = self.stored(family, line);
        let at_provider = self.expected.at_provider.as_ref();
        let target = |alias: &Alias| alias.target.clone();
        let desired_cname = self.expected.desired.alias(line).map(target);
        let cname_at_provider = self.stored_alias(line).map(target);
        let is_alias = cname_at_provider.is_some();
        let at_provider = at_provider.map(|_| addresses(stored));
        let answered: Vec<Answer> = asked.map(|asked| self.answer(asked)).collect();
        let mut verdict = answered.iter().map(|answer| answer.verdict).max();
        let clients = clients(line, family);
        match (desired, stored, &at_provider) {
            (None, _, Some(_)) if is_view && desired_cname.is_some() => {
                let what = message!("verify-not-get-cname", "{clients} do not get their CNAME");
                verdict = Some(match desired_cname == cname_at_provider {
                    true => Verdict::Right,
                    false => self.note(Verdict::Wrong, what, &not_stored()),
                });
            }
            (None, Some(stored), _) if desired_cname.is_none() || stored.is_leftover => {
                let what = message!(
                    "verify-get-clients-first-addresses",
                    "{clients} get {first_addresses}",
                    first_addresses = first_addresses(&stored.addresses)
                );
                verdict = verdict.max(Some(match stored.is_leftover {
                    true => self.note(Verdict::Wrong, what, &not_stored()),
                    false => self.note(Verdict::NotVerified, what, &unmanaged()),
                }));
            }
            (None, None, Some(_)) if is_view && is_alias => {
                let what = message!("verify-get-cname", "{clients} get a CNAME");
                verdict = Some(self.note(Verdict::NotVerified, what, &unmanaged()));
            }
            (None, None, Some(_)) if is_view => {
                let why = message!(
                    "verify-view-not-fall-back-default",
                    "a view does not fall back to `default`; list the line at a site, or in the service's `lines`"
                );
                verdict = Some(self.note(
                    Verdict::Wrong,
                    message!("verify-get-no-address", "{clients} get no address"),
                    &why,
                ));
            }
            (Some(desired), _, Some(stored)) if is_view => {
                verdict = Some(match desired.addresses == *stored {
                    true => Verdict::Right,
                    false => {
                        let (got, desired) =
                            (first_addresses(stored), first_addresses(&desired.addresses));
                        let what = message!(
                            "verify-get-instead-of",
                            "{clients} get {got} instead of {desired}"
                        );
                        self.note(Verdict::Wrong, what, &not_stored())
                    }
                });
            }
            _ => {}
        }
        LineReport {
            line: line.clone(),
            family,
            desired: addresses(desired),
            at_provider,
            desired_cname,
            cname_at_provider,
            answered,
            verdict: verdict.unwrap_or(Verdict::NotVerified),
        }
    }

    fn answer(&mut self, asked: &Exchange<'_>) -> Answer {
        let server = &asked.server.name;
        let (addresses, error, verdict) = match &asked.reply {
            Err(why) => {
                let text = message!("verify-cannot-be-asked", "{server} cannot be asked: {why}");
                let verdict = self.note(Verdict::NotVerified, Message::default(), &text);
                (vec![], Some(why.clone()), verdict)
            }
            Ok(Reply::Other(other)) => (vec![], Some(other.clone()), self.wrong(asked, other)),
            // Do not judge a CNAME answer while the provider cannot be read. Whether a line should have a CNAME depends
            // on the name's other records at the provider.
            Ok(Reply::Alias(target)) if self.expected.provider_fails => {
                let got = message!("verify-cname-to", "a CNAME to {target}");
                let what = message!(
                    "verify-get",
                    "{clients} get {got}",
                    clients = clients(&asked.line, asked.family)
                );
                (vec![], Some(got), self.note(Verdict::NotVerified, what, &not_asked()))
            }
            Ok(Reply::Alias(target)) => {
                let got = message!("verify-cname-to", "a CNAME to {target}");
                let verdict = self.judge(asked, &[], &got, true);
                (vec![], Some(got), verdict)
            }
            Ok(Reply::Addresses { addresses, echoes_subnet }) => {
                let verdict =
                    self.judge(asked, addresses, &first_addresses(addresses), *echoes_subnet);
                (addresses.clone(), None, verdict)
            }
        };
        Answer {
            server: server.clone(),
            subnet: asked.client.subnet.map(|subnet| subnet.to_string()),
            addresses,
            error,
            verdict,
        }
    }

    /// Judges one reply against the expected answers. `got` describes the reply for messages.
    fn judge(
        &mut self,
        asked: &Exchange<'_>,
        answered: &[IpAddr],
        got: &Message,
        echoes_subnet: bool,
    ) -> Verdict {
        let family = asked.family;
        let fits = |line: &LineCode| match (self.alias(family, line), &asked.reply) {
            (Some(alias), Ok(Reply::Alias(target))) => alias.target == *target,
            (Some(alias), _) if answered.is_empty() => self.hides(line, alias),
            (Some(alias), _) => self.stored_alias(&alias.line).is_some_and(|it| it.is_proxied),
            // If no addresses are desired, a CNAME is acceptable too: the line may belong to a CDN.
            (None, _) => match self.target(family, line) {
                Some(set) => set.explains(answered),
                None => answered.is_empty(),
            },
        };
        let is_proxied = self.expected.at_provider.as_ref().is_some_and(|it| it.is_proxied());
        if fits(&asked.line) || is_proxied && !answered.is_empty() {
            return Verdict::Right;
        }
        let stored = self.expected.at_provider.iter();
        let sets = stored.chain([&self.expected.desired]);
        let mut sets = sets.flat_map(|sets| sets.of(family));
        let mut aliases = self.expected.desired.aliases.iter();
        let fits_another = fits(&LineCode::default_line())
            || sets.any(|set| fits(&set.line))
            || aliases.any(|alias| fits(&alias.line));
        match (fits_another, asked.client.is_certain) {
            // Accept the answer of any line if the query had no client subnet, because the name server then goes by
            // this member's own address, whose line is unknown.
            (true, false) if asked.client.subnet.is_none() => Verdict::Right,
            (true, false) => Verdict::NotVerified,
            (true, true) if !echoes_subnet => {
                let server = &asked.server.name;
                let why = message!(
                    "verify-ignores-client-subnets-lines-cannot",
                    "{server} ignores client subnets, so its lines cannot be asked; PowerDNS needs \
                     `edns-subnet-processing=yes`"
                );
                self.note(Verdict::NotVerified, Message::default(), &why)
            }
            _ => self.wrong(asked, got),
        }
    }

    fn wrong(&mut self, asked: &Exchange<'_>, got: &Message) -> Verdict {
        let (family, line, server) = (asked.family, &asked.line, &asked.server.name);
        let target = self.target(family, line).map(|set| set.addresses);
        let (clients, alias) = (clients(line, family), self.alias(family, line));
        let desired = match alias {
            Some(alias) => {
                message!("verify-cname-to", "a CNAME to {target}", target = alias.target)
            }
            None => first_addresses(&target.unwrap_or_default()),
        };
        let is_stored =
            |it: &Alias| self.stored_alias(&it.line).map(|it| &it.target) == Some(&it.target);
        let stored = self.stored(family, line).map(|set| &set.addresses);
        let set = self.expected.desired.get(family, line);
        let why = match set.is_none_or(|set| stored == Some(&set.addresses))
            && alias.is_none_or(is_stored)
        {
            _ if self.expected.provider_fails => not_asked(),
            false => not_stored(),
            true if asked.server.is_delegated => message!(
                "verify-provider-desired-records-zone-delegated",
                "the provider has the desired records, but {server}, to which the zone is delegated, does not serve \
                 them; check that the zone is not paused, and that its NS records at the registrar name the \
                 provider's servers"
            ),
            true => message!(
                "verify-provider-desired-records-not-serve",
                "the provider has the desired records, but {server} does not serve them; check that it has the zone \
                 and is up to date, and, for lines at PowerDNS, that it has `enable-lua-records=yes`"
            ),
        };
        let what = message!("verify-get-instead-of", "{clients} get {got} instead of {desired}");
        self.note(Verdict::Wrong, what, &why)
    }

    /// The record set that the clients of a line should get: the line's desired set, an unmanaged set, or the set of
    /// the nearest enclosing line.
    fn target(&self, family: Family, line: &LineCode) -> Option<AddressSet> {
        let own = |line: &LineCode| {
            let stored = self.stored(family, line);
            let desired = self.expected.desired.get(family, line);
            Some(desired.or(stored)?.served_like(stored))
        };
        line.lineage().find_map(|line| own(&line))
    }

    /// Returns the CNAME that clients on this ISP line should get. Walks from the line up through its parent lines, and
    /// stops at the first one with a CNAME or address records. Returns `None` if that line has no CNAME.
    fn alias(&self, family: Family, line: &LineCode) -> Option<&'a Alias> {
        let desired = &self.expected.desired;
        let nearest = line.lineage().find(|line| {
            let set = desired.get(family, line).or(self.stored(family, line));
            set.is_some() || desired.alias(line).is_some()
        });
        desired.alias(&nearest?)
    }

    /// Whether A or AAAA records could hide the CNAME `alias` from clients on `line`. Name servers prefer the most
    /// specific ISP line. So such records count if they are on `line`, or on a parent line more specific than the
    /// CNAME's.
    fn hides(&self, line: &LineCode, alias: &Alias) -> bool {
        let has = |line: &LineCode, family| self.expected.desired.get(family, line).is_some();
        let mut nearer = line.lineage().take_while(|line| *line != alias.line);
        nearer.any(|line| Family::ALL.into_iter().any(|family| has(&line, family)))
    }

    fn stored_alias(&self, line: &LineCode) -> Option<&'a Alias> {
        self.expected.at_provider.as_ref()?.alias(line)
    }

    fn stored(&self, family: Family, line: &LineCode) -> Option<&'a AddressSet> {
        self.expected.at_provider.as_ref()?.get(family, line)
    }

    fn note(&mut self, verdict: Verdict, what: Message, why: &Message) -> Verdict {
        let why = why.to_owned();
        self.notes.push(Discrepancy { verdict, what, why });
        verdict
    }

    /// Builds the message that explains why a name failed DNS verification. It lists the unexpected answers for the
    /// first few ISP lines, followed by the cause of the first one.
    fn reason(&self, verdict: Verdict) -> Message {
        let mut notes = self.notes.iter().filter(|note| note.verdict == verdict);
        let Some(first) = notes.next() else {
            return Message::default();
        };
        if first.what.is_empty() {
            return first.why.clone();
        }
        let mut whats = vec![&first.what];
        for note in notes {
            if !note.what.is_empty() && !whats.contains(&&note.what) {
                whats.push(&note.what);
            }
        }
        message!("{first_few}: {why}", first_few = whats.first_few(NAMED, "; "), why = first.why)
    }
}

fn unmanaged() -> Message {
    message!(
        "verify-record-set-not-one-service",
        "that record set is not one of the service's, and no check watches it; delete it, let the service \
                         adopt it, or list it among the zone's desired records"
    )
}
fn not_asked() -> Message {
    message!(
        "verify-provider-cannot-asked-what",
        "the provider cannot be asked what it has; `portolan dns preview` says why"
    )
}
fn not_stored() -> Message {
    message!(
        "verify-provider-not-desired-records",
        "the provider does not have the desired records; `portolan dns preview` says why"
    )
}

/// Names the affected clients in a message, such as `A queries on the line CT`.
fn clients(line: &LineCode, family: Family) -> Message {
    message!(
        "verify-queries-on-line",
        "{record_type} queries on the line {line}",
        record_type = family.record_type()
    )
}

fn first_addresses(addresses: &[IpAddr]) -> Message {
    match addresses {
        [] => message!("line-no-address", "no address"),
        addresses => Vec::from_iter(addresses.iter().map(Message::verbatim)).first_few(NAMED, ", "),
    }
}

#[cfg(test)]
mod tests;
