//! Translates Portolan's codes for regional lines (provinces, countries, continents) to a vendor's own: `CT-gd` is
//! `cn_telecom_guangdong` at Alibaba. Pure.
//!
//! Plugins read and write only their provider's line codes. Portolan records which sets it owns under those codes too.
//! The operator may write either `CT-gd` or the provider's code. Both give the same record set at the provider, so
//! switching between them changes nothing there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_types::{Message, message};

use crate::{Desired, InvalidValue, Line, LineCode, RecordKey, RecordSet, Refusal, at_name};

/// Maps Portolan's codes for regional lines, such as `CT-gd`, to a provider's own codes. If the map is empty, the
/// provider accepts Portolan's codes as they are. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct LineMap {
    own: Arc<BTreeMap<LineCode, LineCode>>,
    nested: Arc<BTreeMap<LineCode, LineCode>>,
}

/// The result of [`LineMap::translate`].
#[derive(Debug, Default)]
pub struct Translation {
    /// The ISP line codes that were translated. Each key is the DNS provider's own code, and its value is the Portolan
    /// code that it replaced, such as `CT-gd`.
    pub nested: BTreeMap<LineCode, LineCode>,
    /// The desired record sets that were removed because their ISP line cannot be translated to one of the provider's
    /// line codes.
    pub refused: Vec<Refusal>,
}

impl LineMap {
    /// Validates and builds the map. `codes` maps Portolan's code of each regional line, such as `CT-gd`, to the
    /// provider's code for it.
    pub fn new(codes: &BTreeMap<String, String>) -> Result<Self, InvalidValue> {
        let (mut own, mut nested) = (BTreeMap::new(), BTreeMap::new());
        for (line, code) in codes {
            let (line, code) = (LineCode::parse(line)?, LineCode::parse(code)?);
            if !line.is_nested() {
                return Err(
                    message!("record-not-nested-line", "`{line}` is not a nested line").into()
                );
            }
            let is_another_line = code != line && (code.is_known() || code.is_nested());
            if is_another_line || nested.insert(code.clone(), line.clone()).is_some() {
                return Err(message!(
                    "record-mean-both-another-line",
                    "`{code}` would mean both {line} and another line"
                )
                .into());
            }
            own.insert(line, code);
        }
        Ok(Self { own: own.into(), nested: nested.into() })
    }

    /// For each provider line in `lines` that has a Portolan code (such as `CT-gd`), appends a second entry with that
    /// code and the same label.
    pub fn add_lines(&self, lines: &mut Vec<Line>) {
        let nested = lines.iter().filter_map(|line| {
            Some(Line { code: self.alias(&line.code)?.clone(), label: line.label.clone() })
        });
        let nested: Vec<Line> = nested.collect();
        lines.extend(nested);
    }

    /// `sets` holds record sets under the DNS provider's own line codes. This adds a copy of each under Portolan's line
    /// code (such as `CT-gd`), so that both codes find it. The `key` field of the copy keeps the provider's code.
    pub fn add_aliases(&self, sets: &mut BTreeMap<RecordKey, RecordSet>) {
        let aliases = sets.values().filter_map(|set| {
            let key = on_line(&set.key, self.alias(&set.key.line)?);
            (!has_the_very_code(sets, &key)).then(|| (key, set.clone()))
        });
        let aliases: Vec<(RecordKey, RecordSet)> = aliases.collect();
        sets.extend(aliases);
    }

    /// Translates Portolan's ISP line codes to the DNS provider's codes, in `desired` and in `kept` (the record sets to
    /// leave unchanged). `sets` holds the existing record sets. `add_aliases` has listed some of them under a second
    /// key, and these duplicates are removed.
    pub fn translate(
        &self,
        desired: &mut Vec<Desired>,
        kept: &mut BTreeMap<RecordKey, Message>,
        sets: &mut BTreeMap<RecordKey, RecordSet>,
    ) -> Translation {
        let mut done = Translation::default();
        if self.own.is_empty() {
            return done;
        }
        sets.retain(|key, set| *key == set.key);
        let is_ours = |key: &RecordKey| key.line.is_nested() && !has_the_very_code(sets, key);
        let keys = desired.iter().map(|it| &it.key).chain(kept.keys());
        let taken = keys.filter(|key| self.alias(&key.line).is_some());
        let taken: BTreeSet<RecordKey> = taken.cloned().collect();
        let mut translate = |key: &RecordKey| {
            let Some(code) = self.own.get(&key.line) else {
                let parent = key.line.parent().unwrap_or_else(LineCode::default_line);
                return Err(message!(
                    "record-provider-no-line-use-wider",
                    "the provider has no line {line}; use a wider one, such as {parent}",
                    line = key.line
                ));
            };
            let theirs = on_line(key, code);
            if taken.contains(&theirs) {
                return Err(message!(
                    "record-provider-calls-line-own-here",
                    "the provider calls this line {code}, which has a record of its own here; use only one of the two"
                ));
            }
            done.nested.insert(code.clone(), key.line.clone());
            Ok(theirs)
        };
        let ours: Vec<RecordKey> = kept.keys().filter(|key| is_ours(key)).cloned().collect();
        for key in ours {
            if let Ok(theirs) = translate(&key) {
                let why = kept.remove(&key);
                kept.extend(why.map(|why| (theirs, why)));
            }
        }
        desired.retain_mut(|it| {
            if !is_ours(&it.key) {
                return true;
            }
            match translate(&it.key) {
                Ok(theirs) => it.key = theirs,
                Err(reason) => {
                    let key = it.key.clone();
                    done.refused.push(Refusal { key, reason });
                    return false;
                }
            }
            true
        });
        if !done.nested.is_empty() {
            desired.sort_by(|one, other| one.key.cmp(&other.key));
        }
        done
    }

    /// The key with its regional line code, such as `CT-gd`, replaced by the provider's own code; `None` if the
    /// provider has no code of its own for that line.
    pub fn own_key(&self, key: &RecordKey) -> Option<RecordKey> {
        Some(on_line(key, self.own.get(&key.line)?))
    }

    /// Translates the line in a record key from the provider's own code back to Portolan's, such as `CT-gd`, if there
    /// is one.
    pub fn nested_key(&self, key: &RecordKey, sets: &BTreeMap<RecordKey, RecordSet>) -> RecordKey {
        let nested = self.alias(&key.line).map(|line| on_line(key, line));
        let nested = nested.filter(|nested| !has_the_very_code(sets, nested));
        nested.unwrap_or_else(|| key.clone())
    }

    /// Portolan's code, such as `CT-gd`, for a provider's line code. `None` if there is none, or if both codes are the
    /// same.
    fn alias(&self, code: &LineCode) -> Option<&LineCode> {
        self.nested.get(code).filter(|line| *line != code)
    }
}

/// Whether the provider already has records with exactly this key's name and ISP line code. If so, the code names a
/// custom line of the account, such as one called `CT-gd`. It must then not be translated to another line code.
fn has_the_very_code(sets: &BTreeMap<RecordKey, RecordSet>, key: &RecordKey) -> bool {
    at_name(sets, &key.name).any(|(other, _)| other.line == key.line)
}

fn on_line(key: &RecordKey, line: &LineCode) -> RecordKey {
    RecordKey { line: line.clone(), ..key.clone() }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{DomainName, RecordType, RecordValue, SetId, Ttl};

    fn map(codes: Value) -> Result<LineMap, InvalidValue> {
        LineMap::new(&serde_json::from_value(codes).unwrap())
    }

    fn desired(line: &str) -> Desired {
        Desired {
            key: RecordKey {
                name: DomainName::parse("www.example.com").unwrap(),
                rtype: RecordType::parse("A").unwrap(),
                line: LineCode::parse(line).unwrap(),
                set_id: SetId::none(),
            },
            ttl: Ttl::new(60).unwrap(),
            values: vec![RecordValue::plain("192.0.2.1".to_owned())],
            adopt: false,
            attributes: Default::default(),
            carried: Default::default(),
            why: None,
        }
    }

    /// Translates Portolan's line codes to a test provider's codes. The inputs are space-separated line codes of the
    /// desired, the untouched and the existing record sets. The outputs are the line codes of the desired, the
    /// untouched and the refused sets.
    fn translated([wanted, kept, read]: [&str; 3]) -> [String; 3] {
        let map = map(json!({"CT-gd": "gd", "country-JP": "jp", "country-CU": "country-CU"}));
        let all = |lines: &str| lines.split_whitespace().map(desired).collect::<Vec<_>>();
        let mut wanted = all(wanted);
        let mut kept = all(kept).into_iter().map(|it| (it.key, Message::default())).collect();
        let read = all(read).into_iter().map(|it| (it.key.clone(), it.to_set()));
        let read: BTreeMap<RecordKey, RecordSet> = read.collect();
        let (map, mut sets) = (map.unwrap(), read.clone());
        map.add_aliases(&mut sets);
        let done = map.translate(&mut wanted, &mut kept, &mut sets);
        assert_eq!(sets, read);
        let keys: [Vec<RecordKey>; 3] = [
            wanted.into_iter().map(|it| it.key).collect(),
            kept.into_keys().collect(),
            done.refused.into_iter().map(|it| it.key).collect(),
        ];
        keys.map(|keys| keys.iter().map(|key| key.line.as_str()).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_set_has_one_key_at_the_provider_however_its_line_is_written() {
        for (given, expected) in [
            (["CT CT-gd default", "country-JP", "gd jp"], ["CT default gd", "jp", ""]),
            (["gd", "jp", "gd jp"], ["gd", "jp", ""]),
            (["CT-gd gd", "", "gd"], ["gd", "", "CT-gd"]),
            (["CT-gd", "gd", "gd"], ["", "gd", "CT-gd"]),
            (["CT-zj country-CU", "", ""], ["country-CU", "", "CT-zj"]),
            (["CT-gd CT-zj", "", "CT-gd CT-zj gd"], ["CT-gd CT-zj", "", ""]),
        ] {
            assert_eq!(translated(given), expected, "{given:?}");
        }
    }

    #[test]
    fn a_set_that_was_read_is_found_by_its_nested_line() {
        let set = desired("gd").to_set();
        let mut sets = BTreeMap::from([(set.key.clone(), set.clone())]);
        map(json!({"CT-gd": "gd"})).unwrap().add_aliases(&mut sets);
        assert_eq!(sets.get(&desired("CT-gd").key), Some(&set));
    }

    #[test]
    fn no_code_stands_for_two_lines() {
        for codes in [
            json!({"CT": "telecom"}),
            json!({"country-CU": "CU"}),
            json!({"CT-gd": "CT-zj"}),
            json!({"continent-NA": "NA", "country-NA": "NA"}),
        ] {
            assert!(map(codes.clone()).is_err(), "{codes}");
        }
    }
}
