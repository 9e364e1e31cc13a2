// Package binary embeds the holt-shim program in holt and writes it to disk.
//
// The whole directory is embedded, so a fresh clone compiles before the shim is built. WriteOut then writes a copy of holt,
// if package builtin is linked. Otherwise its error suggests "make build", which builds the shim into this directory.
//
// Any number of goroutines and processes may call WriteOut for the same directory at once.
package binary
