// Package deploy implements holt deploy, which turns a compose.yaml or a directory of manifests into running pods, and the
// commands of holt project, which start from Find.
//
//	files, images -> version -> plan -> print, ask -> lock, push -> execute stage by stage -> check the sites -> prune, check again, save the release
//
// A renderer turns the files into a version, and a rollback takes one from the history. The planner compares that with the live
// state, and returns steps. Stop, start and remove make their steps from the state alone. printPlan prints steps, and the executor
// carries them out. If a trial or the check of the sites rejects a release, a second plan takes it back under the same lock.
//
// # Invariants
//
//   - Nothing outside a Compose project is read, and nothing is built, before Source.Allow has agreed to the project's requests.
//   - A pushed image is the one that this run has built.
//   - The planner never talks to the cluster, and the executor writes none of the user's objects that is not in the plan.
//   - Nothing in the cluster changes before Options.Confirm has agreed.
//   - The project's record lists an object's kind and namespace before the object is applied, so an interrupted deploy
//     never loses track of an object.
//   - Only objects that the plan has listed are pruned, and only after every workload is ready.
//   - An object belongs to a project if it has the project's label, and holt deploy has applied it. A PVC needs only the label.
//   - A PersistentVolumeClaim is never deleted, not even indirectly by deleting its owner, except by Remove with volumes.
//   - A deploy succeeds only if each workload still has the pod template that it has applied.
//   - A rollback writes only restorableKinds, the Secrets of the variables that it keeps, and the Secrets that an unfinished deploy
//     has copied or created, and only in the record's namespace.
//   - The same files and images give the same objects, so an unchanged deploy restarts nothing.
//
// One goroutine runs a command and prints. It sends independent requests together, while others watch the objects and renew the
// Lease that keeps other commands from changing the project.
// See DESIGN.md for the reasons behind the design.
package deploy
