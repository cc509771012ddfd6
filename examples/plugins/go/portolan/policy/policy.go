// Package policy makes a plugin of a migration policy. wit/policy.wit has the rules, and defines every field.
//
// Its structs have the fields of that file in the same order, which is how they reach the daemon: do not change them.
// A nil pointer means unknown, or no limit. Shards are referred to by their ID.
package policy

// Policy proposes which slots should move to which shard. The same input must give the same plan.
type Policy interface {
	// Describe returns the same for every call. It gets no settings.
	Describe() Description
	// Validate checks the settings beyond what the manifest's schema can. It also runs before Propose.
	Validate() error
	// Propose returns a plan, or an error if the snapshot lacks what every plan needs.
	Propose(snapshot Snapshot, budget Budget) (Plan, error)
}

var registered Policy

// Register makes a policy the plugin. Call it in an init function, with a pointer: the settings are decoded into it
// with encoding/json, so its fields hold the defaults.
func Register(policy Policy) { registered = policy }

// Description is a policy's description of itself.
type Description struct {
	Summary  string // What it does, in one sentence.
	Score    string // What the score measures, with its unit.
	Triggers []Trigger
	Metrics  []Metric // Without any, the snapshot has no Statistics.
}

// Trigger is why the daemon asks for a plan.
type Trigger uint8

const (
	Manual Trigger = iota
	ScaleOut
	Drain
	Periodic
	Hot
)

// Metric is a measure of the load of slots.
type Metric uint8

const (
	Keys Metric = iota
	Bytes
	Ops
	CPU
	Network
)

// Snapshot is everything that a policy knows.
type Snapshot struct {
	Cluster, Namespace       string
	Version                  uint64
	SampledAtMs, SampleAgeMs uint64 // Their sum is the current time.
	Shards                   []Shard
	Nodes                    []Node
	Statistics               []SlotStatistics
	Active                   []ActiveMove
	Recent                   []RecentMove // Newest first.
	Limits                   Limits
	Excluded                 []SlotRange
	Trigger                  Trigger
	Seed                     uint64 // For breaking ties at random.
	PastPlans                []PastPlan
}

// PastPlan is the last applied plan of this policy with one goal.
type PastPlan struct {
	EvensOut *Metric
	Outcome  PlanOutcome
}

// PlanOutcome is what the daemon has measured after a plan.
type PlanOutcome uint8

const (
	Pending PlanOutcome = iota
	Gain
	NoGain // The load has not changed since.
)

// SlotRange has the slots from First to Last, both included.
type SlotRange struct{ First, Last uint16 }

// Len returns the number of its slots.
func (r SlotRange) Len() int { return int(r.Last) - int(r.First) + 1 }

// Contains says whether it has a slot.
func (r SlotRange) Contains(slot uint16) bool { return r.First <= slot && slot <= r.Last }

// Shard is a master with its replicas.
type Shard struct {
	ID       uint64
	Index    uint32 // The number that operators know it by: use it in texts.
	Slots    []SlotRange
	Weight   uint32 // Its share relative to the other shards.
	Zone     *string
	Labels   []Label
	Draining bool // Move nothing to it.
	Figures  []Figure
}

// Figure is what is known about one metric of a shard.
type Figure struct {
	Metric Metric
	Source Source
	Total  float64
}

// Source is how well the distribution of a metric over a shard's slots is known.
type Source uint8

const (
	Measured Source = iota
	Sampled
	Average // Only the shard's total is known: promise nothing about a move.
)

// Label is what the operator has said about a shard.
type Label struct{ Name, Value string }

// Node is a server of a shard.
type Node struct {
	ID                                           string
	Shard                                        uint64
	Role                                         Role
	Reachable                                    bool
	Lag                                          *uint64 // In bytes, like the rest.
	DiskUsed, DiskTotal, MemoryUsed, MemoryTotal *uint64
	EvictionPolicy                               *string
	Host                                         string
	Site                                         *string
	Priority                                     uint32 // A node with 0 never becomes a master.
	Drained, InSync                              bool
}

// Role is the role of a node in its shard.
type Role uint8

const (
	Master Role = iota
	Replica
)

// SlotStatistics has sums over a range.
type SlotStatistics struct {
	Range                                                 SlotRange
	Keys, Bytes                                           *uint64
	OpsPerSecond, CPUUsecPerSecond, NetworkBytesPerSecond *float64
	BiggestKeyBytes                                       *uint64
}

// ActiveMove is a move in progress. Its slots still count among those of FromShard.
type ActiveMove struct {
	Range              SlotRange
	FromShard, ToShard uint64
	StartedAtMs        uint64
}

// RecentMove is a move that has ended.
type RecentMove struct {
	Range              SlotRange
	FromShard, ToShard uint64
	Outcome            Outcome
	EndedAtMs          uint64
}

// Outcome is how a move ended.
type Outcome uint8

const (
	Done Outcome = iota
	Failed
	Cancelled
)

// Limits are the daemon's rules for every policy.
type Limits struct {
	CoolDownMs      uint64 // How long a slot must stay after a move of it has ended.
	MaxSlotsPerMove *uint32
	MaxFillPercent  *uint32 // How full a move may leave its target's nodes.
}

// Budget limits one plan, over all of its moves.
type Budget struct {
	MaxMoves, MaxSlots uint32
	MaxBytes           *uint64
}

// Plan has the proposed moves, with the reasons for and against them.
type Plan struct {
	Moves                   []Move
	ScoreBefore, ScoreAfter float64  // How far the cluster is from the goal; 0 is best.
	NothingToDo             []string // Why there are no moves. Empty if and only if there are moves or node changes.
	Rejected                []Rejected
	NodeChanges             []NodeChange
	EvensOut                *Metric // The metric by which the daemon judges the result.
}

// NodeChange has a replica take over from its master, or join another shard, which erases its copy of the data.
type NodeChange struct {
	Node         string
	ToShard      *uint64 // Nil for a handover.
	Reason, Text string
}

// Move is one proposed move.
type Move struct {
	Range              SlotRange
	FromShard, ToShard uint64
	Priority           uint32  // Higher ones go first.
	Reason             string  // A short code: above-share.
	Text               string  // One sentence for the operator, with the numbers behind the decision.
	ExpectedGain       float64 // How much this move alone lowers the score.
	EstimatedBytes     *uint64
}

// Rejected is a move that the policy considered and did not propose.
type Rejected struct {
	Range        SlotRange
	FromShard    uint64
	ToShard      *uint64
	Reason, Text string
}
