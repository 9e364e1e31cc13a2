// Package debug writes a bundle that describes a machine and its cluster, and has no secret.
//
// # Invariants
//
//   - A value enters the bundle only if a list allows its field, setting, log key or metric label.
//   - Of free text only the phrases stay that the holt binary contains. So no secret has to be recognized.
//   - Secrets, ConfigMaps and containers' logs are never read.
//   - Each file has a limit of time and size. A file that fails is noted, and the others are still written.
package debug
