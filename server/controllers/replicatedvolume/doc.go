// Package replicatedvolume is the leader's part of replicated volumes. It chooses the primary, replaces copies, and
// switches volumes to encryption.
//
// The primary follows the pod. When there is no pod, it moves away from a lost node, and from a copy that has failed or is
// being moved. That is necessary because only a Stale copy is replaced, and only the primary's agent can declare a copy
// Stale. The primary also moves away from a copy that stays Waiting although its peer is usable.
//
// Invariants:
//
//   - A pod on a node that is not lost keeps a working volume. So two pods on two nodes never take turns.
//   - A copy is replaced only while its peer is usable, because a Stale copy may be the last data that is left.
//   - A record that was restored from a backup keeps its Spec until its copies have connected.
//
// The safety of the data does not depend on this package or on its clock. See agent/volume/replicated/DESIGN.md.
package replicatedvolume
