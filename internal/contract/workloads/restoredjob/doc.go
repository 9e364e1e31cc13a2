// Package restoredjob has the annotation by which a restored Job stays finished. holt namespace restore sets it, and the Job
// controller obeys it.
//
// A client cannot create a Job together with its status, and a namespace's admin cannot write the status at all. Without the
// annotation, the controller would start the Job's pods again.
package restoredjob

// StatusAnnotation of a new Job has the JobStatus with which it had finished, as JSON. The controller writes that status instead of
// running the Job, and then removes the annotation.
const StatusAnnotation = "holt.dev/restored-status"
