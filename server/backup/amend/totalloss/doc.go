// Package totalloss changes a restored state for a cluster that has lost every machine, and chooses the recovery point of each
// namespace and the backup of each claim. Package recovery takes these steps for a restore and for a drill:
//
//	the state as it was saved -> ChoosePoints -> Merger -> SeparateServices, SeparateHosts -> package amend -> Match -> Amend
//
// A point's objects are older than every backup of its volumes, and each claim gets its newest backup. So the data is never
// older than the release that runs on it, and a migration that the data may lack has not been recorded as finished.
//
//	points.go    which point each namespace gets
//	merge.go     which objects come from the point, and which from the state
//	services.go  addresses and ports that Services of different ages both have
//	hosts.go     the same for the hosts of Ingresses and Gateways
//	match.go     which backup each claim gets
//	amend.go     the Nodes and whatever depends on them, and the stored form of the changes
//	pods.go      pods and Jobs
//	volumes.go   claims, and the records of built-in volumes
//
// Invariants:
//
//   - No Node remains, and no unfinished pod is assigned to one, so a new machine may have any name.
//   - No pod starts on an empty built-in volume in place of one that may have had data. Its claim is either marked as
//     incomplete, or stays bound to a volume that no agent will create again.
//   - Records are left out, and never marked for deletion. An agent erases nothing without a record, so the data of an old
//     node that returns with its disk is listed as Unclaimed.
//   - Objects keep their UIDs, and none is added except from a point.
//   - Roles, role bindings, token Secrets, claims, volume snapshots and the Namespace itself come from the newer of the state and
//     the point, and so does a ServiceAccount that was created again. A claim or a ServiceAccount that only an older point has
//     is added, because that point's workloads need it.
//   - A PersistentVolume, a Service address and a node port each belong to the object that had them last.
//
// A claim can still be newer than both the state and the point, and a location of v0.4.0 has no points at all. Match therefore
// also looks at the backups of claims that the state lacks.
//
// The functions are pure.
package totalloss
