// Package gateway translates the objects of the Gateway API to listeners of the routing table and to statuses.
//
// Translate is pure and changes no input. The leader writes its statuses, and the agents serve its listeners.
//
// The lookups that Translate performs depend only on the listed objects, never on the result of another lookup, and it
// never looks up an object for which a ReferenceGrant is missing. A run in which every lookup comes back empty therefore
// reveals exactly which objects agents may read.
package gateway
