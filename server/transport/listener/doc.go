// Package listener shares a server's one TLS port between the API and the streams of consensus.
//
// The client chooses by ALPN in the handshake. Consensus streams need the certificate of a server; the API
// authenticates its own clients. Handshakes have a deadline, and package connlimit bounds the open connections, so clients
// without credentials cannot lock anyone out.
//
// An HTTPServer serves the API on the port, and stops without cutting a write off. A connection gets the HTTP/2 of package
// httpserver only if its client certificate is verified, has not expired, and is not revoked. net/http serves all other
// connections, and all of HTTP/1.1.
//
// A Listener may be used by any goroutine.
package listener
