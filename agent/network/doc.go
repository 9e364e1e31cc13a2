// Package network gives pods their links and addresses, routes to other nodes' pods, and steers Service traffic to
// the proxy. See DESIGN.md for the packet paths and the reasoning.
//
// A pod's link is a veth pair without a bridge, so every packet of a pod passes the node's IP stack:
//
//	pod namespace                     node namespace
//	eth0  POD/32  ------- veth ------ holtXXXXXXXXXXX  169.254.1.1/32
//	default via 169.254.1.1           POD/32 dev holtXXXXXXXXXXX src NODE
//
// IPv6 works the same way, with POD/128 and the gateway fe80::1.
//
// # Invariants
//
//   - An address is written to the state directory before a link uses it, and released only after the link is gone.
//     Addresses are allocated round-robin, so a late packet rarely reaches a new pod.
//   - A packet from a pod's link is dropped unless it has the pod's address.
//   - Unused addresses of the pod subnet are unreachable. Their packets never leave by the default route.
//   - A packet to the service range reaches the proxy or is refused. It never reaches another listener of the node.
//   - The routes, rules and sysctls of a family that the cluster lacks are neither read nor written.
//   - Routes have the protocol number 72, and links are named "holt..." or "vx-holt". Cleanup finds them that way.
//   - Every operation is idempotent, even if a crash interrupted it.
//   - Run restores what other programs remove. It writes nothing while the kernel's state is correct.
//
// The package runs no external programs. All methods of Network may be called concurrently.
package network
