// Package volumes backs up the cluster's volumes with restic, and restores them. The leader decides what to do and keeps
// the repositories, and the agents read and write the volumes. DESIGN.md explains why it works this way.
//
//	service.go     what every server has; term.go has the leader's loops
//	schedule.go    when each namespace gets a recovery point; slots.go lets the namespaces take turns
//	point.go       one recovery point; objects.go stores and reads its objects
//	plan.go        which volumes are backed up together, and when one cannot wait for the next point
//	backup.go      one backup, from the repositories to the entry in the catalog
//	restore.go     restores into new claims, and in place
//	agent.go       the job on the agent, and the sessions through which its restic reaches the repositories
//	keys.go        the passwords that open each repository; slowkeys.go replaces the key files that restic has written
//	shares.go      each namespace's share of the location; leftovers.go prunes what failed backups have uploaded
//	stall.go       the timeout for a job that stands still
//	chores.go      the retries of the work on repositories; turns.go keeps operations apart
//	verify.go      reading the backups back
//	retention.go   which backups expire; prune.go deletes them, and pointretention.go has the same for points
//	failure.go     what went wrong, and who may read which part of it
//	publish.go     the status in the API
//	routes.go      the routes of holt volume, and who may use them; listing.go has the list of backups
//	pointroutes.go the routes of holt namespace
//	drill.go       the rehearsal of a restore, which needs no cluster
//
// Invariants:
//
//   - Only the leader changes the location, and it confirms that it still leads before each change.
//   - One operation at a time changes a volume's repositories.
//   - A node reaches a repository only during a job for it, and only to back up or to fill a volume that the node holds.
//   - A claim that is waiting for its data is never backed up, so an empty volume cannot become its latest backup.
//   - Neither a claim's status nor an Event has a command's output or an error of the location, and no log has the output.
//   - The newest good backup of a volume never expires, and neither does the last complete point of a namespace.
//   - A point's objects are read before any of its backups begins, and a kept point keeps its backups.
//
// Any goroutine may use a Service or a Store.
package volumes
