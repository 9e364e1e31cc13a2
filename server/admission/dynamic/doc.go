// Package dynamic applies admission webhooks and admission policies, which API objects configure. See DESIGN.md for
// the reasons.
//
//	mutating policies -> mutating webhooks, in order -> after a change: built-in steps, then reinvocation
//	validating policies -> validating webhooks, concurrently
//
// Invariants:
//
//   - Each attempt reads the configuration from the store, so a stored configuration takes effect immediately.
//   - No lock is held during a call or an evaluation.
//   - A mutation can change only what the client could have changed with the same request.
//   - Webhooks and policies do not apply to their own configurations, so a broken configuration can always be removed.
//   - No webhook and no policy sees, changes or blocks an object of package protected. No policy gets a hidden object as
//     its parameters.
//
// Any goroutine may use an Admitter.
package dynamic
