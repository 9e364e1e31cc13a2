// Package cgroup finds, joins, watches, freezes, kills and removes control groups, on
// cgroup v1 (any number of mounted hierarchies), on v2, and on both at once.
//
// It needs neither libcontainer nor cgo, so the agent can use it after a shim has died. It also reads usage, sets the
// weights of groups above pods, and forbids swap. libcontainer sets the other limits of pods and containers.
//
// Invariants:
//   - A group is named by its path below the root of every hierarchy, such as
//     /holt/pods/UID. The same path is used in all of them.
//   - A process found in any one hierarchy below a group belongs to it.
//   - Every operation can be repeated; a group that is not there is not an error.
//
// A Group is immutable and may be used by any number of goroutines.
package cgroup
