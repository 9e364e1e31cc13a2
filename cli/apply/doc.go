// Package apply writes objects of any kind to a cluster by server-side apply. It finds their resources by discovery.
//
//   - The files win: an apply takes its fields from other managers. Fields that were never in the files are left alone.
//   - Every request is safe to repeat, and is repeated while the cluster has no leader.
//   - Namespaces and CustomResourceDefinitions go first. An object waits only for a kind that the same Applier has defined.
//
// One goroutine uses an Applier.
package apply
