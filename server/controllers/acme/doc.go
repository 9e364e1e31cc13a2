// Package acme obtains and renews the certificates of sites, which are Ingresses and Gateways (RFC 8555, RFC 9773).
//
// Run is the leader's loop. It decides what to do for each TLS Secret with a pure function, and starts a limited number
// of attempts that talk to the CA. An attempt stores an order and its key before using them, so the next leader can
// resume the order.
//
// The TXT records for DNS-01 are listed in a Secret before they are written, so any leader can remove them.
//
// No client exists unless the settings are valid, so nothing contacts a CA until then. A Secret is only replaced if it
// still holds the certificate that this package wrote. See DESIGN.md for the reasoning.
package acme
