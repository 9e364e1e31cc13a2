// Package garbage deletes objects whose owners are gone, and carries out propagation policies.
//
// An object is garbage if it has ownerReferences and no referenced UID exists. An owner with the finalizer
// foregroundDeletion waits until its blocking dependents are deleted. An owner with the finalizer orphan waits until no
// dependent refers to it. The store's owner index is the graph.
//
// The objects of package protected, and the namespaces default, kube-system and kube-public, are never garbage. They only
// lose their references to deleted owners.
//
// The controller only remembers which deleted custom objects still have dependents.
package garbage
