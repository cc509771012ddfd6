// A site resource for the manager in manager.py. wit/resource.wit says what each method does.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"portolan/host"
	"portolan/site"
)

// manager has the settings, as manifest.json describes them.
type manager struct {
	URL string `json:"url"`
}

type node struct {
	Name, Site, Address string
	Primary, Linked     bool
}

func init() { site.Register(&manager{}) }

// A plugin needs a main function, which never runs.
func main() {}

func (m *manager) Observe() ([]site.Instance, error) {
	body, err := m.call("GET", "/nodes")
	if err != nil {
		return nil, err
	}
	var nodes []node
	if err := json.Unmarshal(body, &nodes); err != nil {
		return nil, fmt.Errorf("the list of nodes: %w", err)
	}
	var all []site.Instance
	for _, it := range nodes {
		instance := site.Instance{Name: it.Name, Address: &it.Address, Site: &it.Site, Role: site.Standby, Healthy: it.Linked}
		if it.Primary {
			instance.Role = site.Active
		}
		if !it.Linked {
			instance.Note = "it has no link to the primary"
		}
		all = append(all, instance)
	}
	return all, nil
}

func (m *manager) Readiness(scenario site.Scenario) (site.Assessment, error) {
	all, err := m.Observe()
	if err != nil {
		return site.Assessment{}, err
	}
	index := slices.IndexFunc(all, func(it site.Instance) bool { return it.Name == scenario.Target })
	if index < 0 {
		return site.Assessment{}, site.Permanent("there is no node " + scenario.Target)
	}
	target := all[index]
	finding := site.Finding{Topic: "replication", State: site.Proven, Reason: target.Name + " has the primary's writes"}
	if !target.Healthy {
		finding.State, finding.Reason = site.Failed, target.Name+" has no link to the primary"
	}
	// The manager hands over without a loss only from a primary that is alive. It replaces no lost one by itself.
	mayLoseData := target.Role != site.Active && len(scenario.Lost) > 0
	return site.Assessment{Findings: []site.Finding{finding}, MayLoseData: mayLoseData}, nil
}

func (m *manager) MoveTo(order site.Order) (site.Outcome, error) {
	path := "/nodes/" + url.PathEscape(order.Target) + "/promote"
	if order.MayLoseData {
		path += "?force"
	}
	_, err := m.call("POST", path)
	return site.Outcome{MayLoseData: order.MayLoseData}, err
}

func (m *manager) call(method, path string) ([]byte, error) {
	// The daemon replaces {{token}} with the credential of that name.
	response, err := host.Send(method, m.URL+path, []host.Header{{Name: "authorization", Value: "Bearer {{token}}"}}, nil)
	if err != nil {
		return nil, err
	}
	message := fmt.Sprintf("the manager answers %d: %s", response.Status, response.Body)
	switch {
	case response.Status < 300:
		return response.Body, nil
	case response.Status == 409 || response.Status >= 500:
		return nil, errors.New(message)
	}
	return nil, site.Permanent(message)
}
