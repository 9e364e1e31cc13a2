// Package binary embeds the holt-shim program in holt and writes it to disk.
//
// The whole folder is embedded, so a fresh clone compiles before the shim is built. WriteOut then writes a copy of holt,
// if package builtin is linked. Otherwise its error names "make build", which builds the shim into this folder.
//
// Any number of goroutines and processes may call WriteOut for the same folder at once.
package binary
