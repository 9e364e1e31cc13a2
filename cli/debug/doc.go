// Package debug writes a bundle that describes a machine and its cluster, and contains no secrets.
//
// # Invariants
//
//   - A value enters the bundle only if a list allows its field, setting, log key or metric label.
//   - Free text is reduced to the phrases that occur in the holt binary, so there is no need to recognize secrets.
//   - Secrets, ConfigMaps and containers' logs are never read.
//   - Each file has a time limit and a size limit. A file that fails is noted, and the others are still written.
package debug
