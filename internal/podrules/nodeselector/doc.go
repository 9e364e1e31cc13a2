// Package nodeselector matches nodes against node selectors.
//
// The scheduler, the controllers and the agent all use it, so they agree on where a pod or a volume fits.
// Its functions are pure and allocate nothing.
package nodeselector
