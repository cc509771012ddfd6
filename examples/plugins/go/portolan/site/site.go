// Package site makes a plugin of a site resource. wit/resource.wit has the rules, and defines every field.
//
// Its structs have the fields of that file in the same order, which is how they reach the daemon: do not change them.
package site

// Resource is something that runs at several sites, and is active at one.
//
// Its methods return the error of a request, wrapped or not, or a Permanent one. After any other, the daemon tries again.
type Resource interface {
	// Observe lists all instances, as they are now.
	Observe() ([]Instance, error)
	// Readiness checks what a scenario depends on, and changes nothing.
	Readiness(scenario Scenario) (Assessment, error)
	// MoveTo makes the target the only active instance. The daemon repeats it until it observes that.
	MoveTo(order Order) (Outcome, error)
}

var registered Resource

// Register makes a resource the plugin. Call it in an init function, with a pointer: the settings are decoded into it
// with encoding/json, so its fields hold the defaults.
func Register(resource Resource) { registered = resource }

// Role is what an instance is now.
type Role uint8

const (
	Active Role = iota
	Standby
	Unknown
)

// Instance is one copy of the resource.
type Instance struct {
	Name    string
	Address *string
	Site    *string
	Role    Role
	Healthy bool
	Lag     *uint64 // In bytes.
	Note    string
}

// Scenario is what a forecast or a move assumes.
type Scenario struct {
	Target   string
	LostSite *string
	Lost     []string
}

// Proof is what is known of something that a scenario depends on.
type Proof uint8

const (
	Proven Proof = iota
	Failed
	Unproven
)

// Finding is one piece of evidence.
type Finding struct {
	Topic  string
	State  Proof
	Reason string
}

// Assessment says whether the target can be the active instance.
type Assessment struct {
	Findings    []Finding
	MayLoseData bool
	Fences      bool
	RecoveryMs  *uint32
}

// Order asks to make an instance active.
type Order struct {
	Fence       uint64
	Target      string
	MayLoseData bool
}

// Outcome describes a move that was made or begun.
type Outcome struct{ MayLoseData bool }

// Permanent is a failure that a repetition would have, too.
type Permanent string

func (e Permanent) Error() string { return string(e) }
