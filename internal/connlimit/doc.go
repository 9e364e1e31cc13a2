// Package connlimit bounds the open connections of a port in a way that lets no client lock out another.
//
// A new connection is always accepted. It is anonymous until the server calls Identify, and counts toward the share of its
// address. After that it counts toward the share of its owner, such as a user. Anonymous and identified connections have
// separate limits, so no number of anonymous connections can displace an identified one. When either limit is exceeded, the
// address or owner with the largest share loses its oldest connection.
//
// limiter.go has the connections and their limits, and pool.go chooses the connection to close. Any goroutine may call any
// exported function or method.
package connlimit
