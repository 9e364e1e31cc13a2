// Package failover answers whether a pod may be replaced, and how. See the table in docs/operate/outages.md.
//
//	Movable         a controller would replace the pod, and another node could run the replacement
//	IsReplaceable   it is movable, and leaves no files on its node that are meant to outlast it; only such a pod is fenced
//	MayHaveStandIn  it is replaceable, and its replacement may start while it is still running
//	MovesUnnoticed  it may have a stand-in, which would lack nothing at all; only such a pod is rebalanced
//
// CourseOf combines these into what happens when the pod's node fails, and LeavesAtShutdown into what happens when it shuts
// down. Admission, the node lifecycle controller, evictions, rebalancing and sleep share these rules. The functions are pure.
package failover
