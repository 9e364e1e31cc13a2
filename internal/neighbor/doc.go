// Package neighbor speaks ARP (RFC 826, RFC 5227) and IPv6 neighbor discovery (RFC 4861) on a packet socket.
//
// Both protocols have the same messages here, so callers need not tell the families apart. The kernel does not have
// to know the addresses. One goroutine may call Receive while another goroutine uses the rest of a Conn.
package neighbor
