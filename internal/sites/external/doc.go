// Package external describes the hosts outside the cluster that Ingresses reach, by an ExternalName or an auth-url.
//
// Agents look these hosts up, and decide about each address before they dial it. This package has what agents and servers
// share: the kinds of addresses, the nodes' findings, and the leader's record. The reasons are in agent/sites/DESIGN.md.
package external
