"""Moves one range from the shard with the most slots to the one with the fewest. wit/policy.wit has the rules."""

import json

from wit_world import exports
from wit_world.exports.policy import Description, Move, Plan, Role, SlotRange, Trigger


class Policy(exports.Policy):
    def describe(self):
        return Description(
            summary="Evens out the two shards that differ most.",
            score="the difference between them, in slots",
            triggers=[Trigger.MANUAL, Trigger.SCALE_OUT],
            # Name the metrics that the policy needs, such as Metric.BYTES. Without any, `snapshot.statistics` is empty.
            metrics=[],
        )

    def validate(self, settings):
        """The schema in the manifest has checked all that there is to check."""

    def propose(self, snapshot, settings, budget):
        up = {node.shard for node in snapshot.nodes if node.role == Role.MASTER and node.reachable}
        shards = [shard for shard in snapshot.shards if shard.id in up and shard.weight and not shard.draining]
        if snapshot.active or len(shards) < 2:
            return nothing(0, "slots are moving, or fewer than two shards can take part")
        fewest, *_, most = sorted(shards, key=lambda shard: len(slots(shard.slots)))
        gap = len(slots(most.slots)) - len(slots(fewest.slots))
        if gap <= json.loads(settings).get("tolerance", 1):
            return nothing(gap, "the shards are even")

        cooled_at = snapshot.sampled_at_ms + snapshot.sample_age_ms - snapshot.limits.cool_down_ms
        cooling = [move.range for move in snapshot.recent if move.ended_at_ms > cooled_at]
        free = slots(most.slots) - slots(snapshot.excluded + cooling)
        limit = min(gap // 2, budget.max_slots, snapshot.limits.max_slots_per_move or gap)
        first, count = min(free, default=0), 0
        while count < limit and first + count in free:
            count += 1
        if not count or not budget.max_moves:
            return nothing(gap, "no slot may move now")

        text = f"shard {most.index} has {gap} slots more than shard {fewest.index}"
        move = Move(SlotRange(first, first + count - 1), most.id, fewest.id, 1, "uneven", text, 2.0 * count, None)
        return Plan([move], float(gap), gap - move.expected_gain, [], [], node_changes=[], evens_out=None)


def slots(ranges):
    return {slot for part in ranges for slot in range(part.first, part.last + 1)}


def nothing(score, reason):
    return Plan([], float(score), float(score), [reason], [], node_changes=[], evens_out=None)
