// Package rollout upgrades a cluster to another binary: first the followers, then the leader, then the nodes.
//
// No process restarts until every process has accepted its binary. The package keeps no state: it compares the checksums
// of the running binaries with those of the files, so a second run resumes where the first stopped. If a process fails with
// the new binary, package upgrade rolls it back.
package rollout
