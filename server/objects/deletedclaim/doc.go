// Package deletedclaim writes and reads the notes about deleted PersistentVolumeClaims that had backups.
//
// A note is an Event in kube-system, so it outlives the claim's namespace, and expires like any other Event. The functions are pure.
package deletedclaim
