package dra

import (
	"maps"
	"slices"
	"strings"

	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

// draft is a claim as the scheduler wants it. All pods of a plan that share the claim edit one draft, which is one write.
type draft struct {
	claim *resourcev1.ResourceClaim
	// remove deletes the claim.
	remove bool
	// early is set if the plan has only created the claim or added its finalizer. The next plan writes the status.
	early bool
}

// claim returns the draft of a claim, or the stored claim, or nil.
func (inv *Inventory) claim(k fsm.Key) *resourcev1.ResourceClaim {
	if d := inv.drafts[k]; d != nil {
		return d.claim
	}
	return get[*resourcev1.ResourceClaim](inv.view, k)
}

// edit returns the claim's draft, which it starts from c if there is none.
func (inv *Inventory) edit(c *resourcev1.ResourceClaim) *draft {
	k := keyOf(c)
	if inv.drafts[k] == nil {
		inv.drafts[k] = &draft{claim: c.DeepCopy()}
	}
	return inv.drafts[k]
}

// continues reports whether the stored claim is ready for the status that the last plan has drafted.
func (d *draft) continues(stored *resourcev1.ResourceClaim) bool {
	return d.early && stored != nil && stored.DeletionTimestamp == nil && stored.Status.Allocation == nil && protected(stored) &&
		equality.Semantic.DeepEqual(stored.Spec, d.claim.Spec)
}

// Write adds the next write of each draft to the plan.
func (inv *Inventory) Write(p *controllers.Plan) {
	for _, k := range slices.SortedFunc(maps.Keys(inv.drafts), func(a, b fsm.Key) int { return strings.Compare(a.String(), b.String()) }) {
		inv.drafts[k].write(p, get[*resourcev1.ResourceClaim](inv.view, k).DeepCopy())
	}
}

// write plans the change from next, which is a copy of the stored claim or nil.
func (d *draft) write(p *controllers.Plan, next *resourcev1.ResourceClaim) {
	d.early = false
	switch {
	case next == nil:
		d.early = true
		p.Create(Claims, d.claim.DeepCopy())
	case d.remove:
		next.Finalizers = slices.DeleteFunc(next.Finalizers, func(f string) bool { return f == resourcev1.Finalizer })
		p.Delete(Claims, next)
	case next.Status.Allocation == nil && !protected(next):
		d.early = true
		next.Finalizers = append(next.Finalizers, resourcev1.Finalizer)
		p.Update(Claims, next)
	default:
		next.Status = *d.claim.Status.DeepCopy()
		p.UpdateStatus(Claims, next)
	}
}

func protected(c *resourcev1.ResourceClaim) bool {
	return slices.Contains(c.Finalizers, resourcev1.Finalizer)
}

func keyOf(c *resourcev1.ResourceClaim) fsm.Key {
	return fsm.Key{Resource: Claims, Namespace: c.Namespace, Name: c.Name}
}
