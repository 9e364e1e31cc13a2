// Package loadbalancer has what servers and agents both know of load balancers: annotations, ranges, and the meaning of
// a Service's status.
//
// The leader records its decisions in the status and nowhere else. An entry with ports is a node's address, and an entry
// without ports is the Service's own. The package holds no state.
package loadbalancer
