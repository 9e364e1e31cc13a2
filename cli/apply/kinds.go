package apply

import (
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// The kinds that several commands treat specially.
var (
	Pod                = schema.GroupKind{Kind: "Pod"}
	Service            = schema.GroupKind{Kind: "Service"}
	Secret             = schema.GroupKind{Kind: "Secret"}
	ConfigMap          = schema.GroupKind{Kind: "ConfigMap"}
	Claim              = schema.GroupKind{Kind: "PersistentVolumeClaim"}
	Deployment         = schema.GroupKind{Group: "apps", Kind: "Deployment"}
	ReplicaSet         = schema.GroupKind{Group: "apps", Kind: "ReplicaSet"}
	StatefulSet        = schema.GroupKind{Group: "apps", Kind: "StatefulSet"}
	DaemonSet          = schema.GroupKind{Group: "apps", Kind: "DaemonSet"}
	ControllerRevision = schema.GroupKind{Group: "apps", Kind: "ControllerRevision"}
	Job                = schema.GroupKind{Group: "batch", Kind: "Job"}
	CronJob            = schema.GroupKind{Group: "batch", Kind: "CronJob"}
	Ingress            = schema.GroupKind{Group: "networking.k8s.io", Kind: "Ingress"}
	Gateway            = schema.GroupKind{Group: "gateway.networking.k8s.io", Kind: "Gateway"}
)

// PodSpec returns the pod spec of a pod, a workload or a revision without copying it. It is nil for other objects.
func PodSpec(u *unstructured.Unstructured) map[string]any {
	for _, path := range []string{"spec", "spec.template.spec", "spec.jobTemplate.spec.template.spec", "data.spec.template.spec"} {
		found, _, _ := unstructured.NestedFieldNoCopy(u.Object, strings.Split(path, ".")...)
		if spec, _ := found.(map[string]any); spec["containers"] != nil {
			return spec
		}
	}
	return nil
}
