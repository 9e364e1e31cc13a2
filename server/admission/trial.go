package admission

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/writepath"
)

// TryPod predicts what would happen if a controller created the pod. It returns either the pod with its defaults, or the error
// with which it would be rejected. Both are nil if the outcome is unknown, for example because it depends on a webhook.
//
// Any server may call TryPod. It skips quotas and limits, because the pod may replace one that counts against them now.
func (c Chain) TryPod(ctx context.Context, v fsm.View, reg *kinds.Registry, pod *corev1.Pod) (*corev1.Pod, error) {
	pods := reg.Of(pod)
	if c.Dynamic != nil && c.Dynamic.MayCall(pods, Create, "") {
		return nil, nil
	}
	c.Limits = nil
	c.Final = nil
	pod = pod.DeepCopy()
	writepath.BeforeCreate(pods, pod, uuid.NewUUID(), time.Now(), nil)
	a := &Attributes{User: ControllerManager, Operation: Create, Kind: pods, Namespace: pod.Namespace, Name: pod.Name, Object: pod, View: v,
		DryRun: true, isTrial: true}
	err := c.Run(ctx, a, func() error { return writepath.ValidateDependent(reg, v, pods, a.Object) })
	a.Decide(Abandoned)
	switch {
	case err == nil:
		return a.Object.(*corev1.Pod), nil
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err):
		return nil, err
	}
	return nil, nil
}
