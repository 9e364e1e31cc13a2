package statefulset

import (
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/history"
)

// parse splits a pod's name into the name of its StatefulSet and its ordinal. The ordinal is -1 if the name has none.
func parse(name string) (parent string, number int) {
	at := strings.LastIndexByte(name, '-')
	if at < 0 {
		return "", -1
	}
	n, err := strconv.ParseUint(name[at+1:], 10, 31)
	if err != nil {
		return "", -1
	}
	return name[:at], int(n)
}

func ordinal(pod *corev1.Pod) int {
	_, n := parse(pod.Name)
	return n
}

// member reports whether a pod has a name that this StatefulSet gives.
func (s *set) member(obj fsm.Value) bool {
	parent, n := parse(obj.GetName())
	return n >= 0 && parent == s.sts.Name
}

// FirstOrdinal returns the ordinal of a StatefulSet's first replica.
func FirstOrdinal(sts *appsv1.StatefulSet) int {
	if sts.Spec.Ordinals != nil {
		return int(sts.Spec.Ordinals.Start)
	}
	return 0
}

// inRange reports whether the pod's ordinal is one of the desired ordinals.
func inRange(sts *appsv1.StatefulSet, pod *corev1.Pod) bool {
	n := ordinal(pod) - FirstOrdinal(sts)
	return n >= 0 && n < int(*sts.Spec.Replicas)
}

// partition returns the lowest ordinal that a rolling update changes, relative to the first ordinal.
func partition(sts *appsv1.StatefulSet) int {
	if r := sts.Spec.UpdateStrategy.RollingUpdate; r != nil && r.Partition != nil {
		return int(*r.Partition)
	}
	return 0
}

// versionOf returns the revision for a new pod: the current one below the partition, and the update revision otherwise.
func (s *set) versionOf(n int) version {
	strategy := s.sts.Spec.UpdateStrategy
	before := partition(s.sts)
	if strategy.RollingUpdate == nil {
		before = int(s.sts.Status.CurrentReplicas)
	}
	if s.isRolling() && n < FirstOrdinal(s.sts)+before {
		return s.current
	}
	if s.wakesWithOldVersion(n) {
		return s.current
	}
	return s.update
}

// newPod returns the pod for an ordinal.
func (s *set) newPod(n int) *corev1.Pod {
	v := s.versionOf(n)
	pod := controllers.PodFromTemplate(v.template, s.ref, s.sts.Namespace, s.sts.Name+"-"+strconv.Itoa(n))
	setIdentityLabels(pod, n)
	pod.Labels[appsv1.StatefulSetRevisionLabel] = revisionLabel(v.name)
	pod.Spec.Hostname = pod.Name
	pod.Spec.Subdomain = s.sts.Spec.ServiceName
	s.storage.mount(pod)
	return pod
}

// FirstPod returns the pod that a StatefulSet would create first from a template, if it had no pods and no rollout.
func FirstPod(sts *appsv1.StatefulSet, template *corev1.PodTemplateSpec) *corev1.Pod {
	only := version{name: sts.Status.UpdateRevision, template: template}
	s := &set{sts: sts, ref: ownerRef(sts), storage: storage{sts: sts}, current: only, update: only}
	return s.newPod(FirstOrdinal(sts))
}

// HeldBack returns how many replicas a partition keeps at the version from before the rollout, and that version's template.
// The count is 0 if there is no such rollout, or if its revision cannot be read.
func HeldBack(v fsm.View, sts *appsv1.StatefulSet) (int, *corev1.PodTemplateSpec) {
	count := min(partition(sts), int(ptr.Deref(sts.Spec.Replicas, 1)))
	if count == 0 || sts.Status.CurrentRevision == sts.Status.UpdateRevision {
		return 0, nil
	}
	current, exists := v.Get(fsm.Key{Resource: history.Resource, Namespace: sts.Namespace, Name: sts.Status.CurrentRevision})
	if !exists {
		return 0, nil
	}
	template, err := history.Template(current.Value.(*appsv1.ControllerRevision))
	if err != nil {
		return 0, nil
	}
	return count, template
}

func ownerRef(sts *appsv1.StatefulSet) metav1.OwnerReference {
	return *metav1.NewControllerRef(sts, appsv1.SchemeGroupVersion.WithKind("StatefulSet"))
}

// setIdentityLabels sets the labels with the pod's name and ordinal.
func setIdentityLabels(pod *corev1.Pod, n int) {
	if pod.Labels == nil {
		pod.Labels = map[string]string{}
	}
	pod.Labels[appsv1.StatefulSetPodNameLabel] = pod.Name
	pod.Labels[appsv1.PodIndexLabel] = strconv.Itoa(n)
}

// revisionLabel shortens a revision's name to a valid label value. It keeps the end, which holds the hash.
func revisionLabel(name string) string {
	return strings.TrimLeft(name[max(0, len(name)-validation.DNS1123LabelMaxLength):], ".-")
}

// hasRevision reports whether the pod was made from the revision. Pods of an older release carry the whole name.
func hasRevision(pod *corev1.Pod, name string) bool {
	label := pod.Labels[appsv1.StatefulSetRevisionLabel]
	return label == name || label == revisionLabel(name)
}
