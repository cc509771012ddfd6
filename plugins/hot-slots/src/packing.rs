//! Decides where the heavy slots belong. They cannot be cut to fit, so they are placed first, and the light slots fill the
//! gaps afterwards.

/// How many placements one attempt tries before it gives up.
const MOST_TRIES: usize = 20_000;
/// How often the range of possible levels is halved.
const HALVINGS: usize = 10;

/// A slot with much load.
pub(crate) struct Heavy {
    pub(crate) slot: u16,
    pub(crate) load: f64,
    pub(crate) home: usize,
    /// The other shards that can take it.
    pub(crate) targets: Vec<usize>,
}

/// A shard while heavy slots are placed.
#[derive(Clone, Copy, Default)]
pub(crate) struct Bin {
    /// Its share of the load; 0 if it takes no part.
    pub(crate) due: f64,
    /// The load that it cannot give away in ranges: slots that may not move, and the heavy slots that it has got.
    pub(crate) floor: f64,
    /// All of its load.
    pub(crate) carried: f64,
    pub(crate) heavies: usize,
}

/// The shard for each of `heavies`, which are sorted by falling load. They stay at home unless moving some of them lowers
/// the fullest shard by more than `tolerance`, as a part of its share.
pub(crate) fn pack(heavies: &[Heavy], bins: &[Bin], tolerance: f64) -> Vec<usize> {
    let homes = Vec::from_iter(heavies.iter().map(|it| it.home));
    let attempt = |level: f64, may_move: bool| {
        let biggest_due = bins.iter().map(|it| it.due).fold(0.0, f64::max);
        let mut packer =
            Packer { bins: bins.to_vec(), level, biggest_due, may_move, tries: 0, chosen: vec![] };
        packer.place(heavies).then_some(packer.chosen)
    };
    let mut floors = Vec::from_iter(bins.iter().map(|it| it.floor));
    heavies.iter().for_each(|it| floors[it.home] += it.load);
    let levels = floors
        .iter()
        .zip(bins)
        .filter(|(_, bin)| bin.due > 0.0)
        .map(|(floor, bin)| floor / bin.due);
    let (mut low, mut high) = (1.0 + tolerance / 2.0, levels.fold(1.0, f64::max));
    let mut best = attempt(low, true);
    if best.is_some() {
        high = low;
    }
    for _ in 0..HALVINGS {
        if high <= low * (1.0 + tolerance / 4.0) {
            break;
        }
        let middle = (low * high).sqrt();
        match attempt(middle, true) {
            Some(found) => (best, high) = (Some(found), middle),
            None => low = middle,
        }
    }
    best.filter(|_| attempt(high * (1.0 + tolerance), false).is_none()).unwrap_or(homes)
}

/// A search for a placement that keeps every shard within `level` times its share.
struct Packer {
    bins: Vec<Bin>,
    level: f64,
    biggest_due: f64,
    may_move: bool,
    tries: usize,
    chosen: Vec<usize>,
}

impl Packer {
    fn place(&mut self, heavies: &[Heavy]) -> bool {
        let [heavy, rest @ ..] = heavies else { return true };
        let mut targets = if self.may_move { heavy.targets.clone() } else { vec![] };
        let fill = |shard: &usize| self.bins[*shard].carried / self.bins[*shard].due;
        targets.sort_by(|one, other| fill(one).total_cmp(&fill(other)));
        for shard in std::iter::once(heavy.home).chain(targets) {
            let (bin, home) = (self.bins[shard], self.bins[heavy.home]);
            // A slot that is too much for any shard gets one to itself, and does not raise the level of the others.
            let is_alone = bin.heavies == 0 && heavy.load > self.level * self.biggest_due;
            self.tries += 1;
            if self.tries > MOST_TRIES {
                return false;
            }
            if bin.floor + heavy.load > self.level * bin.due && !is_alone {
                continue;
            }
            self.bins[heavy.home].carried -= heavy.load;
            let target = &mut self.bins[shard];
            (target.floor, target.carried) =
                (target.floor + heavy.load, target.carried + heavy.load);
            target.heavies += 1;
            self.chosen.push(shard);
            if self.place(rest) {
                return true;
            }
            self.chosen.pop();
            (self.bins[shard], self.bins[heavy.home]) = (bin, home);
        }
        false
    }
}
