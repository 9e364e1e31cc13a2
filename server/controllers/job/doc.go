// Package job runs the pods of Jobs until enough have succeeded or too many have failed.
//
// A pod keeps the finalizer batch.kubernetes.io/job-tracking until the Job's status records its outcome. So each pod
// counts exactly once, across deletions and changes of leader. Each arrow is a separate plan, because each write must be
// stored before the next:
//
//	pod finishes -> status lists its UID (or index) -> finalizer is removed -> counter is raised and UID is removed
//
// A Job finishes in steps too. First the interim condition (FailureTarget or SuccessCriteriaMet) is stored. Then the
// remaining pods are deleted. The final condition (Failed or Complete) follows when no pod is left.
//
// The backoff is computed from the stored pods that failed since the last success.
//
// A Job that comes back with a restored namespace gets its earlier outcome instead of pods; see package restoredjob.
//
// The controller holds no state.
package job
