// Package nodehealth turns gossip's view of the agents into the conditions and taints of Nodes.
//
//	agent lost -> Ready=Unknown and the unreachable taints -> pods are evicted (package nodelifecycle)
//	agent back -> the agent reports Ready                  -> the taints are removed
//
// The Detector checks each loss with pings of its own, and tells a fault of the network from a fault of a node.
// The controller writes only when something changes, so an idle cluster writes nothing. A node that gossip does not
// know, such as a virtual node, lives as long as it renews its Lease. See DESIGN.md for the reasons.
package nodehealth
