// Package judge decides whether a step of a chaos run kept Holt's promises.
//
// The run with faults is held to docs/operate/outages.md:
//
//	Step.Violations     containers that ended, pods that were deleted or lost their files, and pods that ran twice
//	State.Differences   the desired replicas against the API's pods, and those against the processes and directories on the hosts
//	Writes.Violations   acknowledged writes against the stored ones, also across restores
//
// The operator's run has a Ledger of acknowledged tokens, from which only the operator's own decisions remove any:
//
//	Ledger.Acknowledge   a pod that started without its claim's data
//	Ledger.Violations    the tokens against a View of the disks, holt volume list, the backups and a service account's token
//
// It also compares a Namespace with an earlier one:
//
//	Namespace.RestoredFrom     the tokens and objects after a restore against those that were saved
//	Namespace.UnchangedSince   a neighbor, or the original of a copy, against itself before the operation
//
// All depend only on what the run has recorded. Each returns one sentence for each violation, with the evidence.
package judge
