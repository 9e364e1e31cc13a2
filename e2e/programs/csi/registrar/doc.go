// Package registrar stands in for node-driver-registrar, with the flags that manifests commonly set.
//
// It asks the driver for its name, and serves NAME-reg.sock in the node's plugins_registry. It exits if the node refuses
// the driver, and removes the socket when it is stopped. /healthz calls the socket.
package registrar
