//! Reads the output of `aws route53 list-resource-record-sets`. Routing policies are interpreted as in the zone files
//! of cli53.

use portolan_dns::InvalidValue;
use portolan_rdata::zonefile::{Entry, Problem, Record};
use portolan_types::message;
use serde_json::Value;

use crate::file_records::FileRecords;
use crate::note::Place;
use crate::read::{ImportContext, MAX_ENTRIES, ReadOptions, too_many};
use crate::table::whole_number;
use crate::zone_file::read_entries;

/// For each Route 53 routing policy, the JSON field that indicates it and the policy's name.
const POLICIES: [(&str, &str); 7] = [
    ("Weight", "WEIGHTED"),
    ("MultiValueAnswer", "MULTIVALUE"),
    ("GeoLocation", "GEOLOCATION"),
    ("Failover", "FAILOVER"),
    ("Region", "LATENCY"),
    ("GeoProximityLocation", "GEOPROXIMITY"),
    ("CidrRoutingConfig", "CIDR"),
];

pub(crate) fn read_route53(
    document: &Value,
    sets: &[Value],
    options: ReadOptions<'_>,
) -> Result<FileRecords, InvalidValue> {
    if document["IsTruncated"] == true || document["NextToken"].is_string() {
        return Err(message!(
            "import-only-one-page-route-list",
            "this is only one page of Route 53's list; save it again without `--max-items`"
        )
        .into());
    }
    if sets.len() > MAX_ENTRIES {
        return Err(too_many());
    }
    let routings = Vec::from_iter(sets.iter().map(routing));
    let mut entries = Vec::new();
    for (line, (set, routing)) in sets.iter().zip(&routings).enumerate() {
        let name = set["Name"].as_str().map(|it| decimal(it.strip_suffix('.').unwrap_or(it)));
        let rtype = set["Type"].as_str().map(str::to_owned);
        match records(line, name.as_deref().zip(rtype.as_deref()), set) {
            Ok(records) => entries.extend(records.into_iter().map(|it| Entry::Record(it, routing))),
            Err(reason) => {
                let problem = Problem { line, reason: reason.to_owned() };
                entries.push(Entry::Problem { problem, name, rtype });
            }
        }
    }
    Ok(read_entries(entries, Place::Item, options, ImportContext::default()))
}

fn records(
    line: usize,
    key: Option<(&str, &str)>,
    set: &Value,
) -> Result<Vec<Record>, &'static str> {
    const INCOMPLETE: &str = "lacks its `Name`, `Type`, `TTL` or `ResourceRecords`";
    if set["AliasTarget"].is_object() {
        return Err(
            "is an alias of Route 53, which only Route 53 resolves; write a CNAME or an ALIAS instead",
        );
    }
    let record = |value: &Value| {
        let (name, rtype) = key?;
        Some(Record {
            line,
            name: name.to_owned(),
            rtype: rtype.to_owned(),
            ttl: number(&set["TTL"])?,
            content: decimal(value["Value"].as_str()?),
        })
    };
    let values = set["ResourceRecords"].as_array().filter(|it| !it.is_empty());
    values.and_then(|it| it.iter().map(record).collect()).ok_or(INCOMPLETE)
}

/// Reads a whole number that may also be a JSON string, as tools that convert Route 53's list write it.
fn number(value: &Value) -> Option<u32> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    whole_number(text.trim()).ok()
}

/// The routing policy of a set, written as the comment that cli53 puts in zone files.
fn routing(set: &Value) -> String {
    let Some((_, policy)) = POLICIES.iter().find(|(field, _)| !set[field].is_null()) else {
        return String::new();
    };
    let weight = number(&set["Weight"]).map_or_else(|| set["Weight"].clone(), Value::from);
    let fields = [
        ("weight", &weight),
        ("identifier", &set["SetIdentifier"]),
        ("countryCode", &set["GeoLocation"]["CountryCode"]),
        ("healthCheckId", &set["HealthCheckId"]),
    ];
    let given = fields.iter().filter(|(_, value)| !value.is_null());
    given.fold(format!("AWS routing={policy}"), |text, (name, value)| {
        format!("{text} {name}={value}")
    })
}

/// Converts Route 53's octal escapes to the decimal escapes of zone files.
fn decimal(mut text: &str) -> String {
    let mut converted = String::new();
    while let Some((before, after)) = text.split_once('\\') {
        let octet = after.get(..3).and_then(|it| u8::from_str_radix(it, 8).ok());
        let length = octet.map_or(after.chars().next().map_or(0, char::len_utf8), |_| 3);
        let escape = octet.map_or(after[..length].to_owned(), |it| format!("{it:03}"));
        converted.extend([before, "\\", &escape]);
        text = &after[length..];
    }
    converted + text
}
