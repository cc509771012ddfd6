//! Translates record sets between the service's form and ours.

use portolan_plugin::attributes::Restriction;
use portolan_plugin::{
    content::all::{canonical, with_dots},
    dns::{RecordKey, RecordSet, RecordValue},
    names::with_dot,
    sets::DEFAULT_LINE,
};

use crate::{
    escape::{name_from_service, strings_from_service, strings_to_service},
    line::Place,
    xml::{Element, escape},
};

/// The managed types: all of the service's except SOA, which the service manages itself, and SPF, which
/// is obsolete (RFC 7208).
pub(crate) const RECORD_TYPES: [&str; 15] = [
    "A", "AAAA", "CAA", "CNAME", "DS", "HTTPS", "MX", "NAPTR", "NS", "PTR", "SRV", "SSHFP", "SVCB",
    "TLSA", "TXT",
];

/// How the service chooses among the sets of a name and type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Routing {
    /// Route 53's simple routing policy: the name and type have only one record set.
    Simple,
    /// Geolocation routing. The client's location corresponds to a line.
    Geo { line: String, id: String },
    /// A routing policy that the plugin does not manage: weighted, latency, failover or IP-based.
    Other,
}

/// A resource record set of the service, read or to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RrSet {
    /// The set's domain name, in the daemon's spelling.
    pub(crate) name: String,
    pub(crate) rtype: String,
    pub(crate) routing: Routing,
    pub(crate) ttl: u32,
    /// The set's values in the service's spelling, because a deletion must repeat them exactly.
    pub(crate) values: Vec<String>,
    /// Whether the set has plain values only: no alias target, health check or traffic policy.
    pub(crate) is_plain: bool,
    /// The `SetIdentifier` and the alias target of a set that was read from the service.
    pub(crate) id: Option<String>,
    pub(crate) alias: Option<String>,
}

impl Routing {
    /// The routing of a new set for the clients of a line.
    pub(crate) fn by_place(line: &str) -> Self {
        Self::Geo { line: line.to_owned(), id: line.to_owned() }
    }
}

impl RrSet {
    /// Parses a set, or returns `None` if the element lacks a required part.
    pub(crate) fn parse(element: &Element) -> Option<Self> {
        let (mut id, mut place, mut is_plain, mut is_other) = (None, None, true, false);
        for child in &element.children {
            match child.name.as_str() {
                "Name" | "Type" | "TTL" | "ResourceRecords" => {}
                "SetIdentifier" => id = Some(child.text.clone()),
                "GeoLocation" => place = Place::of(child, "").line(),
                "AliasTarget" | "HealthCheckId" | "TrafficPolicyInstanceId" => is_plain = false,
                // Treat a set with unknown elements as unmanaged, because they could not be written back.
                _ => is_other = true,
            }
        }
        let routing = match (is_other, id, place) {
            (false, None, None) => Routing::Simple,
            (false, Some(id), Some(line)) => Routing::Geo { line, id },
            _ => Routing::Other,
        };
        let ttl = element.text_of("TTL").and_then(|ttl| ttl.parse().ok());
        let records = element.child("ResourceRecords");
        let values = records.map_or(&[][..], |records| &records.children);
        let values: Vec<String> = values
            .iter()
            .map(|record| record.text_of("Value").map(str::to_owned))
            .collect::<Option<_>>()?;
        Some(Self {
            name: name_from_service(element.text_of("Name")?),
            rtype: element.text_of("Type")?.to_owned(),
            routing,
            id: element.text_of("SetIdentifier").map(str::to_owned),
            alias: element
                .child("AliasTarget")
                .and_then(|it| it.text_of("DNSName"))
                .map(name_from_service),
            is_plain: is_plain && ttl.is_some() && !values.is_empty(),
            ttl: ttl.unwrap_or_default(),
            values,
        })
    }

    /// Converts a desired record set to the form that Route 53's API uses.
    pub(crate) fn of(set: &RecordSet, routing: Routing) -> Self {
        let rtype = &set.key.rtype;
        let content = |value: &RecordValue| to_service(rtype, &value.content);
        Self {
            name: set.key.name.clone(),
            rtype: rtype.clone(),
            routing,
            ttl: set.ttl,
            values: set.values.iter().map(content).collect(),
            is_plain: true,
            id: None,
            alias: None,
        }
    }

    /// The line of the set, or `None` if it has none.
    pub(crate) fn line(&self) -> Option<&str> {
        match &self.routing {
            Routing::Simple => Some(DEFAULT_LINE),
            Routing::Geo { line, .. } => Some(line),
            Routing::Other => None,
        }
    }

    /// Whether the plugin can manage this set: plain values, simple or geolocation routing, and a supported type and
    /// name.
    pub(crate) fn is_managed(&self) -> bool {
        self.is_plain
            && self.routing != Routing::Other
            && RECORD_TYPES.contains(&self.rtype.as_str())
            // Names with escapes are not supported.
            && !self.name.contains('\\')
    }

    /// Whether the set has this key.
    pub(crate) fn has_key(&self, key: &RecordKey) -> bool {
        self.name == key.name
            && self.rtype == key.rtype
            && self.line() == Some(&key.line)
            && key.set_id.is_empty()
    }

    /// Converts the set to the SDK's form. `None` if it is not managed.
    pub(crate) fn set(&self) -> Option<RecordSet> {
        if !self.is_managed() {
            return None;
        }
        let value = |value: &String| RecordValue::new(from_service(&self.rtype, value));
        let values = self.values.iter().map(value).collect();
        let key = RecordKey::new(self.name.clone(), self.rtype.clone(), self.line()?);
        Some(RecordSet {
            // Keep Route 53's `SetIdentifier` of the record set in `extras`, even if another tool chose that
            // identifier.
            extras: match &self.routing {
                Routing::Geo { id, .. } => id.clone(),
                Routing::Simple | Routing::Other => String::new(),
            },
            ..RecordSet::new(key, self.ttl, values)
        })
    }

    /// Converts the set for the result of `read`. Unmanaged sets are included as restricted, because clients do get
    /// answers from them.
    pub(crate) fn shown(&self) -> Option<RecordSet> {
        if self.is_plain && self.routing != Routing::Other
            || !RECORD_TYPES.contains(&self.rtype.as_str())
        {
            return self.set();
        }
        let mut key = RecordKey::new(
            self.name.clone(),
            self.rtype.clone(),
            self.line().unwrap_or(DEFAULT_LINE),
        );
        key.set_id = self.id.clone().filter(|_| self.line().is_none()).unwrap_or_default();
        let reason = match &self.alias {
            Some(target) => format!("is an alias of {target}"),
            None => "has a routing policy or a health check of Route 53".to_owned(),
        };
        let contents =
            self.values.iter().map(|it| from_service(&self.rtype, it)).chain(self.alias.clone());
        let set = RecordSet::new(key, self.ttl, contents.map(RecordValue::new).collect());
        Some(set.restricted(Some(Restriction::Alias(reason))))
    }

    /// The number of characters in the set's values, which counts towards the limit of a request.
    pub(crate) fn characters(&self) -> usize {
        let lengths = self.values.iter().map(|value| value.chars().count());
        lengths.sum()
    }

    /// Builds the XML `Change` element that creates or deletes this record set in a Route 53 batch. The API prescribes
    /// the order of its children.
    pub(crate) fn change(&self, action: &str) -> String {
        let mut change = format!(
            "<Change><Action>{action}</Action><ResourceRecordSet><Name>{}</Name><Type>{}</Type>",
            escape(&with_dot(&self.name)),
            self.rtype
        );
        let mut put = |name: &str, text: &str| {
            change.push_str(&format!("<{name}>{}</{name}>", escape(text)));
        };
        if let Routing::Geo { line, id } = &self.routing {
            put("SetIdentifier", id);
            change.push_str("<GeoLocation>");
            let place = Place::of_line(line);
            let part = |name: &str, code: Option<&str>| {
                code.map_or(String::new(), |code| format!("<{name}>{code}</{name}>"))
            };
            if let Some(place) = place {
                change.push_str(&part("ContinentCode", place.continent));
                change.push_str(&part("CountryCode", place.country));
                change.push_str(&part("SubdivisionCode", place.subdivision));
            }
            change.push_str("</GeoLocation>");
        }
        change.push_str(&format!("<TTL>{}</TTL><ResourceRecords>", self.ttl));
        for value in &self.values {
            change.push_str(&format!(
                "<ResourceRecord><Value>{}</Value></ResourceRecord>",
                escape(value)
            ));
        }
        change.push_str("</ResourceRecords></ResourceRecordSet></Change>");
        change
    }
}

/// Converts a record value from Route 53's spelling to Portolan's canonical form.
fn from_service(rtype: &str, value: &str) -> String {
    let value = strings_from_service(value);
    canonical(rtype, &value).unwrap_or(value)
}

/// Converts a record's content from canonical form to the form that Route 53 uses.
pub(crate) fn to_service(rtype: &str, content: &str) -> String {
    strings_to_service(&with_dots(rtype, content))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::parse;

    fn read(inside: &str) -> RrSet {
        let text = format!(
            "<ResourceRecordSet><Name>\\052.Example.com.</Name>{inside}</ResourceRecordSet>"
        );
        RrSet::parse(&parse(&text).unwrap()).unwrap()
    }

    const VALUE: &str = "<TTL>60</TTL><ResourceRecords><ResourceRecord><Value>192.0.2.1</Value></ResourceRecord></ResourceRecords>";

    #[test]
    fn simple_and_geolocation_sets_map_to_lines() {
        let simple = read(&format!("<Type>A</Type>{VALUE}")).set().unwrap();
        assert_eq!(
            (simple.key.name.as_str(), simple.key.line.as_str()),
            ("*.example.com", "default")
        );
        assert_eq!((simple.ttl, simple.extras.as_str()), (60, ""));

        let place = "<SetIdentifier>a&amp;b</SetIdentifier><GeoLocation><CountryCode>CN</CountryCode></GeoLocation>";
        let geo = read(&format!("<Type>A</Type>{place}{VALUE}"));
        let set = geo.set().unwrap();
        assert_eq!((set.key.line.as_str(), set.extras.as_str()), ("country-CN", "a&b"));
        assert_eq!(
            geo.change("DELETE"),
            format!(
                "<Change><Action>DELETE</Action><ResourceRecordSet><Name>*.example.com.</Name><Type>A</Type>\
                 {place}{VALUE}</ResourceRecordSet></Change>"
            )
        );
    }

    #[test]
    fn sets_with_unmanaged_features_are_left_out() {
        let id = "<SetIdentifier>x</SetIdentifier>";
        let geo = "<GeoLocation><CountryCode>CN</CountryCode></GeoLocation>";
        for inside in [
            format!("<Type>A</Type>{id}<Weight>1</Weight>{VALUE}"),
            format!("<Type>A</Type>{id}<Region>eu-west-1</Region>{VALUE}"),
            format!("<Type>A</Type>{id}<Failover>PRIMARY</Failover>{VALUE}"),
            format!("<Type>A</Type>{id}<MultiValueAnswer>true</MultiValueAnswer>{VALUE}"),
            format!("<Type>A</Type>{id}<SomethingNew/>{VALUE}"),
            format!("<Type>A</Type>{id}{geo}{VALUE}<HealthCheckId>h</HealthCheckId>"),
            format!("<Type>A</Type>{VALUE}<TrafficPolicyInstanceId>t</TrafficPolicyInstanceId>"),
            "<Type>A</Type><AliasTarget><DNSName>a</DNSName></AliasTarget>".to_owned(),
            format!("<Type>SOA</Type>{VALUE}"),
        ] {
            assert_eq!(read(&inside).set(), None, "{inside}");
        }
    }

    #[test]
    fn record_contents_round_trip() {
        for (rtype, ours, theirs) in [
            ("A", "192.0.2.1", "192.0.2.1"),
            ("CNAME", "a.example.net", "a.example.net."),
            ("MX", "10 mail.example.com", "10 mail.example.com."),
            ("CAA", "0 issue \"ca.example\\009\"", "0 issue \"ca.example\\011\""),
            ("TXT", r#""\195\169" "b""#, r#""\303\251" "b""#),
        ] {
            assert_eq!(to_service(rtype, ours), theirs);
            assert_eq!(from_service(rtype, theirs), ours);
        }
        assert_eq!(from_service("CNAME", "A.example.net"), "a.example.net");
    }
}
