// Package podranges has the ranges of pod addresses that an administrator adds to a running cluster.
//
// The administrator lists them in a ConfigMap. The leader copies the list into an annotation of every Node, together with a
// new node's subnets. So an agent needs no further watch, and its saved Node has the ranges when no server answers.
//
// An older agent would not route to a subnet of an added range. So the leader assigns no such subnet while a node with a
// subnet runs an older agent.
package podranges
