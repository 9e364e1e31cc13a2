package deployment

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/server/controllers"
)

// The annotations and the label that Kubernetes' clients read.
const (
	historyAnnotation = "deployment.kubernetes.io/revision-history"
	desiredAnnotation = "deployment.kubernetes.io/desired-replicas"
	maxAnnotation     = "deployment.kubernetes.io/max-replicas"
	hashLabel         = appsv1.DefaultDeploymentUniqueLabelKey
	lastApplied       = corev1.LastAppliedConfigAnnotation
)

// maxHistory is how many characters of past revisions a ReplicaSet keeps, as in Kubernetes.
const maxHistory = 2000

// sameTemplate compares templates without the label that tells ReplicaSets apart.
func sameTemplate(a, b *corev1.PodTemplateSpec) bool {
	a = a.DeepCopy()
	b = b.DeepCopy()
	delete(a.Labels, hashLabel)
	delete(b.Labels, hashLabel)
	return equality.Semantic.DeepEqual(a, b)
}

// templateHash returns the hash that identifies a template. A different collision count gives a different hash.
func templateHash(t *corev1.PodTemplateSpec, collisions int32) string {
	h := fnv.New32a()
	data, err := json.Marshal(t)
	if err != nil {
		data = []byte(t.String()) // unreachable, because the template was decoded from JSON
	}
	h.Write(data)
	fmt.Fprint(h, collisions)
	return rand.SafeEncodeString(strconv.FormatUint(uint64(h.Sum32()), 10))
}

// newReplicaSetName returns the name for the ReplicaSet of the current template.
func newReplicaSetName(d *appsv1.Deployment) string {
	return controllers.ChildName(d.Name, "-"+templateHash(&d.Spec.Template, ptr.Deref(d.Status.CollisionCount, 0)))
}

func (r *observed) nextRevision() int64 {
	var highest int64
	for _, rs := range r.old {
		highest = max(highest, revisions.Of(rs))
	}
	return highest + 1
}

// createNew creates the ReplicaSet of the current template.
func (r *rollout) createNew(ref metav1.OwnerReference) {
	collisions := ptr.Deref(r.d.Status.CollisionCount, 0)
	hash := templateHash(&r.d.Spec.Template, collisions)
	name := newReplicaSetName(r.d)
	if _, taken := r.state.view.Get(fsm.Key{Resource: replicaSets, Namespace: r.d.Namespace, Name: name}); taken {
		r.countCollision(collisions) // the name belongs to another template with the same hash, or to another owner
		return
	}
	template := *r.d.Spec.Template.DeepCopy()
	template.Labels = withEntry(template.Labels, hashLabel, hash)
	selector := r.d.Spec.Selector.DeepCopy()
	selector.MatchLabels = withEntry(selector.MatchLabels, hashLabel, hash)
	annotations := r.annotations(nil, r.state.nextRevision())
	replicas := r.state.newReplicas(0)
	if guard.StateOf(annotations) == guard.Trying {
		replicas = min(replicas, 1)
	}
	rs := &appsv1.ReplicaSet{
		ObjectMeta: metav1.ObjectMeta{
			Name:            name,
			Namespace:       r.d.Namespace,
			Labels:          template.Labels,
			Annotations:     annotations,
			OwnerReferences: []metav1.OwnerReference{ref},
		},
		Spec: appsv1.ReplicaSetSpec{
			Replicas:        &replicas,
			MinReadySeconds: r.d.Spec.MinReadySeconds,
			Selector:        selector,
			Template:        template,
		},
	}
	r.plan.Create(replicaSets, rs)
	status := &statusPlanner{d: r.d, state: r.state, plan: r.plan}
	r.plan.Refused = status.createRejected
	r.recordScale("up", rs.Name, 0, replicas)
}

func (r *rollout) countCollision(collisions int32) {
	d := r.d.DeepCopy()
	collisions++
	d.Status.CollisionCount = &collisions
	r.plan.UpdateStatus(resource, d)
}

func withEntry(m map[string]string, key, value string) map[string]string {
	m = maps.Clone(m)
	if m == nil {
		m = map[string]string{}
	}
	m[key] = value
	return m
}

// annotations returns the annotations for the new ReplicaSet. To its existing ones, it adds those of the Deployment, the
// revision, and the sizes that later distinguish a scaled Deployment from a rollout.
func (r *rollout) annotations(existing map[string]string, rev int64) map[string]string {
	a := maps.Clone(existing)
	if a == nil {
		a = map[string]string{}
	}
	for k, v := range r.d.Annotations {
		if k != lastApplied && !strings.HasPrefix(k, "deployment.kubernetes.io/") && !belongsToOneSet(k) {
			a[k] = v
		}
	}
	if a[revisions.Annotation] != strconv.FormatInt(rev, 10) || !guard.Applies(r.d) {
		r.state.resetTrial(a)
	}
	if previous := a[revisions.Annotation]; previous != "" && previous != strconv.FormatInt(rev, 10) {
		a[historyAnnotation] = appendRevision(a[historyAnnotation], previous)
	}
	a[revisions.Annotation] = strconv.FormatInt(rev, 10)
	r.setSizes(a)
	return a
}

// appendRevision adds a revision to a ReplicaSet's revision history, and drops the oldest ones if it gets too long.
func appendRevision(history, revision string) string {
	if slices.Contains(strings.Split(history, ","), revision) {
		return history
	}
	history = strings.Trim(history+","+revision, ",")
	for len(history) > maxHistory {
		_, history, _ = strings.Cut(history, ",")
	}
	return history
}

func (r *rollout) setSizes(a map[string]string) {
	a[desiredAnnotation] = strconv.Itoa(int(*r.d.Spec.Replicas))
	a[maxAnnotation] = strconv.Itoa(int(*r.d.Spec.Replicas + r.state.maxSurge()))
}

// syncRevision updates the annotations of the Deployment and its new ReplicaSet, and reports whether it planned a change.
// After a rollback, an old ReplicaSet becomes the new one and gets the next revision number.
func (r *rollout) syncRevision() bool {
	rev := max(revisions.Of(r.state.new), r.state.nextRevision())
	changed := false
	want := r.annotations(r.state.new.Annotations, rev)
	want[desiredAnnotation] = r.state.new.Annotations[desiredAnnotation]
	want[maxAnnotation] = r.state.new.Annotations[maxAnnotation]
	if want[desiredAnnotation] == "" {
		r.setSizes(want) // an adopted ReplicaSet has none yet
	}
	if r.state.returnsToOldTemplate() {
		// The template runs again. Its finished pods must be gone first, or the ReplicaSet would record them once more.
		if r.deletePods(r.state.new, composepod.PodHasFinished) {
			return true
		}
		delete(want, composepod.FinishedReplicasAnnotation)
	}
	if !maps.Equal(want, r.state.new.Annotations) || r.state.new.Spec.MinReadySeconds != r.d.Spec.MinReadySeconds {
		rs := r.state.new.DeepCopy()
		rs.Annotations = want
		rs.Spec.MinReadySeconds = r.d.Spec.MinReadySeconds
		r.plan.Update(replicaSets, rs)
		changed = true
	}
	if text := strconv.FormatInt(rev, 10); r.d.Annotations[revisions.Annotation] != text {
		d := r.d.DeepCopy()
		d.Annotations = withEntry(d.Annotations, revisions.Annotation, text)
		r.plan.Update(resource, d)
		changed = true
	}
	return changed
}

// cleanUp deletes the finished pods of old versions. Once the rollout is complete, it also deletes the oldest empty ReplicaSets that
// exceed revisionHistoryLimit.
func (r *rollout) cleanUp() {
	r.dropOldRuns()
	if !r.state.complete() || r.d.Spec.RevisionHistoryLimit == nil {
		return
	}
	var idle []*appsv1.ReplicaSet
	for _, rs := range r.state.old {
		empty := rs.Status.Replicas == 0 && *rs.Spec.Replicas == 0
		statusIsCurrent := rs.Generation <= rs.Status.ObservedGeneration
		if empty && statusIsCurrent && rs.DeletionTimestamp == nil {
			idle = append(idle, rs)
		}
	}
	slices.SortStableFunc(idle, func(a, b *appsv1.ReplicaSet) int { return int(revisions.Of(a) - revisions.Of(b)) })
	for i := 0; i < len(idle)-int(*r.d.Spec.RevisionHistoryLimit); i++ {
		r.plan.Delete(replicaSets, idle[i])
	}
}
