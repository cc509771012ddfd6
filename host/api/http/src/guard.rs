//! The guard of one route: who sends the request, whether they may, and whether they have too much running.
//!
//! What a role allows is decided in one place, [`portolan_access::decide`]. The guard only finds out what a
//! request is about: its route's scope, its method's verb, and the zone or cluster in its path.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{FromRequestParts as _, RawPathParams, Request};
use axum::response::Response;
use futures_util::FutureExt as _;
use http::{Method, StatusCode, Uri};
use portolan_access::{Access, Clearance, Identity, LoginError, Permit, Scope, Target, Verb};
use portolan_consensus::Member;
use portolan_dns::ZoneName;
use portolan_types::{Message, message};

use crate::audited::{Audited, pairs};
use crate::connection::Connection;
use crate::identity::{Client, identify, identify_router};
use crate::route::{Download, Route};
use crate::supervisor::Supervisor;
use crate::{ApiError, ApiState, Hosts, subject};

/// The guard of one route.
pub(crate) struct Guard {
    pub(crate) scope: Scope,
    verbs: Vec<(Method, Verb)>,
    item: Item,
    /// With these verbs, the handler finds out which zone a request is about.
    handler_decides: &'static [Verb],
    download: Option<Download>,
    member: Member,
    access: Arc<Access>,
    hosts: Arc<Hosts>,
}

/// Where a request names what it is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Item {
    /// Nowhere: it is about everything in the scope.
    None,
    /// `{zone}` in the path.
    Zone,
    /// `?zone=`
    ZoneQuery,
    /// `{namespace}` and perhaps `{cluster}` in the path.
    Cluster,
    /// Keys, in the path or in the body, or the site of a router. The handler decides again.
    Unread,
}

/// A request that may pass.
pub(crate) struct Admitted {
    pub(crate) permit: Option<Permit>,
    pub(crate) identity: Identity,
    pub(crate) is_change: bool,
    /// None for a read that the audit does not record.
    pub(crate) supervisor: Option<Arc<Supervisor>>,
}

/// A request that may not.
pub(crate) struct Refused {
    error: ApiError,
    /// The address that has shown a wrong credential.
    guessed_from: Option<IpAddr>,
    record: Option<Audited>,
}

impl Guard {
    pub(crate) fn new(state: &ApiState, route: &Route) -> Self {
        let (scope, template) = (route.scope, &route.template);
        let is_public = route.can_be_public && state.access.has_public_status();
        let scope = if is_public { Scope::Public } else { scope };
        let item = match scope {
            Scope::Keys | Scope::Push => Item::Unread,
            _ if route.has_zone_query => Item::ZoneQuery,
            _ if template.contains("{zone}") => Item::Zone,
            _ if template.contains("{namespace}") => Item::Cluster,
            _ => Item::None,
        };
        let endpoints = route.endpoints.iter();
        Self {
            scope,
            verbs: endpoints.map(|it| (it.method.clone(), it.verb)).collect(),
            item,
            handler_decides: route.handler_decides,
            download: route.download,
            ..Self::public(state)
        }
    }

    /// The guard of paths that lead nowhere.
    pub(crate) fn public(state: &ApiState) -> Self {
        Self {
            scope: Scope::Public,
            verbs: Vec::new(),
            item: Item::None,
            handler_decides: &[],
            download: None,
            member: state.member.clone(),
            access: Arc::clone(&state.access),
            hosts: Arc::clone(&state.hosts),
        }
    }

    /// Lets a request pass, and puts its [`Client`] into its extensions.
    pub(crate) fn admit(&self, request: &mut Request) -> Result<Admitted, Box<Refused>> {
        let address = request.extensions().get::<Connection>();
        let address = address.map(|connection| connection.remote);
        if self.scope == Scope::Public {
            let permit = self.access.enter_public(address);
            let client = Client::new(Identity::nobody(), address, permit.as_ref());
            request.extensions_mut().insert(client);
            return Ok(Admitted {
                permit,
                identity: Identity::nobody(),
                is_change: false,
                supervisor: None,
            });
        }
        self.refuse_browsers(request).map_err(|error| Refused::boxed(error, None))?;
        if self.scope == Scope::Peers {
            // Its handler serves it in clear only where clients need no credentials. Elsewhere members prove
            // by certificates who they are.
            return Ok(Admitted {
                permit: None,
                identity: Identity::nobody(),
                is_change: false,
                supervisor: None,
            });
        }
        let verb = self.verb(request);
        let identity = match self.scope {
            Scope::Push => identify_router(&self.access, request),
            _ => identify(&self.access, request),
        };
        let identity = identity.map_err(|error| self.stranger(request, verb, address, error))?;
        let record = self.record(request, verb, address, &identity);
        let target = match self.target(request) {
            Ok(target) => target,
            Err(error) => return Err(Refused::boxed(error, record)),
        };
        let target = match &target {
            _ if self.item == Item::Unread || self.handler_decides.contains(&verb) => {
                Target::Unread
            }
            Some(name) => Target::One(name),
            None => Target::All,
        };
        if let Err(refusal) = identity.may(self.scope, verb, target) {
            let named = (target == Target::Unread)
                .then(|| subject::refusal(&identity, self.scope, verb, request));
            return Err(Refused::boxed(named.flatten().unwrap_or(refusal).into(), record));
        }
        let permit = match self.access.enter(&identity, address) {
            Ok(permit) => permit,
            Err(too_many) => return Err(Refused::boxed(too_many.into(), record)),
        };
        let supervisor = self.supervisor(verb, &identity, record);
        let client = Client {
            supervisor: supervisor.clone(),
            ..Client::new(identity.clone(), address, Some(&permit))
        };
        request.extensions_mut().insert(client);
        Ok(Admitted { permit: Some(permit), identity, is_change: verb == Verb::Write, supervisor })
    }

    /// Changes and backups are checked by the leader; other reads by this member's copy of the tokens alone.
    fn supervisor(
        &self,
        verb: Verb,
        identity: &Identity,
        record: Option<Audited>,
    ) -> Option<Arc<Supervisor>> {
        let clearance = match verb == Verb::Write || self.download == Some(Download::Backup) {
            true => Clearance::new(&self.access, identity, self.scope, verb),
            false => None,
        };
        let confirms = (!matches!(self.scope, Scope::Keys | Scope::Push)).then_some(&self.member);
        let has_work = clearance.is_some() || record.is_some();
        has_work.then(|| Supervisor::new(&self.access, clearance, confirms, record))
    }

    /// Whether the route's requests are work that clients ask for.
    pub(crate) fn is_traced(&self) -> bool {
        !matches!(self.scope, Scope::Public | Scope::Peers | Scope::Metrics)
    }

    /// Whether a client that has passed would still be let in.
    pub(crate) fn still_admits(&self, identity: &Identity) -> bool {
        self.access.still_admits(identity)
    }

    /// A page of another site in a browser on this machine also reaches a loopback listener. It never is let
    /// in, whatever credentials the browser adds; [`Hosts`] covers the ways around `Sec-Fetch-Site`.
    fn refuse_browsers(&self, request: &Request) -> Result<(), ApiError> {
        self.hosts.admit(request)?;
        let site = request.headers().get("sec-fetch-site");
        match site.map(|site| site.as_bytes()) {
            None | Some(b"same-origin" | b"none") => Ok(()),
            Some(_) => Err(ApiError::new(
                StatusCode::FORBIDDEN,
                "cross_site",
                message!(
                    "api-page-another-site-may-not",
                    "a page of another site may not use this API through a browser"
                ),
            )),
        }
    }

    /// What the request does. A method that the route does not have reads: its answer is 405.
    fn verb(&self, request: &Request) -> Verb {
        let asked = request.method();
        let is_asked =
            |known: &Method| known == asked || asked == Method::HEAD && known == Method::GET;
        match self.verbs.iter().find(|(known, _)| is_asked(known)) {
            Some((_, Verb::Write)) => Verb::Write,
            Some(_) if reveals_secrets(request.uri()) => Verb::Write,
            _ => Verb::Read,
        }
    }

    /// The zone or cluster that the request names.
    fn target(&self, request: &mut Request) -> Result<Option<String>, ApiError> {
        match self.item {
            Item::None | Item::Unread => Ok(None),
            Item::ZoneQuery => {
                let pairs = pairs(request.uri());
                let zone = pairs.into_iter().find(|(name, _)| name == "zone");
                Ok(zone.map(|(_, zone)| canonical(&zone)))
            }
            Item::Zone => Ok(parameters(request, ["zone"])?.map(|[zone]| canonical(&zone))),
            Item::Cluster => {
                let names = parameters(request, ["namespace", "cluster"])?;
                Ok(names.map(|[namespace, cluster]| format!("{namespace}/{cluster}")))
            }
        }
    }

    /// The refusal of a client that was not let in. Most of them are not worth an entry in the audit.
    fn stranger(
        &self,
        request: &Request,
        verb: Verb,
        address: Option<IpAddr>,
        error: LoginError,
    ) -> Box<Refused> {
        // Many routers send their token only after they were asked for it.
        let is_change = verb == Verb::Write && self.scope != Scope::Push;
        let is_notable = error != LoginError::NotReady && (error.is_guess() || is_change);
        let record = is_notable && self.access.is_news(address);
        Box::new(Refused {
            record: record.then(|| Audited::new(request, address, &Identity::nobody())),
            guessed_from: address.filter(|_| error.is_guess()),
            error: error.into(),
        })
    }

    /// What the audit is told: every change of anything but the user's keys, and downloads.
    fn record(
        &self,
        request: &Request,
        verb: Verb,
        address: Option<IpAddr>,
        identity: &Identity,
    ) -> Option<Audited> {
        let is_export = match self.download {
            _ if verb == Verb::Write && self.scope != Scope::Keys => false,
            None => return None,
            Some(_) if !matches!(*request.method(), Method::GET | Method::HEAD) => return None,
            Some(Download::Backup) => false,
            Some(Download::Export) if omits_values(request.uri()) => return None,
            Some(Download::Export) => true,
        };
        // Changes of the members, and commands to databases, need not write to the store.
        let has_effect = verb != Verb::Write
            || self.scope == Scope::Members
            || self.scope == Scope::Shards && request.method() == Method::POST;
        Some(Audited { is_export, has_effect, ..Audited::new(request, address, identity) })
    }

    /// Tells the audit how a request ended.
    pub(crate) fn close(&self, record: Option<Audited>, response: &Response) {
        let Some(mut record) = record else { return };
        let extensions = response.extensions();
        if extensions.get::<Unchanged>().is_some() {
            return;
        }
        if let Some(Note(note)) = extensions.get() {
            record.entry.note = Some(note.clone());
        }
        let code = extensions.get::<ErrorCode>().map(|it| it.0);
        record.close(&self.access, response.status(), code);
    }

    /// Waits as long as the refusal of a wrong credential takes, and returns it.
    pub(crate) async fn settle(&self, refused: Refused) -> (ApiError, Option<Audited>) {
        let waited = match refused.guessed_from {
            Some(address) => self.access.slow_down(address).await,
            None => Ok(()),
        };
        let error = waited.err().map_or(refused.error, ApiError::from);
        (error, refused.record)
    }
}

impl Refused {
    /// A refusal that no wrong credential has caused.
    fn boxed(error: ApiError, record: Option<Audited>) -> Box<Self> {
        Box::new(Self { error, guessed_from: None, record })
    }
}

/// Whether the client of a public route may read the status.
pub(crate) async fn may_read_details(access: &Access, request: Request) -> Result<bool, ApiError> {
    if access.has_public_status() {
        return Ok(true);
    }
    let address = Client::of(request.extensions())?.address;
    match identify(access, &request) {
        Ok(identity) => Ok(identity.may(Scope::Status, Verb::Read, Target::All).is_ok()),
        Err(error) if !error.is_guess() => Ok(false),
        // The answer tells whether a token is right, so guesses are audited and slow here as anywhere.
        Err(_) => {
            if access.is_news(address) {
                let mut record = Audited::new(&request, address, &Identity::nobody());
                record.entry.note = Some("answered without details".to_owned());
                record.close(access, StatusCode::UNAUTHORIZED, None);
            }
            if let Some(address) = address {
                access.slow_down(address).await?;
            }
            Ok(false)
        }
    }
}

/// The code of an error, in the extensions of its response.
#[derive(Clone, Copy)]
pub(crate) struct ErrorCode(pub(crate) &'static str);

/// What the path of a request does not say, for the audit. A handler puts it into the extensions of its
/// response. It never has a secret.
#[derive(Clone)]
pub(crate) struct Note(pub(crate) String);

/// In the extensions of a response: the request has only repeated what is stored, and the audit leaves it out.
#[derive(Clone)]
pub(crate) struct Unchanged;

/// Whether the query asks for passwords: `?secrets=true`. That needs the same right as a change, and is in the
/// audit like one.
fn reveals_secrets(uri: &Uri) -> bool {
    let asks = |(name, value): &(String, String)| name == "secrets" && value != "false";
    uri.query().is_some() && pairs(uri).iter().any(asks)
}

/// Whether a list has only the names of keys. `/read-all` has no such option, and ignores it.
fn omits_values(uri: &Uri) -> bool {
    let asks = |(name, value): &(String, String)| name == "keys_only" && value == "true";
    uri.path() == "/api/v1/kv" && pairs(uri).iter().any(asks)
}

/// A zone's name as the store has it.
fn canonical(zone: &str) -> String {
    ZoneName::parse(zone).map_or_else(|_| zone.to_owned(), |zone| zone.as_str().to_owned())
}

/// Parameters of the path, decoded as the handlers decode them. One that the route does not have is empty.
fn parameters<const N: usize>(
    request: &mut Request,
    names: [&str; N],
) -> Result<Option<[String; N]>, ApiError> {
    let (mut parts, body) = std::mem::take(request).into_parts();
    // It only reads the extensions, and never waits.
    let found = RawPathParams::from_request_parts(&mut parts, &()).now_or_never();
    *request = Request::from_parts(parts, body);
    let found = match found {
        Some(Ok(found)) => found,
        Some(Err(error)) => {
            return Err(ApiError::bad_request(Message::verbatim(error.body_text())).at("path"));
        }
        None => return Ok(None),
    };
    let value = |name: &str| {
        let mut values = found.iter().filter(|(known, _)| *known == name);
        values.next().map(|(_, value)| value.to_owned())
    };
    Ok(Some(names.map(|name| value(name).unwrap_or_default())))
}
