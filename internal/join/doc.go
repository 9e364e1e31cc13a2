// Package join gets a server or an agent its certificate. It holds the messages of joining and the joiner's side.
//
// The joiner knows a server's address and a token. It fetches the cluster's CA certificate over an untrusted connection
// and compares the fingerprint with the token's. It then sends the token's secret and a signing request over a
// connection that this CA verifies. So the secret reaches only the cluster.
//
// A machine that has joined may get another address. Address and CheckOriginal tell such a move from a copied folder.
package join
