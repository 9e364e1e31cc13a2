// Command holt is a clustered container orchestrator in one binary: servers, agents, and the tools to run them.
//
// Servers form a Raft group whose state machine holds all cluster state and serve the Kubernetes wire API; agents run
// pods and carry service traffic. docs/develop/design.md is the map of the parts and links to their reasons; the command tree is
// in cli. The program is pure Go; the process that owns a pod's containers is a small static binary of its own,
// embedded here and written out by the agent (agent/shim). Built with cgo, as by go install, holt is its own shim.
package main
