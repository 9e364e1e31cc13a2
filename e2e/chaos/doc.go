// Command chaos runs real workloads on a local cluster while seeded faults follow each other. docs/develop/fault-tests.md has the
// faults and the checks. A second run, on a new cluster, puts an operator's actions in the place of the faults.
//
//	schedule.go    a seed -> an endless sequence of steps
//	faults.go      the kinds of faults, and how each is made and undone
//	workloads.go   PostgreSQL, a site, Jobs, policies and pods with and without an emptyDir; whether they are well
//	files.go       a file in each emptyDir, which must outlast the faults
//	clients.go     the writers and the other clients, which work during a step
//	backups.go     the backups of the database's volume, and their restores at the end
//	observer.go    the containers, as the kernel shows them
//	run.go         one step after the other: faults, heal, wait until actual equals desired, judge
//	operator/      the operator's run
//	judge/         the rules of both runs
//
// A cluster is called chaos-PID-N, so runs can go side by side. A process of its own removes it if the run is killed.
package main
