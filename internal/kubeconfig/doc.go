// Package kubeconfig connects holt's commands to a cluster, using the same kubeconfig as kubectl. It also adds contexts to
// the files that Holt writes for administrators, and creates certificates and kubeconfigs for other users.
//
// client-go's clientcmd loads and merges the files. The connection is Holt's own: it accepts only the cluster's servers,
// and a setting that would weaken it is an error, and is never ignored. Clients use the proxy-url of the context's cluster,
// or else HTTPS_PROXY and NO_PROXY. Credential plugins do not go through client-go either, which can neither cancel a
// plugin nor keep its messages off the terminal during shell completion.
//
// Any goroutine may use the clients. A client runs one credential plugin at a time.
package kubeconfig
