// Package deviceplugin speaks the kubelet's device plug-in API (v1beta1). It counts the devices of each extended resource, and
// gives them to the containers that name the resource in their limits.
//
// Invariants:
//   - A device belongs to at most one pod, from Allocate until Release. The checkpoint has it before a container does.
//   - A plug-in gets one Allocate call at a time, as from the kubelet.
//   - No mutex is held during a call, so a plug-in that hangs delays only the pods of its resource.
//   - A pod that cannot get its devices gets an error and tries again. Config.Changed says when that is worthwhile.
//
// Any goroutine may call the methods of Manager, but only one goroutine at a time for each pod.
package deviceplugin
