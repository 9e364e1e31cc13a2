// Package httpserver speaks HTTP/1.1 and HTTP/2 to the clients of sites, and HTTP/2 to those of the API. The parsers are
// those of net/http and golang.org/x/net/http2. The package adds the state of connections, the limits, and the writing of answers.
//
// A connection serves a further request only if the previous one ended exactly where its framing said. The methods of
// Server may be called concurrently. A Writer belongs to its handler's goroutine.
package httpserver
