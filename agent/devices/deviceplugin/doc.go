// Package deviceplugin speaks the kubelet's device plugin API (v1beta1). It counts the devices of each extended resource, and
// gives them to the containers that name the resource in their limits.
//
// Invariants:
//   - A device belongs to at most one pod, from Allocate until Release. It is checkpointed before a container gets it.
//   - A plugin gets one Allocate call at a time, as from the kubelet.
//   - No mutex is held during a call, so a plugin that hangs delays only the pods of its resource.
//   - A pod that cannot get its devices gets an error and tries again. Config.Changed says when that is worthwhile.
//
// A Manager is safe for concurrent use, but calls for the same pod must not overlap.
package deviceplugin
