// Package sctp serves the SCTP ports of Services and pods by DNAT, in the nftables table holt-sctp.
// Package proxy computes the routes.
//
// The proxy cannot carry SCTP, because tproxy takes only TCP and UDP. The node needs the kernel's connection tracking for
// SCTP, and opens no SCTP socket. The table exists only while it has a route. SCTP ports are few, so each
// change of one replaces the table in one transaction. Other Services cause no work.
//
// A Table is safe for concurrent use.
package sctp
