//! Moves one range from the shard with the most slots to the one with the fewest. wit/policy.wit has the rules.
//!
//! A policy has no clock and no randomness. That rules out `std::time`, and `HashMap`, which seeds itself.

use std::collections::BTreeSet;

use exports::portolan::migration::policy::{
    Budget, Description, Error, Guest, Move, Node, Plan, Role, Shard, SlotRange, Snapshot, Trigger,
};
use serde::Deserialize;

wit_bindgen::generate!({ world: "migration-policy", generate_all });
export!(Policy);

struct Policy;

#[derive(Deserialize)]
struct Settings {
    tolerance: Option<u32>,
}

impl Guest for Policy {
    fn describe() -> Description {
        Description {
            summary: "Evens out the two shards that differ most.".into(),
            score: "the difference between them, in slots".into(),
            triggers: vec![Trigger::Manual, Trigger::ScaleOut],
            // Name the metrics that the policy needs. Without any, `snapshot.statistics` is empty.
            metrics: Vec::new(),
        }
    }

    fn validate(settings: String) -> Result<(), Error> {
        parse(&settings).map(drop)
    }

    fn propose(snapshot: Snapshot, settings: String, budget: Budget) -> Result<Plan, Error> {
        let tolerance = parse(&settings)?.tolerance.unwrap_or(1);
        if !snapshot.active.is_empty() {
            return Ok(nothing(0, "slots are moving"));
        }
        let mut shards: Vec<&Shard> = snapshot.shards.iter().collect();
        shards.retain(|shard| takes_part(&snapshot, shard));
        shards.sort_by_key(|shard| size(shard));
        let [fewest, .., most] = shards[..] else {
            return Ok(nothing(0, "fewer than two shards can take part"));
        };
        let gap = size(most) - size(fewest);
        if gap <= tolerance {
            return Ok(nothing(gap, "the shards are even"));
        }
        if is_full(&snapshot, fewest) {
            return Ok(nothing(gap, "the shard with the fewest slots is full"));
        }

        let per_move = snapshot.limits.max_slots_per_move.unwrap_or(gap);
        let limit = (gap / 2).min(budget.max_slots).min(per_move);
        let free = movable(&snapshot, most);
        let first = free.first().copied().unwrap_or_default();
        let run = (first..).take_while(|slot| free.contains(slot));
        let Some(last) = run
            .take(limit as usize)
            .last()
            .filter(|_| budget.max_moves > 0)
        else {
            return Ok(nothing(gap, "no slot may move now"));
        };

        let gain = 2.0 * f64::from(last - first + 1);
        let text = format!(
            "shard {} has {gap} slots more than shard {}",
            most.index, fewest.index
        );
        Ok(Plan {
            moves: vec![Move {
                range: SlotRange { first, last },
                from_shard: most.id,
                to_shard: fewest.id,
                priority: 1,
                reason: "uneven".into(),
                text,
                expected_gain: gain,
                estimated_bytes: None,
            }],
            score_before: gap.into(),
            score_after: f64::from(gap) - gain,
            nothing_to_do: Vec::new(),
            rejected: Vec::new(),
            node_changes: Vec::new(),
            evens_out: None,
        })
    }
}

fn parse(settings: &str) -> Result<Settings, Error> {
    serde_json::from_str(settings).map_err(|error| Error::Invalid(error.to_string()))
}

fn master<'a>(snapshot: &'a Snapshot, shard: &Shard) -> Option<&'a Node> {
    let mut nodes = snapshot.nodes.iter();
    nodes.find(|node| node.shard == shard.id && node.role == Role::Master)
}

fn takes_part(snapshot: &Snapshot, shard: &Shard) -> bool {
    shard.weight > 0 && !shard.draining && master(snapshot, shard).is_some_and(|it| it.reachable)
}

fn is_full(snapshot: &Snapshot, shard: &Shard) -> bool {
    let (Some(percent), Some(node)) = (snapshot.limits.max_fill_percent, master(snapshot, shard))
    else {
        return false;
    };
    let known = [
        node.disk_used.zip(node.disk_total),
        node.memory_used.zip(node.memory_total),
    ];
    let mut known = known.into_iter().flatten();
    known.any(|(used, total)| total > 0 && used * 100 >= total * u64::from(percent))
}

/// The slots of a shard that are neither excluded nor cooling down after a move.
fn movable(snapshot: &Snapshot, shard: &Shard) -> BTreeSet<u16> {
    let now = snapshot.sampled_at_ms + snapshot.sample_age_ms;
    let recent = snapshot.recent.iter();
    let cooling = recent.filter(|it| it.ended_at_ms + snapshot.limits.cool_down_ms > now);
    let fixed = cooling.map(|it| &it.range).chain(&snapshot.excluded);
    let fixed: BTreeSet<u16> = slots(fixed).collect();
    slots(&shard.slots)
        .filter(|slot| !fixed.contains(slot))
        .collect()
}

fn size(shard: &Shard) -> u32 {
    slots(&shard.slots).count() as u32
}

fn slots<'a>(ranges: impl IntoIterator<Item = &'a SlotRange>) -> impl Iterator<Item = u16> {
    ranges
        .into_iter()
        .flat_map(|range| range.first..=range.last)
}

fn nothing(score: u32, reason: &str) -> Plan {
    Plan {
        moves: Vec::new(),
        score_before: score.into(),
        score_after: score.into(),
        nothing_to_do: vec![reason.into()],
        rejected: Vec::new(),
        node_changes: Vec::new(),
        evens_out: None,
    }
}
