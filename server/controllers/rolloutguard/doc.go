// Package rolloutguard judges the one new pod of a guarded rollout, and writes the verdict to its ReplicaSet. Package
// deployment starts the trial, acts on the verdict, and remembers a rejection.
//
//	store     -> trial: the pods of both versions   \
//	collector -> visitors: their requests            > evidence -> judge -> a verdict, or a reason to wait
//	collector -> checks: Holt's own requests        /
//
// Only controller.go has goroutines or talks to the collector. The rest is a function of what it is told, including the time.
//
// Invariants:
//
//   - The versions are compared over the same time, so an outage that hits them alike rejects nothing.
//   - Visitors and each checked path are judged apart, so that none of them dilutes the failures of another.
//   - Scaling and lost pods discard no counts. A new leader starts the counts and the clock again.
//   - A new pod that mostly fails does not pass for lack of evidence, unless the old pods fail too.
//   - Agents are asked only while a trial is running, and a plan never waits for their answers.
package rolloutguard
