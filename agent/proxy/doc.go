// Package proxy carries the traffic of Services and host ports. It relays each connection to a backend in user
// space, without NAT and without a rule or a socket for each Service. See DESIGN.md for the reasoning.
//
//	Services, nodes, pods --builder--> routes --table--> Interceptor (package network)
//	client --tproxy--> loop (TCP) or udpRelay --picker--> dialer or tunnel --> backend
//
// # Invariants
//
//   - Only destinations with a usable backend are intercepted, so the kernel refuses other clients at once. The exception is a
//     Service whose app may sleep or is being replaced: its clients are accepted, and wait for a backend within the limits of package appsleep.
//   - While no backend of a route is known to listen, a client's handshake waits for the backend's. On a route that forwards
//     all ports, it always waits, unless the app may sleep.
//   - A route is immutable. A connection keeps its backend until either side closes it, or the backend's machine is dead.
//   - Hints of endpoints (trafficDistribution) keep traffic on the node or in its zone, by kube-proxy's rules.
//   - A client's bytes reach at most one backend. Other backends are tried only before a connection is made.
//   - Config.Permits is called with the real client before each dial, on both nodes of a tunnel.
//   - EOF is passed on in each direction. Any failure becomes a reset, so a truncated response never looks complete.
//   - Loopback, link-local, multicast and service addresses are never dialed (CVE-2021-25737).
//   - No Service captures the address of a pod, a server or another node.
//   - A UDP client keeps its backend until a minute passes without a datagram, or the backend stops serving.
//
// TCP and UDP are carried, over IPv4 and IPv6. SCTP routes go to package sctp.
// All methods of Proxy may be called concurrently.
package proxy
