// Package steering makes a plugin of a steering policy. wit/policy.wit has the rules, and defines every field.
//
// Its structs have the fields of that file in the same order, which is how they reach the daemon: do not change them.
// A nil pointer means unknown.
package steering

// Policy proposes which sites serve each line of a service. The same input must give the same proposal.
type Policy interface {
	// Validate checks the settings beyond what the manifest's schema can. It also runs before Steer.
	Validate() error
	// Steer returns a proposal, or an error if the snapshot lacks what every proposal needs.
	Steer(snapshot Snapshot) (Proposal, error)
}

var registered Policy

// Register makes a policy the plugin. Call it in an init function, with a pointer: the settings are decoded into it
// with encoding/json, so its fields hold the defaults.
func Register(policy Policy) { registered = policy }

// Family is a family of addresses.
type Family uint8

const (
	IPv4 Family = iota
	IPv6
)

// Health is the state of a site.
type Health uint8

const (
	Up Health = iota
	Returning
	Draining
	Unknown
	Down
)

// Site is a site of the service.
type Site struct {
	Code     string
	Health   Health
	Weight   *uint32
	Capacity *float64
	Load     *float64
}

// Claim is why a site may serve a line.
type Claim uint8

const (
	Lists Claim = iota
	ListsParent
	TakesOver
)

// Candidate is a site that may serve a line.
type Candidate struct {
	Site      string
	Claim     Claim
	Priority  uint32
	Families  []Family
	LatencyMs *uint32
}

// Share is a site's part of a line.
type Share struct {
	Site   string
	Weight uint32
}

// Line is a line of the service.
type Line struct {
	Code       string
	Demand     *float64
	Candidates []Candidate
	Owners     []Share // Who serves it now.
	BuiltIn    []Share // Who would without a policy.
	Pinned     bool
}

// Extension is a fact that a later daemon adds.
type Extension struct{ Name, Value string }

// Snapshot is all that a policy knows.
type Snapshot struct {
	Service    string
	Spread     bool
	Sites      []Site
	Lines      []Line
	Seed       uint64
	Extensions []Extension
}

// Assignment gives a line to its owners.
type Assignment struct {
	Line   string
	Owners []Share
	Reason string
}

// Proposal is a policy's answer.
type Proposal struct {
	Assignments []Assignment
	Warnings    []string
}
