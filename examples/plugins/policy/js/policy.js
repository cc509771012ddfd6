// Moves one range from the shard with the most slots to the one with the fewest. wit/policy.wit has the rules.
// Its 64-bit integers, such as ids, times and sizes, are BigInt values.

export const policy = {
  describe: () => ({
    summary: "Evens out the two shards that differ most.",
    score: "the difference between them, in slots",
    triggers: ["manual", "scale-out"],
    // Name the metrics that the policy needs, such as "bytes". Without any, `snapshot.statistics` is empty.
    metrics: [],
  }),

  // The schema in the manifest has checked all that there is to check.
  validate() {},

  propose(snapshot, settings, budget) {
    const up = snapshot.nodes.filter((node) => node.role === "master" && node.reachable).map((node) => node.shard);
    const shards = snapshot.shards.filter((shard) => up.includes(shard.id) && shard.weight && !shard.draining);
    if (snapshot.active.length || shards.length < 2) {
      return nothing(0, "slots are moving, or fewer than two shards can take part");
    }
    shards.sort((one, other) => size(one) - size(other));
    const [fewest, most] = [shards.at(0), shards.at(-1)];
    const gap = size(most) - size(fewest);
    if (gap <= (JSON.parse(settings).tolerance ?? 1)) return nothing(gap, "the shards are even");

    const cooledAt = snapshot.sampledAtMs + snapshot.sampleAgeMs - snapshot.limits.coolDownMs;
    const cooling = snapshot.recent.filter((move) => move.endedAtMs > cooledAt).map((move) => move.range);
    const isFree = (slot) => has(most.slots, slot) && !has(snapshot.excluded, slot) && !has(cooling, slot);
    const limit = Math.min(gap >> 1, budget.maxSlots, snapshot.limits.maxSlotsPerMove ?? gap);
    let [first, count] = [0, 0];
    while (first < 16384 && !isFree(first)) first++;
    while (count < limit && isFree(first + count)) count++;
    if (!count || !budget.maxMoves) return nothing(gap, "no slot may move now");

    const move = {
      range: { first, last: first + count - 1 },
      fromShard: most.id,
      toShard: fewest.id,
      priority: 1,
      reason: "uneven",
      text: `shard ${most.index} has ${gap} slots more than shard ${fewest.index}`,
      expectedGain: 2 * count,
    };
    return { ...nothing(gap), moves: [move], scoreAfter: gap - move.expectedGain, nothingToDo: [] };
  },
};

const size = (shard) => shard.slots.reduce((sum, { first, last }) => sum + last - first + 1, 0);
const has = (ranges, slot) => ranges.some(({ first, last }) => first <= slot && slot <= last);
const nothing = (score, reason) => ({
  moves: [],
  scoreBefore: score,
  scoreAfter: score,
  nothingToDo: [reason],
  rejected: [],
  nodeChanges: [],
});
