package nodelifecycle

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/server/controllers"
)

// NewFencing returns the loop that tells the agents through fence.AgreedAnnotation whether all servers know fence.Version.
func NewFencing(servers *controllers.Agreement) controllers.Controller {
	return controllers.Controller{
		Name:    "fencing-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{"nodes": controllers.Self},
		Wake:    servers.Changed,
		Plan: func(v fsm.View, key fsm.Key, _ time.Time) controllers.Plan {
			return planFencing(v, key, servers.Support())
		},
	}
}

func planFencing(v fsm.View, key fsm.Key, support controllers.Support) (p controllers.Plan) {
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	node := stored.Value.(*corev1.Node)

	agreed := fence.Agreed(node)
	switch {
	case agreed && support == controllers.OlderServer:
		node = node.DeepCopy()
		delete(node.Annotations, fence.AgreedAnnotation)
		p.Update("nodes", node)
	case agreed || node.Annotations[fence.Annotation] != fence.Version:
		// The node is annotated already, or its agent uses another version.
	case support == controllers.AllKnow || (support == controllers.Undecided && anyNode(v, fence.Agreed)): // an earlier leader may have heard from all servers
		node = node.DeepCopy()
		metav1.SetMetaDataAnnotation(&node.ObjectMeta, fence.AgreedAnnotation, fence.Version)
		p.Update("nodes", node)
	}
	return p
}
