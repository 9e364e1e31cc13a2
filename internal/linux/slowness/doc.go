// Package slowness measures whether a machine is too slow for Holt, and in what: CPU, fsync or network.
//
// Each verdict is one sentence that ends with the remedy, or the empty text. A single slow moment is no reason for a
// verdict. The package sends no packet. Any goroutine may use its types.
package slowness
