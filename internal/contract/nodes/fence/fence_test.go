package fence_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
)

func tolerating(seconds ...int64) *corev1.Pod {
	pod := &corev1.Pod{}
	for _, s := range seconds {
		t := corev1.Toleration{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute}
		if s >= 0 {
			t.TolerationSeconds = &s
		}
		pod.Spec.Tolerations = append(pod.Spec.Tolerations, t)
	}
	return pod
}

func TestTerm(t *testing.T) {
	for _, c := range []struct {
		name    string
		seconds []int64 // -1 is without an end
		want    time.Duration
	}{
		{"no toleration", nil, 10 * time.Second},
		{"the default", []int64{2}, 10 * time.Second},
		{"the pod's own", []int64{300}, 5 * time.Minute},
		{"the shortest counts", []int64{300, 60, -1}, time.Minute},
	} {
		if got := fence.Term(tolerating(c.seconds...)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
	if got := fence.Term(tolerating(-1)); got < 50*365*24*time.Hour {
		t.Errorf("one that stays for ever has a term of %s", got)
	}
}

// Whatever tolerations are added that the agent has not heard of, the leader waits longer than the agent lets the pod run.
func TestTheLeaderWaitsLonger(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seconds := rapid.SliceOf(rapid.Int64Min(-1)).Draw(t, "tolerations")
		agent := tolerating(seconds[:rapid.IntRange(0, len(seconds)).Draw(t, "that the agent knows")]...)
		term := fence.Term(agent)
		dead := fence.Dead(tolerating(seconds...))
		if dead <= term {
			t.Fatalf("the pod may run for %s, and counts as dead after %s", term, dead)
		}
	})
}
