//go:build linux

package networkpolicy

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/client"
)

// These limit how long a starting pod waits for its policies. After that, a regular pod gets an Event and is retried, and
// a static pod starts without them.
const (
	policyTimeout       = 10 * time.Second
	staticPolicyTimeout = 3 * time.Second
)

// AwaitPodStart is AwaitPolicies with the time limit for a pod that starts. A static pod must start without a server, so
// for it ErrIncomplete is not an error unless ctx itself has ended.
func AwaitPodStart(ctx context.Context, c *client.Client, e *Enforcer, pod *corev1.Pod, static bool) error {
	timeout := policyTimeout
	if static {
		timeout = staticPolicyTimeout
	}
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := AwaitPolicies(bounded, c, e, pod, static)
	if static && errors.Is(err, ErrIncomplete) {
		return ctx.Err()
	}
	return err
}
