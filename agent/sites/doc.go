// Package sites serves a cluster's Ingresses and Gateways on one node. It follows the servers' feed, translates its
// objects into a routing table, and gives a child process the table, its Secrets, its endpoints and its sockets.
//
// A node without sites keeps one idle request to the servers open, but opens no port and starts no child. The last table
// stays in effect while no server is reachable. Run's goroutine owns all state. The other methods of Sites are safe for
// concurrent use.
package sites
