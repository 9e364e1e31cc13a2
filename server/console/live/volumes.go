package live

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

func (r *run) volumeSource() *source {
	measured := r.usage.changes()
	resources := []string{volumeutil.Claims, volumeutil.Volumes, copies.Store, nodes, pods}
	return &source{resources: resources, maxDelay: time.Second, compute: r.volume, mark: func(p *pass) {
		all := measured() || p.complete
		for _, e := range p.events {
			switch obj := e.Object.Value.(type) {
			case *corev1.Pod:
				for _, name := range podrules.VolumeClaims(obj) {
					p.dirty[fsm.Key{Resource: volumeutil.Claims, Namespace: obj.Namespace, Name: name}] = true
				}
			case *corev1.PersistentVolumeClaim:
				p.dirty[e.Object.Key] = true
			default:
				all = true
			}
		}
		if all {
			p.markAll(p.View.List(volumeutil.Claims, ""))
			p.markAll(slices.Values(overview.Storage(p.View)))
		}
	}}
}

// volume computes the items of a PersistentVolumeClaim (PVC), or of a PersistentVolume without a PVC.
func (r *run) volume(p *pass, key fsm.Key) time.Time {
	o, exists := p.View.Get(key)
	if !exists {
		return time.Time{}
	}
	var volume variants[*summary.Volume]
	if c, ok := o.Value.(*corev1.PersistentVolumeClaim); ok {
		volume = byTier(key, func(may rights.May) *summary.Volume { return new(summary.VolumeOf(p.View, c, r.usage.get(), may)) })
		add(p, itemID{ofVolumes, key.Namespace + "/" + key.Name}, key.Namespace, false, volume)
	}
	found := p.examine(o)
	if len(found) == 0 {
		return time.Time{}
	}
	if o.Value.GetDeletionTimestamp() == nil && !blocksPod(p.View, o) {
		p.addProblem("", byTier(key, func(may rights.May) *summary.Problem {
			if d := found.pick(may); d != nil {
				return summary.ProblemOf(d, d.Findings[0], ptr.Deref(volume.pick(may), summary.Volume{}).App)
			}
			return nil
		}))
	}
	return p.recheck
}

// blocksPod reports whether an unbound claim keeps a pod from a node. The pod's app then has the claim's problem.
func blocksPod(v fsm.View, claim *fsm.Object) bool {
	for o := range v.ByIndex(pods, kinds.ByClaim, claim.Namespace+"/"+claim.Name) {
		if o.Value.(*corev1.Pod).Spec.NodeName == "" {
			return claim.Value.(*corev1.PersistentVolumeClaim).Status.Phase != corev1.ClaimBound
		}
	}
	return false
}
