// Package persistentvolume binds claims to volumes, provisions local volumes, and reclaims volumes whose claim is gone.
// Phases, events and annotations are Kubernetes'.
//
//	claim   Pending -> Bound -> Lost (its volume is gone or belongs to another claim)
//	volume  Pending -> Available -> Bound -> Released -> gone (Delete), or kept (Retain); Failed if it cannot be deleted
//
// A binding takes several writes: the volume's claimRef, the claim's volumeName, then both phases. Each plan continues
// from the stored state, so a crash in between does no harm. The claimRef is written under a revision precondition, so
// two claims never get one volume.
//
// A WaitForFirstConsumer claim waits until the scheduler reserves a volume or selects a node
// (volume.kubernetes.io/selected-node). The agent's part is in internal/contract/localvolume.
//
// The controller holds no state.
package persistentvolume
