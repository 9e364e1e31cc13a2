// Package httpserver serves HTTP/1.1 and HTTP/2 to the clients of Ingresses and Gateways, and HTTP/2 to the clients of the
// API that have a valid certificate. It uses the parsers of net/http and golang.org/x/net/http2, and adds connection state,
// limits, and the code that writes responses.
//
// A connection serves another request only if the previous one ended exactly where its framing said. The methods of
// Server may be called concurrently. A Writer belongs to its handler's goroutine.
package httpserver
