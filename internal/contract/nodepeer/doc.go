// Package nodepeer is the view of a Node that other nodes need: its addresses, subnets, labels and readiness.
//
// An agent asks for the view with a query parameter of the list and the watch of Nodes. The view is a Node with fewer
// fields. Older servers ignore the parameter and send whole Nodes, which serve the agent as well.
package nodepeer
