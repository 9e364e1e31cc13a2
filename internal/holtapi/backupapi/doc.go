// Package backupapi has the routes and the answers of the holt volume commands for backups. The package server/backup/volumes
// serves the routes. A server of v0.3.0 or older has none of them.
package backupapi
