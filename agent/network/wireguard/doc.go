// Package wireguard manages the node's WireGuard link. It uses the kernel's WireGuard if available, and otherwise runs
// wireguard-go in this process.
//
// Invariants:
//   - The link outlives the process, and so do its routes. Without the agent a userspace link drops packets. They never
//     take the default route unencrypted.
//   - A peer's endpoint is written only when the peer changes. WireGuard learns a better one from a peer behind NAT.
//   - The private key never leaves its file and the device.
//
// A Device is not safe for concurrent use.
package wireguard
