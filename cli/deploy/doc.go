// Package deploy is holt deploy: it takes a compose.yaml or a folder of manifests to running pods.
//
//	read, build, pin -> plan, ask -> record, push -> apply and wait, stage by stage -> wait for addresses -> prune
//
// # Invariants
//
//   - Nothing in the cluster changes before Options.Confirm has agreed.
//   - The project's record names a kind and a namespace before an object of them is applied. So an interrupted deploy loses no object.
//   - Only objects that the plan has listed are pruned, and only after every workload is ready.
//   - An object belongs to a project if it has the project's label, and holt deploy has applied it.
//   - A claim is never deleted, also not through its owner.
//   - The same files and images give the same objects, so an unchanged deploy restarts nothing.
//
// One goroutine runs a deploy. Two deploys of one project do not exclude each other. DESIGN.md has the reasons.
package deploy
