// Package podranges has the ranges of pod addresses that an administrator adds to a running cluster.
//
// The administrator lists them in a ConfigMap. The leader copies the list into an annotation of every Node, together with a
// new node's subnets. So an agent needs no further watch, and its saved Node has the ranges when no server answers.
package podranges
