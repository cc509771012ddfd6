//! Which record set a request is about.

use portolan_dns::{
    DomainName, InvalidField, InvalidValue, LineCode, RecordKey, RecordType, SetId, ZoneName,
};

/// One record set, in the words of a request's path and query.
#[derive(Debug, Clone, Default)]
pub struct SetAddress {
    pub zone: String,
    /// Its name: `@`, relative to the zone, or in full.
    pub name: String,
    /// Its type.
    pub rtype: String,
    /// Its line; `default` if it is empty.
    pub line: String,
    /// Its set id, which is usually empty.
    pub set_id: String,
}

impl SetAddress {
    /// The zone and the key. An error names the part that is wrong.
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
