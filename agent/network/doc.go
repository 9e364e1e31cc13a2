// Package network gives pods their links and addresses, routes to other nodes' pods, and steers Service traffic to
// the proxy. DESIGN.md has the packet paths and the reasons.
//
// A pod's link is a veth pair without a bridge, so every packet of a pod passes the node's IP stack:
//
//	pod namespace                     node namespace
//	eth0  POD/32  ------- veth ------ holtXXXXXXXXXXX  169.254.1.1/32
//	default via 169.254.1.1           POD/32 dev holtXXXXXXXXXXX src NODE
//
// IPv6 is alike, with POD/128 and the gateway fe80::1.
//
// # Invariants
//
//   - An address is written to the state folder before a link carries it, and released after the link is gone.
//     Addresses are used in turn, so a late packet rarely reaches a new pod.
//   - A packet from a pod's link is dropped unless it has the pod's address.
//   - Unused addresses of the pod subnet are unreachable. Their packets never leave by the default route.
//   - A packet to the service range reaches the proxy or is refused. It never reaches another listener of the node.
//   - The routes, rules and sysctls of a family that the cluster lacks are neither read nor written.
//   - Routes have the protocol number 72, and links are named "holt..." or "vx-holt". Cleanup needs no record.
//   - Every operation may be repeated, also after a crash in its middle.
//   - Run restores what other programs remove. It writes nothing while the kernel's state is right.
//
// No program is executed. All methods of Network may be called concurrently.
package network
