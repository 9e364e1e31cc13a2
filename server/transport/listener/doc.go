// Package listener shares a server's one TLS port between the API and the streams of consensus.
//
// The client chooses by ALPN in the handshake. Consensus streams need the certificate of a server; the API
// authenticates its own clients. Handshakes have a deadline and their number is bounded, so silent connections cannot
// lock clients out.
//
// An HTTPServer serves the API on the port, and stops without cutting a write off. HTTP/1.1 is net/http's, and HTTP/2 is
// that of package httpserver.
//
// A Listener may be used by any goroutine.
package listener
