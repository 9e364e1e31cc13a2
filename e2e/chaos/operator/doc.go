// Package operator is the chaos run in which an operator is at work: backups, restores, moves, deletions, rotations and
// replaced machines follow each other in a seeded order, through the real holt binary. See docs/develop/fault-tests.md.
//
//	actions.go    the kinds of steps, and how often each comes
//	run.go        one step after the other, and the check that follows each
//	commands.go   running holt, and killing it halfway
//	claims.go     PVCs, their pods, and the writing of tokens
//	volumes.go    moves, imports, clones, deletions and the trash
//	backups.go    backups and restores of the state, and keys; volumebackups.go has those of volumes
//	namespaces.go recovery points, the restores and the trash of namespaces, and the restore of a lost node
//	apps.go       the namespace that those act on, and its neighbor
//	kills.go      a kill at each stage of a command
//	advice.go     the commands that holt volume list advises
//	machines.go   killed processes, lost disks and replaced machines
//	disks.go      what the hosts' disks hold, read without Holt
//
// The rules are in package judge.
//
// Invariants:
//
//   - An action returns no error. An error or a violation cancels the run's context, and the rest of the action then does
//     nothing. A violation is not recorded once the context is canceled.
//   - A seed fixes the order of the actions, and the random numbers of each step. What these numbers select depends on the
//     state of the cluster.
//   - The run never changes a volume's files from outside, unless it destroys the whole disk.
package operator
