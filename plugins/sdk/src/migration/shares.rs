//! How many slots each shard should have.

/// The input for one shard to `apportion`, which divides the slots among the shards: the shard's weight, its slot
/// count, and how far that count may change.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    /// The shard's weight relative to the other shards; 0 or more.
    pub weight: f64,
    /// The number of slots that the shard owns.
    pub have: usize,
    /// How many of the shard's slots must stay on it: all of them if the shard cannot give any.
    pub keep: usize,
    /// Whether the shard can take more slots.
    pub takes: bool,
}

/// The number of bisection steps in the search for how many slots a shard gets per unit of its weight. It exceeds the
/// number of bits in a float.
const STEPS: usize = 200;

/// Distributes the slots among all shards in proportion to their weights. Each shard keeps at least its `keep` slots,
/// and gains slots only if its `takes` is set.
///
/// Each result is rounded towards the shard's current slot count, so that the fewest slots move. The result is stable:
/// it stays the same after some or all of the slots have moved.
pub fn apportion(shares: &[Share]) -> Vec<usize> {
    let mut goals: Vec<Option<usize>> = vec![None; shares.len()];
    loop {
        let open = || {
            let shares = shares.iter().zip(&goals).enumerate();
            shares.filter(|(_, (_, goal))| goal.is_none()).map(|(at, (share, _))| (at, share))
        };
        if !open().any(|(_, share)| share.takes && share.weight > 0.0) {
            return shares.iter().map(|share| share.have).collect();
        }
        let slots: usize = open().map(|(_, share)| share.have).sum();
        let level = level(open().map(|(_, share)| share), slots as f64);
        // A shard may deserve more slots but be unable to accept any. It then keeps what it has, and the other shards
        // divide the rest. Apply this only if the shard deserves at least one more whole slot. That keeps the result
        // stable while slots move.
        let stuck: Vec<usize> = open()
            .filter(|(_, share)| !share.takes && due(share, level) >= (share.have + 1) as f64)
            .map(|(at, _)| at)
            .collect();
        if stuck.is_empty() {
            let whole = round(open().collect(), level, slots);
            for (at, goal) in whole {
                goals[at] = Some(goal);
            }
            let goals = goals.iter().zip(shares);
            return goals.map(|(goal, share)| goal.unwrap_or(share.have)).collect();
        }
        for at in stuck {
            goals[at] = Some(shares[at].have);
        }
    }
}

fn due(share: &Share, level: f64) -> f64 {
    (level * share.weight).max(share.keep as f64)
}

/// Finds how many slots a shard is due for each unit of its weight. The result makes the slots of all shards add up to
/// `slots`.
fn level<'a>(shares: impl Iterator<Item = &'a Share>, slots: f64) -> f64 {
    let shares: Vec<&Share> = shares.collect();
    let lightest = shares.iter().map(|share| share.weight);
    let lightest = lightest.filter(|weight| *weight > 0.0).fold(f64::MAX, f64::min);
    let (mut low, mut high) = (0.0, (slots + 1.0) / lightest);
    for _ in 0..STEPS {
        let middle = f64::midpoint(low, high);
        let sum: f64 = shares.iter().map(|share| due(share, middle)).sum();
        if sum < slots {
            low = middle;
        } else {
            high = middle;
        }
    }
    low
}

/// Rounds the shards' shares to whole numbers of slots that add up to `slots`.
fn round(shares: Vec<(usize, &Share)>, level: f64, slots: usize) -> Vec<(usize, usize)> {
    struct Seat {
        at: usize,
        goal: usize,
        /// The most hash slots that this shard may get when the shards' fractional shares are rounded.
        most: usize,
        has_more: bool,
        part: f64,
    }
    let mut seats: Vec<Seat> = shares
        .into_iter()
        .map(|(at, share)| {
            let due = due(share, level);
            let most = if share.takes { usize::MAX } else { share.have };
            let goal = (due.floor() as usize).min(most);
            let bound = share.weight <= 0.0 || level * share.weight <= share.keep as f64;
            Seat {
                at,
                goal,
                most: if bound { goal } else { most },
                has_more: share.have > goal,
                part: due - due.floor(),
            }
        })
        .collect();
    seats.sort_by(|a, b| {
        let more = b.has_more.cmp(&a.has_more);
        more.then(b.part.total_cmp(&a.part)).then(a.at.cmp(&b.at))
    });
    let given: usize = seats.iter().map(|seat| seat.goal).sum();
    let mut left = slots.saturating_sub(given);
    while left > 0 {
        let before = left;
        for seat in &mut seats {
            if left > 0 && seat.goal < seat.most {
                seat.goal += 1;
                left -= 1;
            }
        }
        if left == before {
            break;
        }
    }
    seats.into_iter().map(|seat| (seat.at, seat.goal)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn share(weight: f64, have: usize) -> Share {
        Share { weight, have, keep: 0, takes: true }
    }

    #[test]
    fn slots_are_shared_by_weight_and_remainders_stay_in_place() {
        let equal = [share(100.0, 0), share(100.0, 6), share(100.0, 10)];
        assert_eq!(apportion(&equal), [5, 6, 5]);
        let weighted = [share(100.0, 16), share(300.0, 0)];
        assert_eq!(apportion(&weighted), [4, 12]);
        let empty = [share(0.0, 8), share(1.0, 8)];
        assert_eq!(apportion(&empty), [0, 16]);
    }

    #[test]
    fn apportion_respects_kept_slots_and_shards_that_cannot_take() {
        let stays = Share { keep: 10, ..share(100.0, 12) };
        assert_eq!(apportion(&[stays, share(100.0, 4), share(100.0, 0)]), [10, 3, 3]);
        let full = Share { takes: false, ..share(100.0, 1) };
        assert_eq!(apportion(&[full, share(100.0, 15), share(100.0, 0)]), [1, 8, 7]);
        assert_eq!(apportion(&[full, full]), [1, 1]);
        assert_eq!(apportion(&[]), [0; 0]);
    }

    /// Pseudo-random numbers, the same in every run (Marsaglia's xorshift).
    struct Dice(u64);

    impl Dice {
        fn below(&mut self, bound: u64) -> usize {
            self.0 ^= self.0 << 13;
            self.0 ^= self.0 >> 7;
            self.0 ^= self.0 << 17;
            usize::try_from(self.0 % bound).unwrap()
        }

        fn share(&mut self) -> Share {
            let have = self.below(200);
            Share {
                weight: [0.0, 37.0, 100.0, 100.0, 250.0][self.below(5)],
                have,
                keep: if self.below(4) == 0 { have - have.min(self.below(200)) } else { 0 },
                takes: self.below(3) > 0,
            }
        }
    }

    #[test]
    fn goals_stay_the_same_while_slots_move() {
        let mut dice = Dice(7);
        for _ in 0..20_000 {
            let count = dice.below(7);
            let shares: Vec<Share> = (0..count).map(|_| dice.share()).collect();
            let goals = apportion(&shares);
            let sum = |counts: &[usize]| counts.iter().sum::<usize>();
            let haves: Vec<usize> = shares.iter().map(|share| share.have).collect();
            assert_eq!(sum(&goals), sum(&haves), "{shares:?}");
            for (share, goal) in shares.iter().zip(&goals) {
                assert!(*goal >= share.keep && (share.takes || *goal <= share.have), "{shares:?}");
            }
            // The target slot counts must stay the same when they are computed again, both after all moves and after
            // moving a single slot.
            let pairs = shares.iter().zip(&goals);
            let there: Vec<Share> = pairs.map(|(share, &have)| Share { have, ..*share }).collect();
            assert_eq!(apportion(&there), goals, "{shares:?}");
            let moved = shares.iter().zip(&goals).position(|(share, goal)| share.have > *goal);
            let given = shares.iter().zip(&goals).position(|(share, goal)| share.have < *goal);
            if let (Some(from), Some(to)) = (moved, given) {
                let mut between = shares.clone();
                between[from].have -= 1;
                between[to].have += 1;
                assert_eq!(apportion(&between), goals, "{shares:?}");
            }
        }
    }
}
