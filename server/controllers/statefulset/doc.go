// Package statefulset maintains the pods of a StatefulSet, each with a stable name, an ordinal and its own claims.
//
//	claim pods -> history -> replicas (create, wait) -> condemned (delete) -> update (delete) -> status
//
// A pod is recreated only when the old object is gone, so the name is a lock against running twice. With OrderedReady, a
// pod starts when all lower ordinals are available, and pods stop in reverse order. Parallel pods do not wait. An update
// goes from the highest ordinal down to the partition, within maxUnavailable. Pods that nodes reject are replaced slowly.
//
// Claims outlive their pods by default. A retention policy makes the pod or the set their owner, and the garbage
// collector deletes them.
//
// The controller holds no state.
package statefulset
