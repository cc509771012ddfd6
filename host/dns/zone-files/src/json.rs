//! Reads Portolan's own JSON: the answer of `GET …/records`, or only its list.

use portolan_dns::{DomainName, InvalidValue, RecordType, ZoneName};
use portolan_steering_store::records::RecordSpec;
use portolan_types::text::{MAX_TREE_BYTES, bounded_tree_bytes, tree_bytes};
use portolan_types::{Message, ToMessage as _, message};
use serde_json::Value;

use crate::DesiredSet;
use crate::file_records::{FileRecords, FileSet};
use crate::note::Place;
use crate::read::{MAX_ENTRIES, ReadOptions, too_many};
use crate::route53::read_route53;

pub(crate) fn read_json(text: &str, options: ReadOptions<'_>) -> Result<FileRecords, InvalidValue> {
    let zone = options.zone;
    if tree_bytes(text.as_bytes()) > MAX_TREE_BYTES {
        return Err(too_many());
    }
    if bounded_tree_bytes(text.as_bytes(), &[&["records"], &["ResourceRecordSets"]]).is_err() {
        return Err(message!(
            "import-json-many-values",
            "a part of this JSON has far more values than record sets have"
        )
        .into());
    }
    let document = serde_json::from_str::<Value>(text);
    let document = document.map_err(|error| message!("console-not-json", "not JSON: {error}"))?;
    if let Some(sets) = document["ResourceRecordSets"].as_array() {
        return read_route53(&document, sets, options);
    }
    let named = document["zone"].as_str();
    if let Some(other) = named.filter(|it| ZoneName::parse(it).as_ref() != Ok(zone)) {
        return Err(message!(
            "import-records-those-not",
            "its records are those of {other}, not of {zone}"
        )
        .into());
    }
    let items = document.as_array().or(document["records"].as_array());
    let items = items.ok_or(message!(
        "import-json-not-export-portolan",
        "this JSON is not an export of Portolan: it has no list `records`"
    ))?;
    if items.len() > MAX_ENTRIES {
        return Err(too_many());
    }
    let mut file = FileRecords { is_complete: named.is_some(), ..FileRecords::default() };
    for (index, item) in items.iter().enumerate() {
        let place = Place::Item(index);
        if let Err(reason) = add(&mut file, item, &place, options) {
            let name = item["name"].as_str();
            let name = name.and_then(|it| DomainName::in_zone(it, zone).ok());
            let rtype = item["type"].as_str();
            let rtype = rtype.and_then(|it| RecordType::parse(it).ok());
            file.problem(place.note(reason), (name, rtype));
        }
    }
    Ok(file.finish())
}

fn add(
    file: &mut FileRecords,
    item: &Value,
    place: &Place,
    options: ReadOptions<'_>,
) -> Result<(), Message> {
    let spec = serde_path_to_error::deserialize(item);
    let mut spec: RecordSpec = spec.map_err(Message::verbatim)?;
    if item.get("line").is_none() {
        spec.line = options.line.clone();
    }
    let desired = spec.check(options.zone).map_err(|it| it.to_message())?;
    if let Some(first) = file.sets.get(&desired.key) {
        let first = &first.place;
        return Err(message!(
            "import-name-type-line-set-id",
            "has the name, type, line and set_id of {first}; join their values"
        ));
    }
    let set = DesiredSet {
        ttl: desired.ttl.seconds(),
        values: desired.values,
        adopt: desired.adopt,
        attributes: desired.attributes,
    };
    let (place, was_cname) = (place.clone(), false);
    file.join(desired.key, FileSet { set, place, was_cname });
    Ok(())
}
