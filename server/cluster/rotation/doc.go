// Package rotation replaces the cluster's CA, its gossip key and its token key while the cluster runs. DESIGN.md gives the
// reasons.
//
//	none -> add -> use -> drop -> none
//
// The phase is in the Secret of package clusterkeys, so any leader can go on. A phase begins only when no machine, controller
// or pod is behind the previous phase. So all parts are at most one phase apart, and neighbouring phases work together.
//
// A Handler answers holt rotate: it says what is behind (waits.go), and writes the next phase (phases.go). A Follower makes
// one server use the keys of the state. Agents do that in package identity.
//
// Any goroutine may use a Handler or a Follower.
package rotation
