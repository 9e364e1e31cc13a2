// Package kubeconfig connects holt's commands to a cluster, using the same kubeconfig as kubectl. It also adds contexts to
// the files that Holt writes for administrators, and creates certificates, role bindings and kubeconfigs for other users.
//
// It imports only the file's types from client-go, because client-go's loader and transport would otherwise be linked into
// every server and agent. A setting that would weaken the connection is an error, and is never ignored. Clients use the
// proxy-url of the context's cluster, or else HTTPS_PROXY and NO_PROXY.
//
// Any goroutine may use the clients. A client runs one credential plugin at a time.
package kubeconfig
