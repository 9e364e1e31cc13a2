// Package judge decides whether a step of the chaos run kept the promises of docs/operate/outages.md.
//
//	Step.Violations     containers that ended, pods that were deleted, and pods that ran twice
//	State.Differences   the API's pods against the processes and folders on the hosts
//	Writes.Violations   acknowledged writes against the stored ones, also across restores
//
// All are pure functions of what the run has recorded. Each returns one sentence for each finding, with the evidence.
package judge
