// Package networkpolicy enforces NetworkPolicies on one node: in the nftables table holt-policy for packets, and by
// Permits for the connections that the node's proxies make. The model of policies and endpoints is in internal/netpolicy.
// See DESIGN.md for the reasons.
//
//	API, leases, proxy --> queue --> model --> ruleset and gate --> table --> kernel
//	                                   \--> Permits, PermitsSite
//
// # Invariants
//
//   - Without a policy in the cluster there is no table, and no watch of pods or namespaces.
//   - The table changes only once all lists are complete, and in one transaction. It stays when the agent exits.
//   - After a successful Sync, the table and Permits agree with every change that was queued before.
//   - The table has no rule of a namespace that exceeds a limit on this node. It drops the packets of that namespace's
//     isolated pods, and Failure says so. Permits still follows the policies.
//
// All methods of Enforcer may be called concurrently. Only Sync, Repair and Run wait for the kernel.
package networkpolicy
