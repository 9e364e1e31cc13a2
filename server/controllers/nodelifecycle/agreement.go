package nodelifecycle

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/server/controllers"
)

// NewFencing returns the loop that writes fence.AgreedAnnotation, which agents of v0.4.0 need.
func NewFencing() controllers.Controller {
	return controllers.Controller{
		Name:    "fencing-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{"nodes": controllers.Self},
		Plan:    planFencing,
	}
}

func planFencing(v fsm.View, key fsm.Key, _ time.Time) (p controllers.Plan) {
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	node := stored.Value.(*corev1.Node)
	if node.Annotations[fence.Annotation] != fence.Version || node.Annotations[fence.AgreedAnnotation] == fence.Version {
		return p
	}
	node = node.DeepCopy()
	metav1.SetMetaDataAnnotation(&node.ObjectMeta, fence.AgreedAnnotation, fence.Version)
	p.Update("nodes", node)
	return p
}
