// Package rotation replaces the cluster's CA, its gossip key and its token key while the cluster runs. See DESIGN.md for
// the reasons.
//
//	none -> add -> use -> drop -> none
//
// The phase is stored in the Secret of package clusterkeys, so any leader can continue a rotation. A phase begins only when
// every machine, controller and pod has reached the previous one. They are therefore at most one phase apart, and adjacent
// phases are compatible.
//
// The CAs that the cluster has replaced are kept as the CA lineage, each with its cross certificate for the next CA.
//
// A Handler answers holt rotate: it reports what is lagging (waits.go), and writes the next phase (phases.go). A Follower
// makes one server use the keys of the state. Agents do that in package identity.
//
// Any goroutine may use a Handler or a Follower.
package rotation
