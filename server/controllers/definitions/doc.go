// Package definitions contains the two controllers for CustomResourceDefinitions (CRDs).
//
// The naming controller assigns each name in an API group to one CRD, and sets the conditions. The finalizer deletes the
// objects of a terminating CRD after a short delay, and then lets the CRD be removed. It also deletes custom objects that
// have no CRD, so that they do not linger where no client can see them.
package definitions
