// Package snapshotapi has the routes of holt snapshot, the options of a restore, and the answers to a restore and to its
// preview. The package server/backup serves the routes, and defines the backup file that they send and receive.
package snapshotapi
