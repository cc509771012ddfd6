//! Interprets the vendor-specific parts of zone files from Cloudflare and Route 53. Pure.

use std::collections::BTreeSet;

use portolan_dns::{AttributeValue, Attributes};
use portolan_rdata::Words;
use portolan_rdata::zonefile::Entry;
use portolan_types::{Message, message};

/// The TTL that Cloudflare writes for "automatic".
pub(super) const AUTOMATIC: u32 = 1;
/// The TTL that Cloudflare serves for "automatic", in seconds.
pub(super) const AUTOMATIC_SECONDS: u32 = 300;

/// Whether this entry of a zone file shows that the file was exported from Cloudflare.
pub(super) fn is_of_cloudflare(entry: &Entry<'_>) -> bool {
    let Entry::Record(record, comment) = entry else {
        return false;
    };
    let is_its_soa = record.rtype == "SOA" && record.content.contains(".ns.cloudflare.com");
    is_its_soa || comment.contains("cf_tags=")
}

/// Whether a name server belongs to a known DNS vendor, and so no longer serves a zone that moves away from that
/// vendor.
pub(super) fn is_vendors_server(host: &str) -> bool {
    #[rustfmt::skip]
    const VENDORS: &[&str] = &[
        "alidns", "hichina", "dnspod", "dnsv1", "dnsv2", "dnsv3", "dnsv4", "dnsv5", "huaweicloud-dns", "bdydns",
        "jdgslb", "volcengine-dns", "myhostadmin", "cloudflare", "awsdns", "azure-dns", "googledomains",
        "digitalocean", "hetzner", "first-ns", "second-ns", "domaincontrol", "registrar-servers", "gandi", "ovh",
        "linode", "dnsimple", "nsone",
    ];
    // Route 53 numbers its domains: `awsdns-07`.
    let is_vendor = |label: &str| VENDORS.contains(&label) || label.starts_with("awsdns-");
    host.split('.').skip(1).any(is_vendor)
}

/// The attributes in a comment of Cloudflare's export: `the shop cf_tags=team:web,cf-proxied:true`. A record without
/// tags has only its comment, so that counts if the file `is_of_cloudflare`.
pub(super) fn attributes_of_cloudflare(
    comment: &str,
    is_of_cloudflare: bool,
) -> Result<Attributes, Message> {
    let untagged = is_of_cloudflare.then_some((comment, ""));
    let Some((text, tags)) = comment.split_once("cf_tags=").or(untagged) else {
        return Ok(Attributes::default());
    };
    let (mut all, mut own) = (Attributes::default(), BTreeSet::new());
    let mut set = |name: &str, value| drop(all.0.insert(name.to_owned(), value));
    // Split a record's list of Cloudflare tags only at separators that are outside quotation marks.
    let unquoted = |separators: &'static str| {
        let mut is_quoted = false;
        move |it: char| {
            is_quoted ^= it == '"';
            separators.contains(it) && !is_quoted
        }
    };
    // A semicolon begins a remark that someone has added to the file, unless a `cf-` tag follows it.
    let remarked = tags
        .split_once(unquoted(";"))
        .filter(|(_, rest)| !rest.to_ascii_lowercase().contains("cf-"));
    let tags = remarked.map_or(tags, |(tags, _)| tags).split(unquoted(",;"));
    for tag in tags.map(str::trim).filter(|it| !it.is_empty()) {
        let switch =
            |value: &str| {
                value.trim().parse().map(AttributeValue::Boolean).map_err(|_| {
                    message!("import-switch-unclear", "`{tag}` is neither true nor false")
                })
            };
        let lowercase = tag.to_ascii_lowercase();
        match lowercase.split_once(':').unwrap_or((&lowercase, "true")) {
            ("cf-proxied", value) => set("proxied", switch(value)?),
            ("cf-flatten-cname", value) => set("flatten_cname", switch(value)?),
            _ => drop(own.insert(tag.replace('"', ""))),
        }
    }
    let others = [
        ("comment", AttributeValue::Text(text.trim().to_owned())),
        ("tags", AttributeValue::Texts(own)),
    ];
    for (name, value) in others.into_iter().filter(|it| it.1.is_set()) {
        set(name, value);
    }
    Ok(all)
}

/// A Route 53 routing policy that can be represented in one of Portolan's record sets.
#[derive(Debug)]
pub(super) struct Routing<'a> {
    pub(super) weight: Option<u32>,
    /// The set identifier that distinguishes Route 53's sets at one name.
    pub(super) identifier: &'a str,
    pub(super) has_health_check: bool,
}

/// Parses the Route 53 routing policy in a comment of cli53: `AWS routing="WEIGHTED" weight=9 identifier="blue"`. Fails
/// for a policy that a record set cannot express, because all of its values would then be served to everybody.
pub(super) fn routing(comment: &str) -> Result<Option<Routing<'_>>, Message> {
    let Some(fields) = comment.strip_prefix("AWS ") else {
        return Ok(None);
    };
    let field = |name: &str| {
        let mut words = Words::of(fields);
        let mut words = std::iter::from_fn(|| words.word().ok()?);
        let value = words.find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        value.map(|value| value.trim_matches('"'))
    };
    let weight = match field("routing") {
        None => return Ok(None),
        Some("WEIGHTED") => {
            let weight = field("weight").and_then(|weight| weight.parse().ok());
            Some(weight.ok_or(message!(
                "import-route-routing-weighted-no-weight",
                "has Route 53's routing WEIGHTED, and no weight"
            ))?)
        }
        Some("MULTIVALUE") => None,
        // The country code `*` is Route 53's default location, which a plain record set can express.
        Some("GEOLOCATION") if field("countryCode") == Some("*") => None,
        Some(policy) => {
            return Err(message!(
                "import-route-routing-record-set-cannot",
                "has Route 53's routing {policy}, which a record set cannot express; use a service, or lines"
            ));
        }
    };
    Ok(Some(Routing {
        weight,
        identifier: field("identifier").unwrap_or_default(),
        has_health_check: field("healthCheckId").is_some(),
    }))
}
