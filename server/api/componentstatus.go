package api

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/storage"
)

// componentTimeout is how long a ComponentStatus waits for the leader.
const componentTimeout = 3 * time.Second

// measureComponents is the Measure of ComponentStatuses. The scheduler and the controllers are parts of the leader, so
// they count as healthy while a leader with a quorum responds.
func measureComponents(store *storage.Store) Measure {
	return func(ctx context.Context, _ fsm.View, _, name string) (all []fsm.Value) {
		ctx, cancel := context.WithTimeout(ctx, componentTimeout)
		defer cancel()
		health := corev1.ComponentCondition{Type: corev1.ComponentHealthy, Status: corev1.ConditionTrue, Message: "ok"}
		if store.Linearize(ctx) != nil {
			health.Status = corev1.ConditionFalse
			health.Message = ""
			health.Error = "the leader is not responding; run holt status"
		}
		for _, component := range []string{"controller-manager", "scheduler"} {
			if name == "" || name == component {
				all = append(all, &corev1.ComponentStatus{ObjectMeta: metav1.ObjectMeta{Name: component},
					Conditions: []corev1.ComponentCondition{health}})
			}
		}
		return all
	}
}
