package scheduler

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
)

// Placer tells whether pods that do not exist yet would find a node. It reads the cluster once, so each question costs only a
// pass over the nodes. It is not safe for concurrent use.
type Placer struct{ cache *clusterCache }

// NewPlacer returns a Placer for the view.
func NewPlacer(v fsm.View) *Placer { return &Placer{load(v, blockingLimits)} }

// Obstacle returns the reasons why no node can run the pod, or "" if one can. It ignores preemption, and the pods of other schedulers.
func (p *Placer) Obstacle(pod *corev1.Pod) string {
	if !slices.ContainsFunc(Profiles(), func(profile Profile) bool { return profile.Name == pod.Spec.SchedulerName }) {
		return ""
	}
	checks := p.cache.explainChecks(pod)
	reasons := sets.New[string]()
	for _, slot := range p.cache.order {
		failed := slices.IndexFunc(checks, func(c check) bool { return !c.admits(slot) })
		if failed < 0 {
			return ""
		}
		reasons.Insert(checks[failed].why(slot)...)
	}
	return cmp.Or(strings.Join(sets.List(reasons), ", "), "there are no nodes")
}
