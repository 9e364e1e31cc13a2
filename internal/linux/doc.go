// Package linux holds the packages that talk to the kernel and to systemd: files, netlink, nftables and raw sockets.
//
// The packages below know nothing about pods or Raft. Servers, agents and the CLI all use them.
package linux
