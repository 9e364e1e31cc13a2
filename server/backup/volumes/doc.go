// Package volumes backs up the cluster's volumes with restic, and restores them. The leader decides what to do and keeps
// the repositories, and the agents read and write the volumes. DESIGN.md explains why it works this way.
//
//	service.go     what every server has, and the leader's term
//	plan.go        which volumes are backed up together, and when
//	backup.go      one backup, from the repositories to the entry in the catalog
//	restore.go     restores into new claims, and in place
//	agent.go       the job on the agent, and the sessions through which its restic reaches the repositories
//	keys.go        the passwords that open each repository
//	maintain.go    verifying and pruning, which give way to backups and restores (turns.go)
//	retention.go   which backups expire
//	publish.go     the status in the API
//	routes.go      the routes of holt volume, and who may use them; jobs.go has the jobs that they start
//
// Invariants:
//
//   - Only the leader changes the location, and it confirms that it still leads before each change.
//   - One operation at a time uses a volume's repositories.
//   - A node reaches a repository only during a job for it, and only for a volume that the node holds.
//   - A claim that is waiting for its data is never backed up, so an empty volume cannot become its latest backup.
//   - The newest good backup of a volume never expires.
//
// Any goroutine may use a Service or a Store.
package volumes
