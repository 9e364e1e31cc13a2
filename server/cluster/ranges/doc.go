// Package ranges describes a cluster's address ranges for pods and Services, and the addresses that follow from them.
//
// The flags of the first server set the ranges. After that they are fixed, so a server takes them from its data directory,
// from the cluster that it joins, or from the backup that it restores.
package ranges
