// Package join obtains the certificate of a new server or agent. It has the messages of the join protocol, and its client.
//
// The joiner knows a server's address and a token. It fetches the cluster's CA certificate over an untrusted connection
// and compares the fingerprint with the token's. It then sends the token's secret and a signing request over a
// connection that this CA verifies. So the secret reaches only the cluster.
//
// Before it sends the secret, the joiner checks that the server is not too old for it; see package compat.
//
// An agent whose certificate has expired needs no token. It proves that it has the certificate's key instead (expired.go).
//
// A machine's address may change after it has joined. Address and CheckOriginal distinguish such a move from a copied data
// directory.
package join
