// Package deploy implements holt deploy, which turns a compose.yaml or a directory of manifests into running pods.
//
//	read, build, pin -> plan, ask -> record, push -> apply and wait, stage by stage -> wait for addresses -> prune
//
// # Invariants
//
//   - Nothing outside a Compose project is read, and nothing is built, before Source.Allow has agreed to the project's requests.
//   - A pushed image is the one that this run has built.
//   - Nothing in the cluster changes before Options.Confirm has agreed.
//   - The project's record lists an object's kind and namespace before the object is applied, so an interrupted deploy
//     never loses track of an object.
//   - Only objects that the plan has listed are pruned, and only after every workload is ready.
//   - An object belongs to a project if it has the project's label, and holt deploy has applied it.
//   - A PersistentVolumeClaim is never deleted, not even indirectly by deleting its owner.
//   - The same files and images give the same objects, so an unchanged deploy restarts nothing.
//
// One goroutine runs a deploy. No lock prevents two deploys of the same project from running at once.
// See DESIGN.md for the reasons behind the design.
package deploy
