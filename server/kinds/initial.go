package kinds

import (
	schedulingv1 "k8s.io/api/scheduling/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
)

// Initial returns new copies of the objects that every cluster has, regardless of its configuration: the system
// PriorityClasses, and Kubernetes' default FlowSchemas and priority levels.
func Initial() []fsm.Value {
	objs := []fsm.Value{
		systemPriority("system-cluster-critical", "Used for system critical pods that must run in the cluster, but can be moved to another node if necessary."),
		systemPriority("system-node-critical", "Used for system critical pods that must not be moved from their current node."),
	}
	for _, l := range append(mandatoryPriorityLevels(), suggestedPriorityLevels()...) {
		objs = append(objs, l)
	}
	for _, s := range append(mandatoryFlowSchemas(), suggestedFlowSchemas()...) {
		objs = append(objs, s)
	}
	return objs
}

// NewClusterDefaults returns the objects that are created only once, with the cluster: the default StorageClass. If users
// change or delete them, they are not restored.
func NewClusterDefaults() []fsm.Value {
	mode := storagev1.VolumeBindingWaitForFirstConsumer
	expand := true
	return []fsm.Value{&storagev1.StorageClass{
		ObjectMeta:        metav1.ObjectMeta{Name: localvolume.Class, Annotations: map[string]string{defaultStorageClass: "true"}},
		Provisioner:       localvolume.Provisioner,
		VolumeBindingMode: &mode, AllowVolumeExpansion: &expand,
	}}
}

func systemPriority(name, description string) *schedulingv1.PriorityClass {
	return &schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: name}, Value: systemPriorities[name], Description: description}
}
