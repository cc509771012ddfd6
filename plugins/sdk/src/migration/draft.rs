//! A plan under construction.

use super::{Budget, Move, Plan, Rejected, SlotMap, SlotRange};

/// The maximum number of rejected moves that a plan lists.
const MOST_REJECTED: usize = 100;

/// A rebalancing plan under construction. It collects slot moves, and keeps them within the plan's limits on moves,
/// slots and bytes.
#[derive(Clone)]
pub struct Draft {
    moves_left: usize,
    slots_left: usize,
    bytes_left: Option<u64>,
    slots_per_move: usize,
    moves: Vec<Move>,
    rejected: Vec<Rejected>,
}

/// Why a move is proposed.
pub struct Why {
    /// The move's priority. Moves with a higher priority run first.
    pub priority: u32,
    /// A short, stable code for the reason, such as `drain`.
    pub code: &'static str,
    /// The reason in a sentence, with numbers.
    pub text: String,
    /// By how much the move lowers the plan's score, which measures how far the cluster is from the policy's goal.
    pub gain: f64,
}

impl Draft {
    /// An empty plan.
    pub fn new(map: &SlotMap, budget: &Budget) -> Self {
        let per_move = map.snapshot().limits.max_slots_per_move;
        Self {
            moves_left: budget.max_moves as usize,
            slots_left: budget.max_slots as usize,
            bytes_left: budget.max_bytes,
            slots_per_move: per_move.map_or(usize::MAX, |most| most as usize),
            moves: Vec::new(),
            rejected: Vec::new(),
        }
    }

    /// The most slots that the next move of this rebalancing plan may take. 0 once the plan's budget of moves or slots
    /// is used up.
    pub fn room(&self) -> usize {
        if self.moves_left == 0 {
            return 0;
        }
        self.slots_left.min(self.slots_per_move)
    }

    /// Whether moving this slot range fits into the number of bytes that the plan may still move.
    pub fn affords(&self, map: &SlotMap, range: SlotRange) -> bool {
        match (self.bytes_left, map.bytes(range)) {
            (Some(left), Some(bytes)) => bytes <= left,
            _ => true,
        }
    }

    /// Proposes a move and records it in the slot map. The move must fit: see [`Draft::room`] and
    /// [`Draft::affords`].
    pub fn propose(
        &mut self,
        map: &mut SlotMap,
        range: SlotRange,
        from: usize,
        to: usize,
        why: Why,
    ) {
        let bytes = map.bytes(range);
        self.moves_left = self.moves_left.saturating_sub(1);
        self.slots_left = self.slots_left.saturating_sub(range.count());
        self.bytes_left =
            self.bytes_left.map(|left| left.saturating_sub(bytes.unwrap_or_default()));
        self.moves.push(Move {
            range,
            from_shard: map.shards()[from].id,
            to_shard: map.shards()[to].id,
            priority: why.priority,
            reason: why.code.to_owned(),
            text: why.text,
            expected_gain: why.gain,
            estimated_bytes: bytes,
        });
        map.relocate(range, to);
    }

    /// Records a move that was rejected, and why. Report the most important ones first, because a plan
    /// shows only some of them.
    pub fn reject(
        &mut self,
        map: &SlotMap,
        range: SlotRange,
        from: usize,
        to: Option<usize>,
        code: &'static str,
        text: String,
    ) {
        let rejected = Rejected {
            range,
            from_shard: map.shards()[from].id,
            to_shard: to.map(|to| map.shards()[to].id),
            reason: code.to_owned(),
            text,
        };
        if self.rejected.len() < MOST_REJECTED && !self.rejected.contains(&rejected) {
            self.rejected.push(rejected);
        }
    }

    /// Records a rejected move of this slot range, with the limit of the plan's budget that prevents it.
    pub fn reject_over_budget(&mut self, map: &SlotMap, range: SlotRange, from: usize, to: usize) {
        let text = if self.moves_left == 0 {
            "the plan's budget of moves is used up".to_owned()
        } else if self.slots_left == 0 {
            "the plan's budget of slots is used up".to_owned()
        } else if self.slots_per_move == 0 {
            "no move may take any slots".to_owned()
        } else {
            format!(
                "slots {range} hold {} bytes, and {} are left in the plan's budget",
                map.bytes(range).unwrap_or_default(),
                self.bytes_left.unwrap_or_default()
            )
        };
        self.reject(map, range, from, Some(to), "over-budget", text);
    }

    /// Whether the rebalancing plan has no slot moves yet.
    pub fn is_empty(&self) -> bool {
        self.moves.is_empty()
    }

    /// Finishes the plan. A plan without moves explains why nothing moves: with `reasons`, or with the reasons for the
    /// rejected moves if `reasons` is empty.
    pub fn finish(self, score_before: f64, score_after: f64, reasons: Vec<String>) -> Plan {
        let mut nothing_to_do = Vec::new();
        if self.moves.is_empty() {
            nothing_to_do = reasons;
            if nothing_to_do.is_empty() {
                for rejected in &self.rejected {
                    if !nothing_to_do.contains(&rejected.text) && nothing_to_do.len() < 10 {
                        nothing_to_do.push(rejected.text.clone());
                    }
                }
            }
            if nothing_to_do.is_empty() {
                nothing_to_do.push("no move would help".to_owned());
            }
        }
        Plan {
            moves: self.moves,
            score_before,
            score_after,
            nothing_to_do,
            rejected: self.rejected,
            node_changes: Vec::new(),
            evens_out: None,
        }
    }
}
