//go:build linux

package networkpolicy

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/client"
)

// A pod that has waited this long for its policies gets an event and tries again. A static pod starts without them.
const (
	policyWait       = 10 * time.Second
	staticPolicyWait = 3 * time.Second
)

// AwaitPodStart is AwaitPolicies with the time limit for a pod that starts.
func AwaitPodStart(ctx context.Context, c *client.Client, e *Enforcer, pod *corev1.Pod, static bool) error {
	limit := policyWait
	if static {
		limit = staticPolicyWait
	}
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := AwaitPolicies(bounded, c, e, pod, static)
	if static && errors.Is(err, ErrIncomplete) {
		return ctx.Err()
	}
	return err
}
