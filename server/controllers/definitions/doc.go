// Package definitions holds the two controllers of CustomResourceDefinitions.
//
// The naming controller gives each name in an API group to one definition, and sets the conditions. The finalizer
// deletes the objects of a terminating definition after a short delay, and then releases the definition. It also removes
// custom objects that have no definition, so no object outlives its definition unseen.
package definitions
