// Package acmechallenge carries ACME challenges from the leader to the nodes, and answers them there.
//
// All open challenges are in one Secret, with one entry for each order. A challenge holds a hash of the account's
// public key, and no private key.
package acmechallenge
