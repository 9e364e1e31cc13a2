package external

import "net/netip"

// MaxFindings bounds each list of Findings, which are part of a Node.
const MaxFindings = 64

// Findings is what a node has learnt about targets.
type Findings struct {
	Refused []Refusal `json:"refused,omitempty"`
	// Resolved answers the pending targets of the Record.
	Resolved []Answer `json:"resolved,omitempty"`
	// Unresolved are the targets without an address whose last lookup has failed.
	Unresolved []Target `json:"unresolved,omitempty"`
}

// Refusal is a target of which the node may dial no address.
type Refusal struct {
	Target
	Address netip.Addr `json:"address"`
	// Private is set if the settings could allow the address.
	Private bool `json:"private,omitempty"`
}

// Answer has the private addresses of a target that are outside the cluster. It may have no address.
type Answer struct {
	Target
	Addresses []netip.Addr `json:"addresses,omitempty"`
}
