// Package appsleep has what servers, agents and commands must agree on for apps that sleep while they are idle.
// See server/controllers/sleepwake/DESIGN.md for how the parts work together.
//
//	Annotation   on a Deployment or StatefulSet, set by its user
//	Status       two conditions of that workload, written by the leader and obeyed by the workload's controller
//	Mark         a label on the EndpointSlices of its Services, which the agents' proxies obey
//	Activity     an agent's answer when the leader asks whether a Service or a pod is in use
//	WakeRequest  an agent's request when a client is waiting
package appsleep
