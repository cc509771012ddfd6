//! The requests to the Google Cloud DNS API, and the interpretation of its errors.

use portolan_plugin::{
    Host,
    dns::Error,
    http::{Effect, Method, Request, Response, encode, present},
    oauth,
};
use serde_json::{Value, json};

use crate::account::Account;

/// The items of one page, and the token of the next.
pub(crate) type Page = (Vec<Value>, Option<String>);

/// The API requests of one account, during one plugin call.
pub(crate) struct Api<'a> {
    pub(crate) account: &'a Account,
    pub(crate) host: &'a dyn Host,
}

impl Api<'_> {
    /// The managed zones of the project, or those of one DNS name.
    pub(crate) fn zones(&self, name: Option<&str>) -> Result<Vec<Value>, Error> {
        let what = format!("listing the zones of the project {}", self.account.project);
        all(&|page| {
            let url = format!("{}{}", self.account.zones_url, query("dnsName", name, page));
            self.list(url, "managedZones", &what)
        })
    }

    /// The record sets of a managed zone, or those of one name.
    pub(crate) fn rrsets(
        &self,
        managed: &str,
        name: Option<&str>,
        page: Option<&str>,
    ) -> Result<Page, Error> {
        let url = format!("{}/rrsets{}", self.url(managed), query("name", name, page));
        self.list(url, "rrsets", &format!("reading the managed zone {managed}"))
    }

    /// Applies deletions and additions atomically. Returns false if a set to delete no longer matches, or a set to add
    /// already exists.
    pub(crate) fn change(
        &self,
        managed: &str,
        deletions: Vec<&Value>,
        additions: Vec<&Value>,
    ) -> Result<bool, Error> {
        let what = format!("changing the managed zone {managed}");
        let request = Request::new(Method::Post, format!("{}/changes", self.url(managed)));
        let body = json!({"deletions": deletions, "additions": additions});
        let response = oauth::send(self.host, self.account, request.json(&body))?;
        if response.is_success() {
            let reply: Value = response.json(&what)?;
            return present(reply["id"].as_str(), Effect::Write, &what).map(|_| true);
        }
        match (response.status(), refusal(&response, &what)) {
            (412, _) => Ok(false),
            (409, error) if error.text().contains("alreadyExists") => Ok(false),
            (404, error) if error.text().contains("entity.change.deletions") => Ok(false),
            (_, error) => Err(error),
        }
    }

    fn url(&self, managed: &str) -> String {
        format!("{}/{}", self.account.zones_url, encode(managed))
    }

    fn list(&self, url: String, field: &str, what: &str) -> Result<Page, Error> {
        let response = oauth::send(self.host, self.account, Request::new(Method::Get, url))?;
        if !response.is_success() {
            return Err(refusal(&response, what));
        }
        let mut reply: Value = response.json(what)?;
        let is_list = reply["kind"].as_str().is_some_and(|it| it.ends_with("ListResponse"));
        let items = match reply.get_mut(field).map(Value::take) {
            Some(Value::Array(items)) => Some(items),
            // Google's APIs may leave an empty list out.
            None if is_list => Some(Vec::new()),
            _ => None,
        };
        let next = reply["nextPageToken"].as_str().filter(|it| !it.is_empty());
        Ok((present(items, Effect::Read, what)?, next.map(str::to_owned)))
    }
}

/// A callback that reads the page with the given token, or the first page without one.
type ReadPage<'a> = dyn Fn(Option<&str>) -> Result<Page, Error> + 'a;

/// Reads all pages of a list, and returns their items.
pub(crate) fn all(read: &ReadPage) -> Result<Vec<Value>, Error> {
    let (mut items, mut next) = read(None)?;
    while let Some(token) = next {
        let (more, after) = read(Some(&token))?;
        items.extend(more);
        next = after;
    }
    Ok(items)
}

/// Builds the query string of a list request. `filter` is the parameter that restricts the list to `name`.
fn query(filter: &str, name: Option<&str>, page: Option<&str>) -> String {
    let mut query = "?prettyPrint=false".to_owned();
    query.extend(name.map(|name| format!("&{filter}={}.", encode(name))));
    query.extend(page.map(|page| format!("&pageToken={}", encode(page))));
    query
}

fn refusal(response: &Response, what: &str) -> Error {
    let reply: Value = response.json(what).unwrap_or_default();
    let Some(message) = reply["error"]["message"].as_str() else {
        return response.error(what, &response.text());
    };
    let reason = reply["error"]["errors"][0]["reason"].as_str().unwrap_or("error");
    let error = response.error(what, &format!("{reason}: {message}"));
    let text = error.text().to_owned();
    // Classify the error by Google's `reason` field rather than by the HTTP status, because Google also uses status 403
    // for rate limits and quotas.
    match reason {
        "rateLimitExceeded" | "userRateLimitExceeded" => response.throttled(text),
        "quotaExceeded" | "dailyLimitExceeded" => Error::Quota(text),
        "cnameResourceRecordSetConflict" => Error::Conflict(text),
        _ => error,
    }
}
