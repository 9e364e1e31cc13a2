// Package external describes the hosts outside the cluster that Ingresses reach, by an ExternalName or an auth-url.
//
// Agents resolve these hosts and check each address before they dial it. This package holds what agents and servers share:
// the classification of addresses, the nodes' findings and the leader's record. See agent/sites/DESIGN.md for the reasons.
package external
