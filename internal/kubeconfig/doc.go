// Package kubeconfig connects holt's commands to a cluster by the kubeconfig that kubectl uses. It also extends the files
// that Holt writes for administrators, and gives other users their certificates, roles and files.
//
// It links only the file's types, because every server and agent would carry client-go's loader and transport. A setting
// that would weaken or divert the connection is refused, never ignored.
//
// Any goroutine may use the clients. A client runs one credential plug-in at a time.
package kubeconfig
