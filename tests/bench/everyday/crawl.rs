//! Follows the links of the console, and times its pages.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use portolan_tests::Client;

use crate::median;

const ROUNDS: usize = 3;
/// How many addresses of one kind are opened. Addresses are of a kind if their paths and their parameters' names are.
const OF_A_KIND: usize = 2;

/// What one address takes.
pub(crate) struct Timed {
    pub(super) address: String,
    /// The median of the `rounds`.
    pub(crate) ms: f64,
    pub(super) rounds: Vec<f64>,
}

/// The slowest address of each path that links lead to, from the overview and from the `others`.
pub(crate) async fn slowest_by_path(client: &Client, others: &[&str]) -> BTreeMap<String, Timed> {
    let first = others.iter().chain(&["/ui/"]).map(ToString::to_string);
    let mut waiting: VecDeque<String> = first.collect();
    let mut taken = BTreeMap::<String, Vec<String>>::new();
    let mut slowest = BTreeMap::<String, Timed>::new();
    while let Some(address) = waiting.pop_front() {
        let (timed, html) = open(client, &address, "en").await;
        for link in links(&html) {
            let alike = taken.entry(kind_of(&link)).or_default();
            if alike.len() < OF_A_KIND && !alike.contains(&link) {
                alike.push(link.clone());
                waiting.push_back(link);
            }
        }
        let path = address.split('?').next().unwrap_or_default();
        if slowest.get(path).is_none_or(|known| known.ms < timed.ms) {
            slowest.insert(path.to_owned(), timed);
        }
    }
    slowest
}

/// The times of a page, and its HTML. A page that lacks a part would be quick for nothing, so that is an error.
pub(super) async fn open(client: &Client, address: &str, language: &str) -> (Timed, String) {
    let (headers, mut rounds, mut html) = ([("accept-language", language)], vec![], String::new());
    for _ in 0..ROUNDS {
        let began = Instant::now();
        let reply = client.send("GET", address, &headers, "").await.unwrap();
        rounds.push(began.elapsed().as_secs_f64() * 1e3);
        let is_whole = reply.status == 200 && !reply.body.contains("data-error");
        assert!(is_whole, "{address}: {} {}", reply.status, reply.body);
        html = reply.body;
    }
    let timed = Timed { address: address.to_owned(), ms: median(rounds.clone()), rounds };
    (timed, html)
}

/// The console's pages that a page links to. `nofollow` marks downloads, and pages that ask a provider.
fn links(html: &str) -> impl Iterator<Item = String> {
    html.split("<a ").skip(1).filter_map(|rest| {
        let tag = rest.split('>').next().filter(|it| !it.contains("nofollow"))?;
        let target = tag.split("href=\"").nth(1)?.split('"').next()?;
        let target = target.replace("&#x2f;", "/").replace("&amp;", "&");
        let target = target.split('#').next()?.to_owned();
        (target.starts_with("/ui/") || target.starts_with("/docs")).then_some(target)
    })
}

/// `/ui/dns/site name` for `/ui/dns/site?name=sh`. The offsets of all lists on a page count as one parameter, or each
/// of their combinations would be a kind.
fn kind_of(address: &str) -> String {
    let names = address.split(['?', '&']).filter_map(|it| it.split('=').next());
    let (offsets, mut names): (Vec<_>, Vec<_>) = names.partition(|it| it.ends_with("offset"));
    names.extend(offsets.first().map(|_| "offset"));
    names.join(" ")
}
