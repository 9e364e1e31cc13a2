// Package firewall gets the traffic of pods, or of a local cluster's hosts, through the machine's other firewalls.
//
// A drop in any base chain is final, so an accept in Holt's own table does not help. Allow appends rules to every
// nftables chain whose policy would drop the traffic, which covers Docker and ufw on iptables-nft. For a chain that
// drops by a rule, as firewalld's do, and for iptables-legacy, it returns the command that an administrator can run.
//
// # Invariants
//
//   - Only a chain's policy is overridden. The added rules stay after every rule that can drop a packet.
//   - Each added rule has a comment with the traffic's name, so Remove needs no record.
//   - Rules added to iptables' chains are readable by iptables, which Docker and ufw depend on.
//   - No program is executed.
//
// All functions act on the network namespace of the calling thread. Calls for one name must not overlap.
package firewall
