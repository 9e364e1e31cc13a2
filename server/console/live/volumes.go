package live

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/diagnosis/overview"
	"github.com/holt-project/holt/server/diagnosis/summary"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// maxUnused bounds the unused data in a stream. holt volume list shows all of it.
const maxUnused = 500

// allNodes is the key under which the volume source computes the unused data. It is also the collection that a viewer must be
// allowed to list, because the data comes from all namespaces.
var allNodes = fsm.Key{Resource: nodes}

func (r *run) volumeSource() *source {
	measured := r.usage.changes()
	resources := []string{volumeutil.Claims, volumeutil.Volumes, copies.Store, nodes, pods}
	return &source{resources: resources, maxDelay: time.Second, compute: r.volume, mark: func(p *pass) {
		// The regular measurements also pick up new settings for backups, and the backups that have become overdue.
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
			p.dirty[allNodes] = true
			p.markAll(p.View.List(volumeutil.Claims, ""))
			p.markAll(slices.Values(overview.Storage(p.View)))
		}
	}}
}

// volume computes the items of a PersistentVolumeClaim (PVC), or of a PersistentVolume without a PVC, or the unused data.
func (r *run) volume(p *pass, key fsm.Key) time.Time {
	if key == allNodes {
		addUnusedData(p)
		return time.Time{}
	}
	o, exists := p.View.Get(key)
	if !exists {
		return time.Time{}
	}
	var volume variants[*summary.Volume]
	if c, ok := o.Value.(*corev1.PersistentVolumeClaim); ok {
		volume = byTier(key, func(may rights.May) *summary.Volume { return new(summary.VolumeOf(p.Examiner, c, r.usage.get(), may)) })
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

// addUnusedData adds an item for each piece of unused data. If there are too many, the trash is left out first.
func addUnusedData(p *pass) {
	added := 0
	for _, health := range []copies.Health{volumedata.Unclaimed, volumedata.Trashed} {
		for _, data := range p.UnusedData() {
			if data.Verdict.Health == health && added < maxUnused {
				id := itemID{ofUnused, data.Node + "/" + string(data.Kind) + "/" + data.Volume}
				add(p, id, data.Namespace, false, only(allNodes, summary.UnusedDataOf(data)))
				added++
			}
		}
	}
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
