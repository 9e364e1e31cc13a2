// Package volumebackup has what servers, agents and commands agree on about the backups of volumes.
//
//	names.go        the annotations that users set
//	policy.go       the settings of the servers
//	interval.go     a namespace's own interval
//	status.go       what the leader publishes: the cluster's Settings, and the Status of each claim
//	protection.go   how well a claim is protected, for holt status, the console and the metrics
//	restore.go      the request to fill a new claim from a backup
//	job.go          the jobs that the leader gives to an agent
//
// The backups themselves are listed in the backup location, which survives the cluster. Everything in the API is derived from
// that list. See server/backup/volumes/DESIGN.md.
//
// The functions are pure.
package volumebackup
