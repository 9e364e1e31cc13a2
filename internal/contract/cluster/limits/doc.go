// Package limits has the limits of a namespace: what each limit counts, its default, and how an operator changes it.
// docs/reference/limits.md is the page for users.
//
// The store keeps each namespace's sums (Amounts), and admission rejects a write that would raise a sum beyond its limit.
// Agents check the limits of NetworkPolicies again, because the state may hold more of them than a limit allows.
//
// A Share (share.go) is a namespace's part of something that all namespaces use, such as a node's disk. It has no default,
// because it depends on what is left. The code that hands out the resource checks it, and only for new data.
//
// To add a limit, add a row to the table in table.go, and its row to the page. All functions are pure.
package limits
