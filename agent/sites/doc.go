// Package sites serves a cluster's Ingresses and Gateways on one node. It follows the servers' feed, translates its
// objects into a routing table, and gives a child process the table, its Secrets, its endpoints and its sockets.
//
// A node without sites has one idle request, no port and no child. The last table stays in force while no server answers.
// Run's goroutine owns all state. The other methods of Sites are safe for concurrent use.
package sites
