// Package compose translates a Compose project into ordinary Kubernetes objects. docs/workloads/compose.md says what each key becomes.
//
// Load reads all files, and Stages adds the images. compose-go merges and validates the files, but keeps no lines.
// So sources.go reads the same files again, to find the line of each message.
//
// Invariants:
//   - Each key works, or gives a note or a refusal. keys.go decides, and refuses a key that it does not list.
//   - The same files, variables, images and key give the same objects in the same order.
//   - Secrets, ConfigMaps and Jobs are named by their content, so an old ReplicaSet keeps its old files.
//   - The package uses no network, and writes no file.
//
// Calls of Load take turns, because compose-go warns through a global logger. Stages does not change its Project.
package compose
