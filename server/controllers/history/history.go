package history

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
)

// Resource is where revisions are stored.
const Resource = "controllerrevisions.apps"

// Owner describes the StatefulSet or DaemonSet whose templates are stored.
type Owner struct {
	Object   fsm.Value
	Ref      metav1.OwnerReference
	Resource string
	Selector labels.Selector
	Template *corev1.PodTemplateSpec
	// Label is the key of the label that holds a revision's hash.
	Label string
	// Collisions is the owner's count of name collisions. WithCollisions returns a copy of Object with a new count.
	Collisions     *int32
	WithCollisions func(int32) fsm.Value
}

// History holds the revisions of one owner.
type History struct {
	// All are the owner's revisions, the oldest first.
	All []*appsv1.ControllerRevision
	// Present is the revision of the current template. It is nil until that revision has been stored.
	Present *appsv1.ControllerRevision
}

// Of returns the owner's history. If the history is not up to date with the current template, Of plans the necessary
// changes and returns false. The caller must then leave the rest of its work to the next plan.
func Of(v fsm.View, p *controllers.Plan, o Owner) (History, bool) {
	var h History
	before := len(p.Changes)
	for _, obj := range controllers.Claim(v, p, Resource, o.Object, o.Ref, o.Selector) {
		h.All = append(h.All, obj.Value.(*appsv1.ControllerRevision))
	}
	if len(p.Changes) > before {
		return h, false
	}
	slices.SortFunc(h.All, func(a, b *appsv1.ControllerRevision) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	// Encoding does not fail for a template that was decoded from JSON. If it did, the latest revision would stand in, as
	// it does for an owner that is being deleted.
	data, err := encode(o.Template)
	if err != nil || o.Object.GetDeletionTimestamp() != nil {
		h.Present = h.latest()
		return h, h.Present != nil
	}
	upToDate := h.ensurePresent(v, p, o, data)
	return h, upToDate
}

// ensurePresent sets h.Present and returns true if the latest revision stores data. Otherwise, it plans to renumber an
// older revision that does, or to create a new one.
func (h *History) ensurePresent(v fsm.View, p *controllers.Plan, o Owner, data []byte) bool {
	latest := h.latest()
	if latest != nil && sameData(latest, data, o.Template) {
		h.Present = latest
		return true
	}
	for _, r := range slices.Backward(h.All) {
		if bytes.Equal(r.Data.Raw, data) {
			renumbered := r.DeepCopy()
			renumbered.Revision = h.nextRevision()
			p.Update(Resource, renumbered)
			return false
		}
	}
	h.create(v, p, o, data)
	return false
}

func (h *History) create(v fsm.View, p *controllers.Plan, o Owner, data []byte) {
	var collisions int32
	if o.Collisions != nil {
		collisions = *o.Collisions
	}
	hash := hashOf(data, collisions)
	name := nameOf(o.Object.GetName(), hash)
	if _, taken := v.Get(fsm.Key{Resource: Resource, Namespace: o.Object.GetNamespace(), Name: name}); taken {
		p.UpdateStatus(o.Resource, o.WithCollisions(collisions+1)) // the name belongs to another template or owner
		return
	}
	revisionLabels := map[string]string{}
	maps.Copy(revisionLabels, o.Template.Labels)
	revisionLabels[o.Label] = hash
	p.Create(Resource, &appsv1.ControllerRevision{
		ObjectMeta: metav1.ObjectMeta{
			Name:            name,
			Namespace:       o.Object.GetNamespace(),
			Labels:          revisionLabels,
			Annotations:     maps.Clone(o.Object.GetAnnotations()),
			OwnerReferences: []metav1.OwnerReference{o.Ref},
		},
		Data:     runtime.RawExtension{Raw: data},
		Revision: h.nextRevision(),
	})
}

func (h *History) latest() *appsv1.ControllerRevision {
	if len(h.All) == 0 {
		return nil
	}
	return h.All[len(h.All)-1]
}

func (h *History) nextRevision() int64 {
	if latest := h.latest(); latest != nil {
		return latest.Revision + 1
	}
	return 1
}

// Named returns the revision with the given name, or nil.
func (h *History) Named(name string) *appsv1.ControllerRevision {
	for _, r := range h.All {
		if r.Name == name {
			return r
		}
	}
	return nil
}

// Trim plans to delete the oldest revisions that are not live, so that at most limit of them remain.
func (h *History) Trim(p *controllers.Plan, limit *int32, live func(*appsv1.ControllerRevision) bool) {
	var unused []*appsv1.ControllerRevision
	for _, r := range h.All {
		if !live(r) && r.DeletionTimestamp == nil {
			unused = append(unused, r)
		}
	}
	if limit == nil || len(unused) <= int(*limit) {
		return
	}
	for _, r := range unused[:len(unused)-int(*limit)] {
		p.Delete(Resource, r)
	}
}
