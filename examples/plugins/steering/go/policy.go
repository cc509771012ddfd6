// Gives each line to the first site that its observers reach fast enough. wit/policy.wit has the rules.
package main

import (
	"fmt"

	"portolan/steering"
)

// near has the settings, as manifest.json describes them.
type near struct {
	MaxLatencyMs uint32 `json:"max_latency_ms"`
}

func init() { steering.Register(&near{MaxLatencyMs: 100}) }

// A plugin needs a main function, which never runs.
func main() {}

// Validate has nothing to add to the schema in the manifest.
func (n *near) Validate() error {
	return nil
}

func (n *near) Steer(snapshot steering.Snapshot) (steering.Proposal, error) {
	var proposal steering.Proposal
	for _, line := range snapshot.Lines {
		proposal.Assignments = append(proposal.Assignments, n.assign(line))
	}
	return proposal, nil
}

func (n *near) assign(line steering.Line) steering.Assignment {
	for _, candidate := range line.Candidates {
		if candidate.LatencyMs != nil && *candidate.LatencyMs <= n.MaxLatencyMs {
			return steering.Assignment{
				Line:   line.Code,
				Owners: []steering.Share{{Site: candidate.Site, Weight: 100}},
				Reason: fmt.Sprintf("%s answers within %d ms", candidate.Site, n.MaxLatencyMs),
			}
		}
	}
	return steering.Assignment{Line: line.Code, Owners: line.BuiltIn, Reason: "no site is known to be fast"}
}
