//! The option `steering.line`: the ISP line of the network from which a member runs its health checks.

use portolan_dns::LineCode;
use portolan_types::message;
use serde::de::Error as _;
use serde::{Deserialize as _, Deserializer};

/// Parses the option `steering.line`, accepting other spellings such as `ct`. `default` is refused, because no single
/// network represents all clients.
pub(crate) fn own_line<'de, D: Deserializer<'de>>(from: D) -> Result<Option<LineCode>, D::Error> {
    let Some(word) = Option::<String>::deserialize(from)? else {
        return Ok(None);
    };
    let line = LineCode::meant_by(&word).map_err(D::Error::custom)?;
    line.check_spelling().map_err(D::Error::custom)?;
    match line.is_default() {
        true => Err(D::Error::custom(message!(
            "dns-voters-decide-line-default-name",
            "the voters decide for the line `default`; name the line of this member's network, such as CT, or none"
        ))),
        false => Ok(Some(line)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use crate::SteeringOptions;

    #[test]
    fn line_option_accepts_aliases_and_explains_refusals() {
        let read = |line: &str| match from_value::<SteeringOptions>(json!({"line": line})) {
            Ok(options) => options.line.unwrap().to_string(),
            Err(error) => error.to_string(),
        };
        assert_eq!(["ct", "移动", "CT-gd"].map(read), ["CT", "CMCC", "CT-gd"]);
        assert!(read("default").starts_with("the voters decide"));
        assert!(read("CT:10").contains("is not a line"));
    }
}
