// Package persistentvolume binds PersistentVolumeClaims to volumes, provisions local directories and disk images, and
// reclaims volumes whose claim is gone. It uses the same phases, Events and annotations as Kubernetes.
//
//	claim   Pending -> Bound -> Lost (its volume is gone or belongs to another claim)
//	volume  Pending -> Available -> Bound -> Released -> gone (Delete), or kept (Retain); Failed if it cannot be deleted
//
// A binding takes several writes: the volume's claimRef, the claim's volumeName, then both phases. Each plan continues
// from the stored state, so a crash in between does no harm. The claimRef is written under a revision precondition, so
// two claims never get one volume.
//
// A WaitForFirstConsumer claim waits until the scheduler reserves a volume or selects a node
// (volume.kubernetes.io/selected-node). The agent's part is in internal/contract/volumes/localvolume.
//
// A disk image has a record (internal/contract/volumes/copies). These are the steps, each of which a new leader can continue:
//
//	create   the record, marked with its claim -> the copy of a data source, if any -> the volume -> the mark is removed
//	grow     the record's Request -> the volume's capacity, after the disk images -> the claim's, after the file system
//	delete   the record, unless it is being copied -> the volume -> both finalizers, once no existing node has a copy
//
// One key plans all new records and all growth, so no two claims get the same bytes or the same port. Volume snapshots and
// moves take room in other plans. If they collide with a claim, the agent's reservation fails, and its copy has a Problem.
//
// New records and growth must also fit the namespace's shares of the nodes' space and of the ports (limits.Share).
//
// A claim gets neither a volume nor a record while its data may exist on some node (see Hold), because a volume's name comes
// from the claim's UID, which a restore brings back. Only holt volume adopt attaches such data, by creating the volume itself.
// A claim with volumebackup.WaitForNodesAnnotation is held too.
//
// Each record carries the volumedata.Label of its volume, and keeps the last one once the volume is being deleted.
//
// The controller holds no state.
package persistentvolume
