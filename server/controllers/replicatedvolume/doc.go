// Package replicatedvolume is the leader's part of replicated volumes. It names the primary, and replaces copies.
//
// The primary follows the pod. Without a pod it leaves a lost node, and a copy that has failed or is to move, because only
// the primary's agent can declare a copy Stale. Only a Stale copy is replaced. The primary also leaves a copy that keeps Waiting
// beside a usable peer.
//
// Invariants:
//
//   - A pod on a node that is not lost keeps a working volume. So two pods on two nodes never take turns.
//   - A copy is replaced only while its peer is usable, because a Stale copy may be the last data that is left.
//   - A record that was restored from a backup does not change until its copies have met.
//
// The safety of the data does not depend on this package or on its clock. agent/volume/replicated/DESIGN.md has those rules.
package replicatedvolume
