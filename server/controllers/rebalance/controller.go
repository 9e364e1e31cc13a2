package rebalance

import (
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/podmove"
)

const (
	deployments = "deployments.apps"

	// OptOutAnnotation keeps the pods of a Deployment where they are if it has any value other than "true".
	OptOutAnnotation = "holt.dev/rebalance"
	// startedAnnotation on a pod has the time at which its move started. A pod that outlives its move shows that the move failed.
	startedAnnotation = "holt.dev/move-started"

	// stableAfter is how long a node must have been Ready before pods move to it.
	stableAfter = 5 * time.Minute
	// window is how long after that moves may start. It keeps a much later change, such as a removed taint, from moving pods.
	window = time.Hour
	// scanInterval is the time between scans that find nothing.
	scanInterval = time.Minute
	// pause is the time between the end of a move and the next scan.
	pause = 10 * time.Second
	// pollInterval is how often a move checks the objects that the controller does not watch.
	pollInterval = 2 * time.Second
)

// Predictor returns a function that predicts the node for a copy of a running pod, or "" if the pod should stay. It may take
// time in proportion to the cluster.
type Predictor func(fsm.View) func(*corev1.Pod) string

// rebalancer remembers only what saves work. A move itself is stored in the annotations of its pods.
type rebalancer struct {
	predictor Predictor
	// originals has the pods whose move may be unfinished.
	originals map[fsm.Key]bool
	nextScan  time.Time
	// lastTried is the Deployment after which the next scan continues, so that no Deployment can hold up the others.
	lastTried fsm.Key
}

// New returns the controller. It has a single key.
func New(predictor Predictor) controllers.Controller {
	r := &rebalancer{predictor: predictor, originals: map[fsm.Key]bool{}}
	return controllers.Controller{
		Name: "rebalance-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"configmaps": settingChanged,
			"pods":       r.podChanged,
		},
		Plan: r.plan,
	}
}

func settingChanged(_ fsm.View, o *fsm.Object) []fsm.Key {
	if o.Key != podmove.SettingKey {
		return nil
	}
	return []fsm.Key{podmove.SettingKey}
}

func (r *rebalancer) podChanged(_ fsm.View, o *fsm.Object) []fsm.Key {
	if podmove.Of(o.Value.(*corev1.Pod)).Cause != podmove.Rebalancing {
		return nil
	}
	r.originals[o.Key] = true
	return []fsm.Key{podmove.SettingKey}
}

func (r *rebalancer) plan(v fsm.View, _ fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	_, enabled := v.Get(podmove.SettingKey)
	switch {
	case r.continueMoves(&p, v, enabled, now):
		r.nextScan = now.Add(pause)
		p.At(now.Add(pollInterval))
	case !enabled:
	case now.Before(r.nextScan):
		p.At(r.nextScan)
	default:
		r.nextScan = now.Add(scanInterval)
		p.At(r.nextScan)
		r.scan(&p, v, now)
	}
	return p
}

// continueMoves plans the next step of each unfinished move, and reports whether it has found any.
func (r *rebalancer) continueMoves(p *controllers.Plan, v fsm.View, enabled bool, now time.Time) (found bool) {
	for _, key := range slices.SortedFunc(maps.Keys(r.originals), compareKeys) {
		m := findMove(v, key, now)
		if m == nil {
			delete(r.originals, key)
			continue
		}
		found = true
		m.step(p, enabled)
	}
	return found
}

// compareKeys orders the keys of one resource.
func compareKeys(a, b fsm.Key) int {
	if a.Namespace != b.Namespace {
		return strings.Compare(a.Namespace, b.Namespace)
	}
	return strings.Compare(a.Name, b.Name)
}
