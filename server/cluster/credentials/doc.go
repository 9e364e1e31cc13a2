// Package credentials obtains a server's certificate and keys at its start, and keeps its certificate and the
// administrator's kubeconfig valid while it runs.
//
// Open locks the data directory and reads the credentials from it. If there are none, it joins a cluster or creates one,
// unless the cluster record shows that the server has lost its data (clusterrecord.go). Before Raft starts, it also replaces a
// certificate that has expired or has the wrong address, with the CA from the server's own disk (certificate.go).
//
// Once the server runs, a Renewal and a Kubeconfig sign with the CA in the state. Any goroutine may use them.
package credentials
