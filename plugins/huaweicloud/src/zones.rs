//! Lists and finds the account's zones, and checks whether a zone is being served.

use portolan_plugin::{
    dns::Error,
    http::{Effect, present},
    names::{is_international, to_a_labels, without_dot},
};

use crate::{
    account::{Account, PAGE},
    client::Entry,
};

/// The enterprise project id that means "all projects". The vendor documents it only for its other services, so the DNS
/// service may refuse it or find nothing.
const ALL_PROJECTS: &str = "all_granted_eps";
/// How many seconds the result "this zone is being served" is cached.
const ANSWERS_FOR: u32 = 30;

/// One page of the account's zones.
#[derive(Default)]
pub(crate) struct Zones {
    pub(crate) zones: Vec<Entry>,
    /// The offset of the next page.
    pub(crate) next: Option<usize>,
}

/// A zone's name in the form that the Portolan daemon uses: ASCII (Punycode) labels, without a trailing dot.
pub(crate) fn name_of(zone: &Entry) -> String {
    to_a_labels(&without_dot(&zone.name))
}

/// Reads one page of the account's zones, starting at `offset`.
pub(crate) fn list(account: Account<'_>, offset: usize) -> Result<Zones, Error> {
    let project = account.client.enterprise_project_id.as_deref();
    if project.is_none() {
        let all = page(account, Some(ALL_PROJECTS), offset, None)?;
        if !all.zones.is_empty() {
            return Ok(all);
        }
    }
    page(account, project, offset, None)
}

/// Looks up a zone.
pub(crate) fn find(account: Account<'_>, name: &str) -> Result<Entry, Error> {
    let project = account.client.enterprise_project_id.as_deref();
    let zone = match find_in(account, project, name)? {
        None if project.is_none() => find_in(account, Some(ALL_PROJECTS), name)?,
        zone => zone,
    };
    let zone = zone.ok_or_else(|| {
        Error::NotFound(format!(
            "the account has no public zone {name} that this access key can see; if it belongs to an enterprise \
             project, check the setting `enterprise-project-id`"
        ))
    })?;
    let seconds = if outage(&zone).is_none() { ANSWERS_FOR } else { 0 };
    account.host.cache(name, "answers", seconds);
    Ok(zone)
}

/// Fails if the zone is paused or frozen, because then none of its records are served.
pub(crate) fn check_status(account: Account<'_>, name: &str) -> Result<(), Error> {
    if account.host.cached(name).is_some() {
        return Ok(());
    }
    let zone = find(account, name)?;
    let Some((state, remedy)) = outage(&zone) else {
        return Ok(());
    };
    Err(Error::Conflict(format!(
        "the zone {name} is {state} at Huawei Cloud ({}), so none of its names resolves; {remedy}",
        zone.status.unwrap_or_default()
    )))
}

/// If the zone is not being served, its state and the remedy.
fn outage(zone: &Entry) -> Option<(&'static str, &'static str)> {
    match zone.status.as_deref()? {
        "DISABLE" | "PENDING_DISABLE" => Some(("paused", "enable it in the console")),
        "FREEZE" | "PENDING_FREEZE" | "ILLEGAL" | "POLICE" => {
            Some(("frozen", "ask the vendor's support"))
        }
        _ => None,
    }
}

fn find_in(
    account: Account<'_>,
    project: Option<&str>,
    name: &str,
) -> Result<Option<Entry>, Error> {
    let mut offset = Some(0);
    while let Some(at) = offset {
        let page = page(account, project, at, Some(name))?;
        if let Some(zone) = page.zones.into_iter().find(|zone| name_of(zone) == name) {
            return Ok(Some(zone));
        }
        offset = page.next;
    }
    Ok(None)
}

/// The zones from this offset on: all of them, or at least those whose name contains `name`.
fn page(
    account: Account<'_>,
    project: Option<&str>,
    offset: usize,
    name: Option<&str>,
) -> Result<Zones, Error> {
    let what = match name {
        Some(name) => format!("looking for the zone {name}"),
        None => "listing the zones".to_owned(),
    };
    let filter = name.filter(|name| !is_international(name));
    let mut query = vec![("type", "public".to_owned())];
    query.extend(filter.map(|name| ("name", name.to_owned())));
    query.extend(project.map(|id| ("enterprise_project_id", id.to_owned())));
    let reply = match account.page(&["v2", "zones"], query, PAGE, offset, &what) {
        Err(Error::Invalid(_) | Error::Auth(_) | Error::NotFound(_))
            if project == Some(ALL_PROJECTS) =>
        {
            return Ok(Zones::default());
        }
        reply => reply?,
    };
    let zones = present(reply.zones, Effect::Read, &what)?;
    let total = present(reply.metadata, Effect::Read, &what)?.total_count;
    let after = offset + zones.len();
    let next = (after < total && !zones.is_empty()).then_some(after);
    Ok(Zones { zones, next })
}
