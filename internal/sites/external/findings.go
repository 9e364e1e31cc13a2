package external

import "net/netip"

// MaxFindings limits the length of each list in Findings, because the findings are stored in the Node object.
const MaxFindings = 64

// Findings is what a node has learned about targets.
type Findings struct {
	Refused []Refusal `json:"refused,omitempty"`
	// Resolved answers the pending targets of the Record.
	Resolved []Answer `json:"resolved,omitempty"`
	// Unresolved are the targets without an address whose last lookup has failed.
	Unresolved []Target `json:"unresolved,omitempty"`
}

// Refusal is a target whose addresses are all forbidden on the node.
type Refusal struct {
	Target
	Address netip.Addr `json:"address"`
	// Private is set if the settings could allow the address.
	Private bool `json:"private,omitempty"`
}

// Answer lists those private addresses of a target that are outside the cluster. The list may be empty.
type Answer struct {
	Target
	Addresses []netip.Addr `json:"addresses,omitempty"`
}
