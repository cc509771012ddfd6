//! Identifies a record set from the path and query of a request.

use portolan_dns::{
    DomainName, InvalidField, InvalidValue, LineCode, RecordKey, RecordType, SetId, ZoneName,
};

/// Identifies one record set by the unparsed parts of a request's path and query.
#[derive(Debug, Clone, Default)]
pub struct SetAddress {
    pub zone: String,
    /// The record name: `@`, relative to the zone, or in full.
    pub name: String,
    /// The record type, such as `A`.
    pub rtype: String,
    /// The record set's ISP line. Empty means `default`.
    pub line: String,
    /// The set identifier, which is usually empty.
    pub set_id: String,
}

impl SetAddress {
    /// Parses the zone and the record key. An error names the field that is wrong.
    pub fn parse(&self) -> Result<(ZoneName, RecordKey), InvalidField> {
        let at = |field: &'static str| move |why: InvalidValue| InvalidField::new(field, why);
        let zone = ZoneName::parse(&self.zone).map_err(at("zone"))?;
        let line = match self.line.as_str() {
            "" => LineCode::default_line(),
            line => LineCode::parse(line).map_err(at("line"))?,
        };
        line.check_spelling().map_err(at("line"))?;
        let key = RecordKey {
            name: DomainName::in_zone(&self.name, &zone).map_err(at("name"))?,
            rtype: RecordType::parse(&self.rtype).map_err(at("type"))?,
            line,
            set_id: SetId::parse(&self.set_id).map_err(at("set_id"))?,
        };
        Ok((zone, key))
    }
}
