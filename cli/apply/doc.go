// Package apply writes objects of any kind to a cluster by server-side apply. It finds their resources by discovery.
//
//   - The files win: an apply takes its fields from other managers. Fields that were never in the files are left alone.
//   - Every request is safe to repeat, and is repeated while the cluster has no leader.
//   - Namespaces and CustomResourceDefinitions go first. An object waits only for a kind that the same Applier has defined.
//
// A View keeps a local copy of the objects that a command works on. A Lock keeps two commands from changing them at once.
// Any goroutine may use an Applier or a View.
package apply
