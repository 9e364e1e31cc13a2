package totalloss

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

const (
	namespaces     = "namespaces"
	services       = "services"
	nodes          = "nodes"
	pods           = "pods"
	jobs           = "jobs.batch"
	leases         = "leases.coordination.k8s.io"
	resourceSlices = "resourceslices.resource.k8s.io"
	resourceClaims = "resourceclaims.resource.k8s.io"
)

// amendment collects the changes to one state.
type amendment struct {
	view fsm.View
	// changed is nil for an object that is removed.
	changed map[fsm.Key]fsm.Value
}

// Amend returns the new stored form of each object that changes, and nil for each one that is removed. The plan must be the
// result of Match for the same view.
func Amend(registry *kinds.Registry, view fsm.View, plan Plan) (map[fsm.Key][]byte, error) {
	a := amendment{view: view, changed: map[fsm.Key]fsm.Value{}}
	a.removeNodes()
	a.releaseDevices()
	a.amendPods()
	a.restartJobDeadlines()
	a.amendVolumes(plan)
	return a.encode(registry)
}

// encode returns the stored form of the changes.
func (a *amendment) encode(registry *kinds.Registry) (map[fsm.Key][]byte, error) {
	changes := map[fsm.Key][]byte{}
	for key, value := range a.changed {
		if value == nil {
			changes[key] = nil
			continue
		}
		raw, err := registry.ByStore(key.Resource).Encode(value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		changes[key] = raw
	}
	return changes, nil
}

// remove leaves an object out of the state, whatever its finalizers are.
func (a *amendment) remove(key fsm.Key) { a.changed[key] = nil }

// removeNodes removes the Nodes and the objects that describe them. The garbage collector would find most of these, but a new
// machine with an old name could find them first.
func (a *amendment) removeNodes() {
	for _, resource := range []string{nodes, volumeutil.CSINodes, volumeutil.Attachments} {
		for o := range a.view.List(resource, "") {
			a.remove(o.Key)
		}
	}
	for o := range a.view.List(leases, corev1.NamespaceNodeLease) {
		a.remove(o.Key)
	}
	for o := range a.view.List(resourceSlices, "") {
		if o.Value.(*resourcev1.ResourceSlice).Spec.NodeName != nil {
			a.remove(o.Key)
		}
	}
}

// releaseDevices undoes the scheduler's allocations, which would tie a pod that is scheduled again to its old node.
func (a *amendment) releaseDevices() {
	for o := range a.view.List(resourceClaims, "") {
		if !slices.Contains(o.Value.GetFinalizers(), resourcev1.Finalizer) {
			continue
		}
		claim := o.Value.(*resourcev1.ResourceClaim).DeepCopy()
		claim.Status = resourcev1.ResourceClaimStatus{} // the controller then removes the finalizer
		a.changed[o.Key] = claim
	}
}
