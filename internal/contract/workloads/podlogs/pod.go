package podlogs

import (
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// OffLabel on the EndpointSlice default/kubernetes tells the nodes to keep no logs of deleted pods. The leader sets it.
const OffLabel = "holt.dev/no-history"

// maxOwnerBytes bounds an Owner, whose fields the API does not bound.
const maxOwnerBytes = 512

// ID names a pod. The UID of a static pod is not its mirror's UID.
type ID struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	UID       string `json:"uid"`
}

// Pod is what a node remembers of a pod. Its JSON is on the node's disk too.
type Pod struct {
	ID
	Origin
	// Deleted is when the deletion was requested. If the node has not seen the request, it is when the pod was removed.
	Deleted time.Time `json:"deleted,omitzero"`
	// Revision is the last resource version of the pod that the node has seen. It is 0 if the node has seen none, or if v0.3.0 kept the log.
	Revision uint64 `json:"revision,omitempty"`
}

// Origin lets a server find the app of a deleted pod, and tell its namespace from a later namespace of that name.
type Origin struct {
	Created      time.Time `json:"created,omitzero"`
	Owner        Owner     `json:"owner,omitzero"`
	TemplateHash string    `json:"templateHash,omitempty"`
}

// Owner is a pod's controller.
type Owner struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
}

// Of describes a pod.
func Of(pod *corev1.Pod) Pod {
	p := Pod{ID: ID{pod.Namespace, pod.Name, string(pod.UID)},
		Origin: Origin{Created: pod.CreationTimestamp.UTC(), TemplateHash: pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]}}
	p.Revision, _ = strconv.ParseUint(pod.ResourceVersion, 10, 64) // a static pod has none
	if uid := pod.Annotations[corev1.MirrorPodAnnotationKey]; uid != "" {
		p.UID = uid
	}
	if ref := metav1.GetControllerOfNoCopy(pod); ref != nil && len(ref.APIVersion)+len(ref.Kind)+len(ref.Name) <= maxOwnerBytes {
		p.Owner = Owner{ref.APIVersion, ref.Kind, ref.Name}
	}
	if pod.DeletionTimestamp != nil {
		p.Deleted = pod.DeletionTimestamp.Add(-time.Duration(ptr.Deref(pod.DeletionGracePeriodSeconds, 0)) * time.Second)
	}
	return p
}

// Object returns a pod with only the name, the controller and the hash of the template.
func (p Pod) Object() *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: p.Namespace, Name: p.Name,
		Labels:          map[string]string{appsv1.DefaultDeploymentUniqueLabelKey: p.TemplateHash},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: p.Owner.APIVersion, Kind: p.Owner.Kind, Name: p.Owner.Name, Controller: new(true)}},
	}}
}
