//! Computes the bars that show which shard owns which slots, either at present or before and after the slot migrations
//! of a rebalancing plan.

use std::ops::RangeInclusive;

use minijinja::value::Serde;
use minijinja::{Error, Value};
use serde::{Deserialize, Serialize};

use crate::render::typed;

const SLOTS: usize = 16_384;

#[derive(Deserialize)]
struct Shard {
    slot_ranges: Option<Vec<String>>,
}

/// A move of slots between two shards. `from` and `to` are shard indexes, or `None` for a shard that was removed.
#[derive(Deserialize)]
struct Move {
    slots: String,
    from: Option<usize>,
    to: Option<usize>,
    refused: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Bar {
    first: usize,
    count: usize,
    moves: bool,
}

/// `slot_map(shards)` or `slot_map(shards, moves, is_after)` in a template: the bars of each shard.
pub(crate) fn map(
    shards: &Value,
    moves: Option<Value>,
    is_after: Option<bool>,
) -> Result<Value, Error> {
    let shards: Vec<Shard> = typed(shards)?;
    let moves: Vec<Move> = moves.as_ref().map(typed).transpose()?.unwrap_or_default();
    let bars = bars(&shards, &moves, is_after == Some(true));
    Ok(Value::from(Serde(bars)))
}

/// Computes the bars that show each shard's slots before or after a rebalancing plan. For the slots that the plan
/// moves, the owner comes from the plan and not from the cluster. So both pictures stay the same while the plan is
/// applied.
fn bars(shards: &[Shard], moves: &[Move], is_after: bool) -> Vec<Vec<Bar>> {
    let mut slots = vec![(None, false); SLOTS];
    let mut assign = |text: &str, owner, moves| {
        if let Some(part) = range(text).and_then(|range| slots.get_mut(range)) {
            part.fill((owner, moves));
        }
    };
    for (index, shard) in shards.iter().enumerate() {
        for text in shard.slot_ranges.iter().flatten() {
            assign(text, Some(index), false);
        }
    }
    for step in moves.iter().filter(|step| step.refused.is_none()) {
        let owner = if is_after { step.to } else { step.from };
        assign(&step.slots, owner, true);
    }
    let mut bars = vec![Vec::new(); shards.len()];
    let mut first = 0;
    for run in slots.chunk_by(PartialEq::eq) {
        let ((owner, moves), count) = (run[0], run.len());
        if let Some(row) = owner.and_then(|index| bars.get_mut(index)) {
            row.push(Bar { first, count, moves });
        }
        first += count;
    }
    bars
}

/// Parses a slot range such as `5` or `1-9`.
pub(crate) fn range(text: &str) -> Option<RangeInclusive<usize>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_half_applied_plan_still_shows_its_original_before_and_after() {
        let shards = json!([{"slot_ranges": ["1-16383"]}, {"slot_ranges": ["0"]}]);
        let moves = json!([
            {"slots": "0-1", "from": 0, "to": 1},
            {"slots": "7", "from": 0, "to": 1, "refused": "excluded"},
        ]);
        let shards: Vec<Shard> = from_value(shards).unwrap();
        let moves: Vec<Move> = from_value(moves).unwrap();
        let bar = |first, count, moves| Bar { first, count, moves };
        let before = [vec![bar(0, 2, true), bar(2, 16_382, false)], vec![]];
        assert_eq!(bars(&shards, &moves, false), before);
        let after = [[bar(2, 16_382, false)], [bar(0, 2, true)]];
        assert_eq!(bars(&shards, &moves, true), after);
    }
}
