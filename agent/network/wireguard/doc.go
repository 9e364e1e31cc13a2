// Package wireguard keeps the node's WireGuard link, in the kernel if that has WireGuard and in this process otherwise.
//
// Invariants:
//   - The link outlives the process, and so do its routes. Without the agent a userspace link drops packets. They never
//     take the default route unencrypted.
//   - A peer's endpoint is written only when the peer changes. WireGuard learns a better one from a peer behind NAT.
//   - The private key never leaves its file and the device.
//
// One goroutine at a time uses a Device.
package wireguard
