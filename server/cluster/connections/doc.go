// Package connections tells the server's port who is at the other end of a connection.
//
// The port uses that to choose between Raft, Holt's own HTTP/2 server and net/http, and to count each connection toward the
// share of its tenant.
package connections
