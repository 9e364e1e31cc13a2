// Package identity gets and keeps the node's certificate, and the settings that the cluster granted when the node joined.
//
//	first start:          join with the token
//	later starts:         read both from the data directory, without a server
//	invalid certificate:  ask for a renewal with the old key; if no server answers, start anyway and keep asking (expired.go)
//	rejected renewal:     join again with a new token; the old key proves that the name is this machine's
//	missed CA rotation:   the same
//	another node address: wait until a server signs a certificate for the new address
//
// The certificate is saved after the grant, so a data directory with a certificate has completed its join. A running agent
// follows a rotation of the CA and the gossip key (rotation.go). Any goroutine may use an Identity.
package identity
