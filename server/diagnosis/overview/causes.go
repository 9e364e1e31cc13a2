package overview

import (
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/diagnosis"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// A pod that fits nowhere, and traffic that does not reach its destination, are blamed on a lost node if they began at most
// lossLead before the loss was noticed, or lossEffect after that. Nothing else is blamed on a node without evidence, because
// such a problem gets no alert of its own.
const (
	lossLead   = 45 * time.Second
	lossEffect = time.Minute
)

// linker finds the problems that explain other problems, so that one outage makes one alert.
type linker struct {
	Input
	errors map[string]*problem // by ID
	// lost has the time at which each node with a problem stopped being ready.
	lost map[string]time.Time
}

func linkCauses(all []*problem, in Input) {
	l := linker{Input: in, errors: map[string]*problem{}, lost: map[string]time.Time{}}
	for _, p := range all {
		if p.Severity == holtapi.SeverityError {
			l.errors[p.ID] = p
		}
		if p.object != nil && p.object.Resource == "nodes" && p.Level == holtapi.LevelDown {
			l.lost[p.object.Name] = p.Since
		}
	}
	owners := map[string]string{} // the failing app of each custom resource
	for _, p := range all {
		if p.object != nil && apps.ID(p.object.Key) != "" && p.Severity == holtapi.SeverityError {
			if owner := in.examiner.CustomOwner(p.object.Value); owner != nil {
				owners[idOf(owner.Namespace, diagnosis.Label(owner.Key))] = p.ID
			}
		}
	}
	for _, p := range all {
		if app, owned := owners[p.ID]; owned {
			p.CausedBy = app
		} else if p.CausedBy == "" && !p.Advisory {
			p.CausedBy = l.causeOf(p)
		}
		// A site that waits for its first pod is not starting normally if that pod is stuck.
		if cause := l.errors[p.CausedBy]; cause != nil && p.finding.OfPods && p.finding.Transient() {
			p.Severity = holtapi.SeverityError
			p.Level = cause.Level
			p.Next = "fix the problem of " + cause.Object
		}
	}
}

// causeOf returns the ID of the problem that explains p, or "".
func (l linker) causeOf(p *problem) string {
	if app, ok := apps.Parse(p.finding.App); ok && l.errors[idOf(app.Namespace, diagnosis.Label(app))] != nil {
		return idOf(app.Namespace, diagnosis.Label(app))
	}
	if node := l.lostNodeOf(p); node != "" {
		return idOf("", "node/"+node)
	}
	return ""
}

// lostNodeOf returns the lost node that explains a problem, or "".
func (l linker) lostNodeOf(p *problem) string {
	if len(l.lost) == 0 {
		return ""
	}
	if name, isServer := strings.CutPrefix(p.Object, "server/"); isServer {
		return l.firstLost(name)
	}
	if p.finding.Topic == holtapi.TopicNodes { // no node serves the site
		return slices.Min(slices.Collect(maps.Keys(l.lost)))
	}
	if p.object == nil || p.object.Resource == "nodes" {
		return ""
	}
	switch obj := p.object.Value.(type) {
	case *corev1.PersistentVolumeClaim:
		return l.lostNodeOfVolume(volumeutil.Volume(l.View, obj.Spec.VolumeName))
	case *corev1.PersistentVolume:
		return l.lostNodeOfVolume(obj)
	}
	for _, pod := range l.podsAtFault(p) {
		if node := l.lostNodeOfPod(pod); node != "" {
			return node
		}
		// This may be a replacement that fits nowhere else, unless the diagnosis has found another cause, such as a PVC.
		if p.finding.OfSetup && isUnschedulable(pod) {
			return l.lostAround(pod.CreationTimestamp.Time)
		}
	}
	if p.finding.OfReach {
		return l.lostAround(p.Since)
	}
	return ""
}

// podsAtFault returns the pod that a problem is about. If it names none, these are all pods of an app that lacks some. A pod on
// a lost node stays there after it has been replaced, but explains nothing any more.
func (l linker) podsAtFault(p *problem) []*corev1.Pod {
	all := apps.Pods(l.View, p.object)
	for i, pod := range all {
		if p.object.Resource == "pods" || slices.Contains(p.finding.Chain, "pod/"+pod.Name) {
			return all[i : i+1]
		}
	}
	if len(all) == 0 || !apps.StatusOf(l.View, p.object, l.Now).Health.Faulty() {
		return nil
	}
	return all
}

func isUnschedulable(pod *corev1.Pod) bool {
	scheduled := podutil.Condition(pod, corev1.PodScheduled)
	return scheduled != nil && scheduled.Reason == corev1.PodReasonUnschedulable
}

func (l linker) lostNodeOfPod(pod *corev1.Pod) string {
	if podrules.HasEnded(pod) {
		return ""
	}
	if node := l.firstLost(pod.Spec.NodeName); node != "" {
		return node
	}
	for _, name := range podrules.VolumeClaims(pod) {
		claim := volumeutil.Claim(l.View, pod.Namespace, name)
		if claim == nil || pod.Status.Phase != corev1.PodPending {
			continue
		}
		if node := l.lostNodeOfVolume(volumeutil.Volume(l.View, claim.Spec.VolumeName)); node != "" {
			return node
		}
	}
	return ""
}

func (l linker) lostNodeOfVolume(pv *corev1.PersistentVolume) string {
	if pv == nil || !volumeutil.IsBuiltIn(pv) {
		return ""
	}
	var nodes []string
	for _, c := range volumeutil.RecordsOf(l.View, pv).Spec().Copies {
		nodes = append(nodes, c.Node)
	}
	return l.firstLost(nodes...)
}

func (l linker) firstLost(nodes ...string) string {
	for _, name := range nodes {
		if _, lost := l.lost[name]; lost {
			return name
		}
	}
	return ""
}

// lostAround returns the node that was lost at about the given time, or "". Of several nodes it returns the first by name.
func (l linker) lostAround(t time.Time) (node string) {
	for name, lostAt := range l.lost {
		coincides := !t.IsZero() && t.After(lostAt.Add(-lossLead)) && t.Before(lostAt.Add(lossEffect))
		if coincides && (node == "" || name < node) {
			node = name
		}
	}
	return node
}

// lostSince returns when a node stopped being ready.
func lostSince(o *fsm.Object) time.Time {
	for _, c := range o.Value.(*corev1.Node).Status.Conditions {
		if c.Type == corev1.NodeReady {
			return c.LastTransitionTime.UTC()
		}
	}
	return time.Time{}
}
