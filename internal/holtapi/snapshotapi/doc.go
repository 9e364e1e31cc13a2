// Package snapshotapi has the routes of holt snapshot, and the answer to a restore.
// The package server/backup serves the routes, and defines the backup file that they send and receive.
package snapshotapi
