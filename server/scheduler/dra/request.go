package dra

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
)

// Reasons for refusing a node. The first two are in Kubernetes' words.
const (
	NoDevices   = "cannot allocate all claims"
	Unavailable = "resourceclaim not available on the node"
	Unsearched  = "the search for devices has not finished"
)

// Request is the demand of one pod for devices, in one attempt to place it.
type Request struct {
	// Keys are the pod's claims, including missing ones. A change of one of them may help the pod.
	Keys []fsm.Key
	// Incomplete is set while a claim has not been generated from its template.
	Incomplete bool

	inv *Inventory
	pod *corev1.Pod
	// stop is a reason that rules out every node, or empty.
	stop string
	// allocated and pending are the pod's existing claims, each once.
	allocated, pending []*resourcev1.ResourceClaim
	// query has the pending claims, and the extended resources that have no claim yet.
	query query

	extended      extendedRequests
	extendedClaim *resourcev1.ResourceClaim // nil until it is created

	verdicts map[string]verdict
	// unavailable are the allocated claims that have kept the pod off a node.
	unavailable sets.Set[string]
}

// Request returns the pod's demand, or nil if the pod needs no devices.
func (inv *Inventory) Request(pod *corev1.Pod) *Request {
	extended := inv.extendedRequests(pod)
	if len(pod.Spec.ResourceClaims)+len(extended) == 0 {
		return nil
	}
	r := &Request{inv: inv, pod: pod, extended: extended, unavailable: sets.New[string]()}
	for i := range pod.Spec.ResourceClaims {
		entry := &pod.Spec.ResourceClaims[i]
		// A failure blocks the pod, with the error as the reason. The other entries are still examined.
		switch name, generated, err := resourceclaim.Name(pod, entry); {
		case err != nil:
			r.Incomplete = r.Incomplete || errors.Is(err, resourceclaim.ErrClaimNotFound)
			r.block(err.Error())
		case name != nil && r.add(entry.Name, *name, generated) == nil:
			r.block(fmt.Sprintf("could not find ResourceClaim %q", pod.Namespace+"/"+*name))
		}
	}
	if len(extended) > 0 {
		r.extendedClaim = r.add(extendedEntry, extendedClaimName(pod), true)
		if r.extendedClaim == nil {
			r.query.Extended = extended
		}
	}
	return r
}

func (r *Request) block(why string) { r.stop = cmp.Or(r.stop, why) }

// add adds the claim that the pod knows as entry, and returns it; nil if it does not exist.
func (r *Request) add(entry, name string, generated bool) *resourcev1.ResourceClaim {
	k := fsm.Key{Resource: Claims, Namespace: r.pod.Namespace, Name: name}
	c := r.inv.claim(k)
	if slices.Contains(r.Keys, k) {
		return c
	}
	r.Keys = append(r.Keys, k)
	if c == nil {
		return nil
	}
	r.block(r.unusable(c, generated))
	if c.Status.Allocation != nil {
		r.allocated = append(r.allocated, c)
	} else {
		r.pending = append(r.pending, c)
		r.query.Claims = append(r.query.Claims, queriedClaim{entry, &c.Spec})
	}
	return c
}

// unusable says why the pod cannot have the claim; empty if it can.
func (r *Request) unusable(c *resourcev1.ResourceClaim, generated bool) string {
	// The error says that the pod does not own the claim, which matters only if the claim was generated for it.
	if err := resourceclaim.IsForPod(r.pod, c, false); generated && err != nil {
		return err.Error()
	}
	switch {
	case c.DeletionTimestamp != nil:
		return fmt.Sprintf("resourceclaim %q is being deleted", c.Name)
	case c.Status.Allocation == nil && r.inv.drafts[keyOf(c)] != nil:
		return fmt.Sprintf("resourceclaim %q is being deallocated", c.Name)
	case len(c.Status.ReservedFor) >= resourcev1.ResourceClaimReservedForMaxSize && !r.reserves(c):
		return "resourceclaim in use"
	case c.Status.Allocation != nil:
		return ""
	}
	for request, class := range ClassesOf(c) {
		if _, exists := r.inv.view.Get(fsm.Key{Resource: Classes, Name: class}); !exists {
			return fmt.Sprintf("request %s: device class %s does not exist", request, class)
		}
	}
	return ""
}

// ClassesOf yields the name and the DeviceClass of each request and subrequest of a claim.
func ClassesOf(c *resourcev1.ResourceClaim) iter.Seq2[string, string] {
	return func(yield func(request, class string) bool) {
		for _, request := range c.Spec.Devices.Requests {
			if request.Exactly != nil && !yield(request.Name, request.Exactly.DeviceClassName) {
				return
			}
			for _, sub := range request.FirstAvailable {
				if !yield(resourceclaim.CreateSubRequestRef(request.Name, sub.Name), sub.DeviceClassName) {
					return
				}
			}
		}
	}
}

func (r *Request) reserves(c *resourcev1.ResourceClaim) bool {
	return resourceclaim.IsReservedForPod(r.pod, c, false)
}

// Refuse says why the node cannot give the pod its devices; empty if it can. Call Search first.
func (r *Request) Refuse(node *corev1.Node) string {
	if r.stop != "" {
		return r.stop
	}
	for _, c := range r.allocated {
		_, why := BindingState(c, r.inv.now)
		if s := c.Status.Allocation.NodeSelector; s != nil && !nodeselector.Matches(node, s) {
			why = cmp.Or(why, Unavailable)
		}
		if why != "" {
			r.unavailable.Insert(c.Name)
			return why
		}
	}
	if c := r.extendedClaim; c != nil && !equality.Semantic.DeepEqual(c.Spec, r.extended.on(node).spec()) {
		return Unavailable
	}
	if r.query.empty() {
		return ""
	}
	if v, searched := r.verdicts[node.Name]; searched {
		return v.refusal
	}
	return Unsearched
}

// Score is higher for a node that can allocate earlier entries of the claims' prioritized lists.
func (r *Request) Score(node *corev1.Node) (score int) {
	for i, c := range r.pending {
		results := r.verdicts[node.Name].allocations[i].Devices.Results
		for _, request := range c.Spec.Devices.Requests {
			for rank, sub := range request.FirstAvailable {
				name := resourceclaim.CreateSubRequestRef(request.Name, sub.Name)
				if slices.ContainsFunc(results, func(d resourcev1.DeviceRequestAllocationResult) bool { return d.Request == name }) {
					score += resourcev1.FirstAvailableDeviceRequestMaxSize - rank
				}
			}
		}
	}
	return score
}
