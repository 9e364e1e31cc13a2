// Package keptconfig has the copies of deleted ConfigMaps and Secrets from which a guard's old version can still start pods.
//
// The deletion itself is an ordinary one. The copy has another name and none of the original's metadata, so no deployment tool
// takes it for its own. Only a node that asks for the missing original gets the copy instead.
//
// A finalizer would not do. Argo CD waits for a pruned object to disappear, so a rejected release would block the sync that
// repairs it, and Helm 3 cannot roll back to an object that still exists.
//
// ForVersion serves the copies that holt deploy makes of the objects that it changes.
//
// The functions are pure. Their results share memory with the store, and must not be modified.
package keptconfig
