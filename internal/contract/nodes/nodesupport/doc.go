// Package nodesupport tells whether a node's agent has a feature that an earlier release lacks.
//
// An agent writes its version into one annotation of its Node for each such feature. An older agent keeps the annotation
// after a rollback, but reports another version in the Node's status.
package nodesupport
