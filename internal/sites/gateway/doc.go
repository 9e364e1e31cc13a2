// Package gateway translates the objects of the Gateway API to listeners of the routing table and to statuses.
//
// Translate is pure and changes no input. The leader writes its statuses, and the agents serve its listeners.
//
// The look-ups that Translate makes depend only on the listed objects, never on the result of another look-up. It looks
// up no object that a missing ReferenceGrant forbids. So a run with empty answers names exactly what agents may read.
package gateway
