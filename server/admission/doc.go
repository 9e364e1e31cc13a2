// Package admission holds the steps that check a write on the leader. Mutating steps fill in values that depend on the
// cluster's state, such as a Service's address. Validating steps only accept or reject. Objects that controllers create
// go through the same steps.
//
//	decode -> default -> prepare -> Mutating -> Dynamic -> Completing
//	  -> validation -> Validating -> Dynamic -> Limits -> Final -> proposal -> Decide
//
// Invariants:
//
//   - A step changes only Attributes.Object, the request's own copy. View and Old are shared and immutable.
//   - A Mutating step must be safe to repeat on its own result.
//   - A step that reserves something registers with Attributes.OnDecided. The callback runs exactly once for every
//     attempt, whatever the outcome.
//   - A step rejects a write with an error that carries a Kubernetes Status. Any other error is an internal error.
//
// A Step is safe for concurrent use.
package admission
