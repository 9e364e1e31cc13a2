// Package dra allocates devices to the ResourceClaims of pods, for the scheduler. Kubernetes' allocator chooses the devices.
// See ../DESIGN.md for why it works this way.
//
//	Inventory.Request(pod) -> Search(nodes) -> Refuse(node), Score(node) -> Reserve(node) or Release -> Inventory.Write
//
// A pod's claims take three plans: the finalizer, then the allocation with the reservation, then the pod's binding.
//
// Invariants:
//
//   - A device counts as allocated from the plan that chooses it. It counts as free only when the view shows that.
//   - Reserve lets a pod be bound only if the view shows that all its claims are reserved for it.
//   - A search result is dropped when a device, allocation, class or taint that its node can reach has changed.
//   - A search blocks its caller for Limits.ForegroundWait at most. It reads only immutable objects.
//
// An Inventory and its Requests are not safe for concurrent use.
package dra
