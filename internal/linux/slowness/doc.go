// Package slowness measures whether a machine is too slow for Holt, and where: CPU, fsync or network.
//
// A verdict is one sentence that ends with the suggested fix, or "" if nothing is slow. A single slow moment never causes a
// verdict. The package sends no packets, and its types are safe for concurrent use.
package slowness
