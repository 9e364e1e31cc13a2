// Package rollout takes a cluster to another binary: followers, then the leader, then the nodes.
//
// No process restarts until every process has accepted its binary. The package keeps no state: it compares the sums of the
// running binaries with those of the files, so a second run resumes. Package upgrade takes a failed process back.
package rollout
