// Package sctp serves the SCTP ports of Services by DNAT, in the nftables table holt-sctp.
//
// The proxy cannot carry SCTP, because tproxy takes only TCP and UDP. The node needs the kernel's connection tracking for
// SCTP, and opens no SCTP socket. The table exists only while a Service has an SCTP port. Such Services are few, so each
// change of one replaces the table in one transaction. Other Services cause no work.
//
// A Table is safe for concurrent use.
package sctp
