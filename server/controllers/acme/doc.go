// Package acme obtains and renews the certificates of sites (RFC 8555, RFC 9773).
//
// Run is the leader's loop. It plans each TLS Secret by a pure function, and starts a bounded number of attempts that
// talk to the CA. An attempt stores an order and its key before using them, so the next leader resumes the order.
//
// The TXT records of DNS-01 are listed in a Secret before they are written, so every leader removes them.
//
// Without valid settings no client exists, so nothing contacts a CA. A Secret is replaced only if it still holds the
// certificate that this package wrote. DESIGN.md has the reasons.
package acme
