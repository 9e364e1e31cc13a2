// Package keysapi has the routes and the answers of holt keys, which manages the keys that encrypt the servers' disks.
// The package server/cluster/keyring serves the routes. None of these types holds a secret.
package keysapi
