// Package contract holds what servers and agents agree on: annotations, names, formats and deadlines. The packages below it
// are grouped by subject.
//
//	cluster     identities, limits, stored forms and the reasons of problems
//	nodes       what a node reports, what it sees of other nodes, and when it fences its pods
//	network     ports, address ranges, encryption, DNS and load balancers
//	workloads   sleep, guarded rollouts, Compose pods, schedules, pushed images and logs
//	volumes     the records of volumes, what the disks really hold, transfers and backups
//
// Old and new binaries run side by side in an upgrade. So a change in a package below must work with the last release.
package contract
