// Package neighbor implements ARP (RFC 826, RFC 5227) and IPv6 neighbor discovery (RFC 4861) on a packet socket.
//
// Both protocols have the same messages here, so callers need not tell the families apart. The kernel does not have
// to know the addresses.
//
// Holt's machines send each other the same messages as frames: Ethernet packets with an EtherType of their own. Switches
// suppress, count and answer ARP, but treat a frame like any other traffic. Frames pass no IP firewall, so they need no port.
//
// One goroutine may call Receive while another goroutine uses the rest of a Conn. Other types belong to one goroutine.
package neighbor
