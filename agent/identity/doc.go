// Package identity gets and keeps the node's certificate, and the settings that the cluster granted when the node joined.
//
//	first start:          join with the token
//	later starts:         read both from the data folder, without a server
//	expired certificate:  join again, which needs a new token
//	another node address: wait until a server signs a certificate for the new address
//
// The certificate is saved after the grant, so a data folder with a certificate has completed its join. Any goroutine may
// use an Identity, but only one may call SaveServers.
package identity
