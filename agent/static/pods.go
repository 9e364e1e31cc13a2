package static

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// API gives access to the mirror pods.
type API interface {
	// Pods returns the pods bound to this node, including mirrors.
	Pods() []*corev1.Pod
	// CreatePod creates a pod.
	CreatePod(ctx context.Context, pod *corev1.Pod) error
	// UpdateStatus writes a pod's status and updates pod from the response.
	UpdateStatus(ctx context.Context, pod *corev1.Pod) error
	// Finish deletes a pod at once, with its UID as precondition. It is not an error if the pod is already gone.
	Finish(ctx context.Context, pod *corev1.Pod) error
}

// Pods are the static pods of a node.
type Pods struct {
	dir, node string
	reader    *Reader
	api       API
	changed   func()
	log       *slog.Logger

	mu     sync.Mutex
	wanted map[types.UID]*corev1.Pod // what the files say; guarded by mu
	ending map[types.UID]*corev1.Pod // pods whose file has changed or gone, until Finish; guarded by mu

	// retired holds the UIDs of mirrors that show the final status of an earlier run, until they are deleted. If the same
	// pod comes back, it must not inherit that status.
	retired sync.Map
}

// New creates the set of pods in dir, which is empty until Load. changed is called when the set changes; it must
// not block.
func New(dir, node string, api API, changed func(), log *slog.Logger) *Pods {
	return &Pods{dir: dir, node: node, reader: NewReader(dir, node), api: api, changed: changed, log: log,
		wanted: map[types.UID]*corev1.Pod{}, ending: map[types.UID]*corev1.Pod{}}
}

// Load reads the directory. A directory or file that cannot be read changes nothing; files without a valid pod are ignored.
// The error reports all of these.
func (p *Pods) Load() error {
	// With a list, err only describes the invalid files. Apply the valid pods, and return it at the end.
	list, err := p.reader.Read()
	if list == nil {
		return err
	}
	p.mu.Lock()
	next := map[types.UID]*corev1.Pod{}
	for _, pod := range list {
		next[pod.UID] = pod
		if p.ending[pod.UID] != nil { // it has come back
			delete(p.ending, pod.UID)
			p.retire(pod)
		}
	}
	for uid, pod := range p.wanted {
		if next[uid] == nil {
			gone := pod.DeepCopy()
			now := metav1.Now()
			gone.DeletionTimestamp = &now
			gone.DeletionGracePeriodSeconds = gone.Spec.TerminationGracePeriodSeconds
			p.ending[uid] = gone
		}
	}
	same := maps.EqualFunc(p.wanted, next, func(_, _ *corev1.Pod) bool { return true })
	p.wanted = next
	p.mu.Unlock()
	if !same {
		p.changed()
	}
	return err
}

// List returns the static pods that the Manager should run, with the status from their mirrors. A pod is left out until its
// predecessor of the same name has terminated.
func (p *Pods) List() []*corev1.Pod {
	mirrors := p.mirrors()
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []*corev1.Pod
	busy := map[types.NamespacedName]bool{}
	for _, pod := range p.ending {
		busy[fullName(pod)] = true
		out = append(out, p.withMirrorStatus(pod, mirrors[fullName(pod)]))
	}
	for _, pod := range p.wanted {
		if !busy[fullName(pod)] {
			out = append(out, p.withMirrorStatus(pod, mirrors[fullName(pod)]))
		}
	}
	return out
}

// mirrors returns the mirror pods in the API, by name.
func (p *Pods) mirrors() map[types.NamespacedName]*corev1.Pod {
	out := map[types.NamespacedName]*corev1.Pod{}
	for _, pod := range p.api.Pods() {
		if IsMirror(pod) {
			out[fullName(pod)] = pod
		}
	}
	return out
}

// IsMirror reports whether a pod of the API stands for a static pod.
func IsMirror(pod *corev1.Pod) bool {
	_, mirror := pod.Annotations[corev1.MirrorPodAnnotationKey]
	return mirror
}

// WithoutForeignMirrors returns the pods of the API, except for mirrors that stand for none of this node's static pods.
// Any user who may create pods can create a mirror, and put the UID of another pod into its annotation.
func (p *Pods) WithoutForeignMirrors() []*corev1.Pod {
	all := slices.Clone(p.api.Pods())
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(all, func(pod *corev1.Pod) bool {
		if !IsMirror(pod) {
			return false
		}
		uid := Original(pod).UID
		own := cmp.Or(p.wanted[uid], p.ending[uid])
		return own == nil || fullName(own) != fullName(pod)
	})
}

// Original returns a copy of a mirror pod with the UID by which the node knows the static pod. Other pods are returned as
// they are. It trusts the annotation, so the pod must come from WithoutForeignMirrors.
func Original(pod *corev1.Pod) *corev1.Pod {
	if !IsMirror(pod) {
		return pod
	}
	own := *pod
	own.UID = types.UID(pod.Annotations[corev1.MirrorPodAnnotationKey])
	return &own
}

// reflects reports whether the mirror belongs to this very pod, rather than to another version of its file or an earlier
// run.
func (p *Pods) reflects(mirror, pod *corev1.Pod) bool {
	if mirror == nil || mirror.Annotations[corev1.MirrorPodAnnotationKey] != pod.Annotations[hashKey] {
		return false
	}
	_, retired := p.retired.Load(mirror.UID)
	return !retired
}

// retire gives up the pod's mirror, so that the next run of the pod gets a new mirror.
func (p *Pods) retire(pod *corev1.Pod) {
	if mirror := p.mirrors()[fullName(pod)]; p.reflects(mirror, pod) {
		p.retired.Store(mirror.UID, true)
	}
}

// withMirrorStatus returns the pod with the status and versions of its mirror, if it has one.
func (p *Pods) withMirrorStatus(pod, mirror *corev1.Pod) *corev1.Pod {
	if !p.reflects(mirror, pod) {
		return pod
	}
	out := pod.DeepCopy()
	out.ResourceVersion = mirror.ResourceVersion
	out.Generation = mirror.Generation
	mirror.Status.DeepCopyInto(&out.Status)
	return out
}

// errNoMirror makes a writer try again when it sees another version of the pod.
var errNoMirror = errors.New("the static pod has no mirror pod yet")

// UpdateStatus writes the status of a static pod to its mirror. If there is no mirror yet, it returns a conflict, which
// makes the writer try again once the mirror exists.
func (p *Pods) UpdateStatus(ctx context.Context, pod *corev1.Pod) error {
	conflict := apierrors.NewConflict(corev1.Resource("pods"), pod.Name, errNoMirror)
	mirror := p.mirrors()[fullName(pod)]
	if !p.reflects(mirror, pod) {
		return conflict
	}
	next := mirror.DeepCopy()
	next.ResourceVersion = pod.ResourceVersion
	pod.Status.DeepCopyInto(&next.Status)
	err := p.api.UpdateStatus(ctx, next)
	if apierrors.IsNotFound(err) {
		return conflict
	}
	if err == nil {
		pod.ResourceVersion = next.ResourceVersion
		next.Status.DeepCopyInto(&pod.Status)
	}
	return err
}

// Finish forgets a static pod that has ended after its file changed or was removed. KeepMirrors then deletes its mirror.
func (p *Pods) Finish(pod *corev1.Pod) {
	p.retire(pod)
	p.mu.Lock()
	delete(p.ending, pod.UID)
	p.mu.Unlock()
	p.changed()
}

// KeepMirrors creates, replaces and deletes mirrors so that each static pod has exactly one. owner is this node's UID in
// the API. A failed request does not stop the others, and all errors are returned together.
func (p *Pods) KeepMirrors(ctx context.Context, owner types.UID) error {
	mirrors := p.mirrors()
	p.mu.Lock()
	wanted := slices.Collect(maps.Values(p.wanted))
	ending := maps.Clone(p.ending)
	p.mu.Unlock()
	for _, pod := range ending {
		wanted = append(wanted, pod)
	}
	var errs error
	kept := map[types.NamespacedName]bool{}
	for _, pod := range wanted {
		mirror := mirrors[fullName(pod)]
		switch {
		case p.reflects(mirror, pod) && (mirror.DeletionTimestamp == nil || ending[pod.UID] != nil):
			kept[fullName(pod)] = true
		case mirror == nil && ending[pod.UID] == nil:
			errs = errors.Join(errs, p.api.CreatePod(ctx, mirrorOf(pod, p.node, owner)))
		}
	}
	for name, mirror := range mirrors {
		if !kept[name] {
			errs = errors.Join(errs, p.api.Finish(ctx, mirror))
		}
	}
	p.retired.Range(func(uid, _ any) bool {
		if !slices.ContainsFunc(p.api.Pods(), func(m *corev1.Pod) bool { return m.UID == uid }) {
			p.retired.Delete(uid)
		}
		return true
	})
	return errs
}

// mirrorOf builds the mirror pod for a static pod.
func mirrorOf(pod *corev1.Pod, node string, owner types.UID) *corev1.Pod {
	out := pod.DeepCopy()
	out.UID = ""
	out.Status = corev1.PodStatus{}
	out.Annotations[corev1.MirrorPodAnnotationKey] = out.Annotations[hashKey]
	yes := true
	out.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node, UID: owner, Controller: &yes}}
	return out
}
