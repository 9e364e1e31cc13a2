// Package serverlist keeps the servers of an agent's API client up to date, and stores them for the next start.
//
// The client prefers the endpoints of the Service default/kubernetes. After them come the servers that gossip knows, the
// servers of the grant, and those of --join. Only the endpoints are stored, and a server on the agent's own machine.
//
// Each node has its own order of the servers, and returns to its first server within 90 seconds after that server is back.
package serverlist
