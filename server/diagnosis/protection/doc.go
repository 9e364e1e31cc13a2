// Package protection applies volumebackup.Judge to the PersistentVolumeClaims (PVCs) of a view, so that holt status, holt why,
// the console and the metrics agree about their backups and restores.
//
// Invariants:
//
//   - In a cluster that does not back up its volumes, only the PVCs that are being restored have a verdict, and no other
//     PVC's status is decoded.
//   - The cluster's own problem may show where the backups are stored. A caller that answers a tenant must use VisibleTo.
//
// The functions are pure.
package protection
