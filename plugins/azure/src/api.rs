//! The requests to the Azure DNS API, and the interpretation of its errors.

use portolan_plugin::{
    Host,
    dns::{Error, Outcome},
    http::{Effect, Method, Request, Response, encode, present},
    names::relative_name,
    oauth,
};
use serde_json::{Value, json};

use crate::account::Account;

const VERSION: &str = "api-version=2018-05-01";
/// The query for the first page of a whole zone. It sets `$top`, because pages otherwise have only 100 sets and each
/// request counts against a quota.
pub(crate) const LARGE_PAGES: &str = "api-version=2018-05-01&$top=1000";

/// The items of one page, and the query of the next.
pub(crate) type Page = (Vec<Value>, Option<String>);

/// Lists the zones of the configured resource group, or of the whole subscription.
pub(crate) fn zones(account: &Account, host: &dyn Host) -> Result<Vec<Value>, Error> {
    let url = account.zones_url(account.resource_group.as_deref());
    let page = |query: Option<&str>| list(account, host, &url, query, "listing the zones");
    let (mut all, mut next) = page(None)?;
    while let Some(query) = next {
        let (more, after) = page(Some(&query))?;
        all.extend(more);
        next = after;
    }
    Ok(all)
}

/// The API requests for one zone, during one plugin call.
pub(crate) struct ZoneApi<'a> {
    account: &'a Account,
    host: &'a dyn Host,
    zone: &'a str,
    url: String,
}

impl<'a> ZoneApi<'a> {
    pub(crate) fn new(
        account: &'a Account,
        host: &'a dyn Host,
        group: &str,
        zone: &'a str,
    ) -> Self {
        let url = format!("{}/{}", account.zones_url(Some(group)), encode(zone));
        Self { account, host, zone, url }
    }

    pub(crate) fn sets(&self, page: Option<&str>) -> Result<Page, Error> {
        let (url, what) = (format!("{}/recordsets", self.url), format!("reading {}", self.zone));
        list(self.account, self.host, &url, page, &what)
    }

    /// One record set, with its ETag. None if the zone does not have it.
    pub(crate) fn get(&self, name: &str, rtype: &str) -> Result<Option<Value>, Error> {
        let what = format!("reading {name} {rtype}");
        let response = self.send(self.request(Method::Get, name, rtype)?)?;
        if response.is_success() {
            let set: Value = response.json(&what)?;
            present(set["etag"].as_str(), Effect::Read, &what)?;
            return Ok(Some(set));
        }
        // Check the error code too: a missing zone or resource group also gives 404, with another code.
        match response.status() == 404 && details(&response)["code"] == "NotFound" {
            true => Ok(None),
            false => Err(refusal(&response, &what)),
        }
    }

    /// Replaces a set, or deletes it if there are no `properties`. The write is conditional on the ETag of `existing`,
    /// and is stale if the set has changed.
    pub(crate) fn write(
        &self,
        name: &str,
        rtype: &str,
        existing: Option<&Value>,
        properties: Option<Value>,
    ) -> Result<Outcome, Error> {
        let what = format!("changing {name} {rtype}");
        let request = match &properties {
            Some(properties) => {
                self.request(Method::Put, name, rtype)?.json(&json!({"properties": properties}))
            }
            None => self.request(Method::Delete, name, rtype)?,
        };
        let response = self.send(match existing.and_then(|it| it["etag"].as_str()) {
            Some(etag) => request.header("if-match", etag),
            None => request.header("if-none-match", "*"),
        })?;
        match response.status() {
            200 | 204 if properties.is_none() && response.text().trim().is_empty() => {
                Ok(Outcome::Applied)
            }
            200 | 201 => {
                let set: Value = response.json(&what)?;
                present(set["etag"].as_str(), Effect::Write, &what).map(|_| Outcome::Applied)
            }
            412 => Ok(Outcome::Stale),
            _ => Err(refusal(&response, &what)),
        }
    }

    fn request(&self, method: Method, name: &str, rtype: &str) -> Result<Request, Error> {
        let (rtype, name) = (encode(rtype), encode(relative_name(name, self.zone)?));
        Ok(Request::new(method, format!("{}/{rtype}/{name}?{VERSION}", self.url)))
    }

    fn send(&self, request: Request) -> Result<Response, Error> {
        oauth::send(self.host, self.account, request)
    }
}

fn list(
    account: &Account,
    host: &dyn Host,
    url: &str,
    page: Option<&str>,
    what: &str,
) -> Result<Page, Error> {
    let request = Request::new(Method::Get, format!("{url}?{}", page.unwrap_or(VERSION)));
    let response = oauth::send(host, account, request)?;
    if !response.is_success() {
        return Err(refusal(&response, what));
    }
    let mut reply: Value = response.json(what)?;
    let items = reply.get_mut("value").and_then(Value::as_array_mut);
    let items = present(items.map(std::mem::take), Effect::Read, what)?;
    // Use only the query of `nextLink`, so that the next request also goes to the configured endpoint.
    let next = match reply["nextLink"].as_str().filter(|it| !it.is_empty()) {
        Some(link) => Some(present(link.split_once('?'), Effect::Read, what)?.1.to_owned()),
        None => None,
    };
    Ok((items, next))
}

/// Extracts the error object from a response. The Resource Manager wraps it in `error`, but the DNS service behind it
/// does not.
fn details(response: &Response) -> Value {
    let reply: Value = response.json("").unwrap_or_default();
    reply.get("error").cloned().unwrap_or(reply)
}

fn refusal(response: &Response, what: &str) -> Error {
    let details = details(response);
    let (Some(code), Some(message)) = (details["code"].as_str(), details["message"].as_str())
    else {
        return response.error(what, &response.text());
    };
    let cause = details["details"][0]["code"].as_str().unwrap_or_default();
    match response.error(what, &format!("{code}: {message}")) {
        Error::Conflict(text) if cause.starts_with("MaximumNumberOf") => Error::Quota(text),
        Error::Conflict(text) if message.starts_with("Another operation is pending") => {
            Error::Transient(text)
        }
        error => error,
    }
}
