package status_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/status"
)

func TestRestarts(t *testing.T) {
	always := corev1.ContainerRestartPolicyAlways
	onFailure := corev1.ContainerRestartPolicyOnFailure
	never := corev1.ContainerRestartPolicyNever
	rule := func(op corev1.ContainerRestartRuleOnExitCodesOperator, codes ...int32) []corev1.ContainerRestartRule {
		return []corev1.ContainerRestartRule{{Action: corev1.ContainerRestartRuleActionRestart,
			ExitCodes: &corev1.ContainerRestartRuleOnExitCodes{Operator: op, Values: codes}}}
	}
	for _, c := range []struct {
		name      string
		pod       corev1.RestartPolicy
		own       *corev1.ContainerRestartPolicy
		rules     []corev1.ContainerRestartRule
		init      bool
		unhealthy bool
		code      int32
		want      bool
	}{
		{name: "always", pod: corev1.RestartPolicyAlways, want: true},
		{name: "on failure, done", pod: corev1.RestartPolicyOnFailure},
		{name: "on failure, failed", pod: corev1.RestartPolicyOnFailure, code: 1, want: true},
		{name: "on failure, unhealthy", pod: corev1.RestartPolicyOnFailure, unhealthy: true, want: true},
		{name: "never, unhealthy", pod: corev1.RestartPolicyNever, unhealthy: true, code: 137},
		{name: "init, done", pod: corev1.RestartPolicyAlways, init: true},
		{name: "init, failed", pod: corev1.RestartPolicyAlways, init: true, code: 1, want: true},
		{name: "sidecar", pod: corev1.RestartPolicyNever, own: &always, init: true, want: true},
		{name: "its own policy", pod: corev1.RestartPolicyAlways, own: &never, code: 1},
		{name: "its own policy, failed", pod: corev1.RestartPolicyNever, own: &onFailure, code: 1, want: true},
		{name: "in", own: &never, rules: rule(corev1.ContainerRestartRuleOnExitCodesOpIn, 42, 43), code: 43, want: true},
		{name: "not in the list", own: &never, rules: rule(corev1.ContainerRestartRuleOnExitCodesOpIn, 42), code: 1},
		{name: "not in", own: &never, rules: rule(corev1.ContainerRestartRuleOnExitCodesOpNotIn, 0), code: 1, want: true},
	} {
		p := pod(c.pod)
		spec := &corev1.Container{Name: "x", RestartPolicy: c.own, RestartPolicyRules: c.rules}
		f := ended(c.code)
		f.Unhealthy = c.unhealthy
		if got := status.Restarts(p, spec, c.init, f); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestStartedAndReadyFollowProbesAndHook(t *testing.T) {
	p := pod(corev1.RestartPolicyAlways)
	p.Spec.Containers = p.Spec.Containers[:1]
	c := &p.Spec.Containers[0]
	c.StartupProbe = &corev1.Probe{}
	c.ReadinessProbe = &corev1.Probe{}
	c.Lifecycle = &corev1.Lifecycle{PostStart: &corev1.LifecycleHandler{}}
	fact := running()
	f := &status.Facts{Containers: map[string]*status.Container{"a": fact}}
	for _, step := range []struct {
		change         func()
		running        bool
		started, ready bool
	}{
		{func() {}, false, false, false},
		{func() { fact.Hooked = true }, true, false, false},
		{func() { fact.Ready = true }, true, false, false},
		{func() { fact.Passed = true }, true, true, true},
		{func() { fact.Ready = false }, true, true, false},
	} {
		step.change()
		got := status.Of(p, f).ContainerStatuses[0]
		if (got.State.Running != nil) != step.running || *got.Started != step.started || got.Ready != step.ready {
			t.Errorf("%+v: %+v", fact, got)
		}
	}
}

func TestAPodThatTheNodeEndedHasFailed(t *testing.T) {
	f := &status.Facts{Containers: map[string]*status.Container{"a": ended(0), "b": ended(0)},
		Failure: &status.Failure{Reason: "DeadlineExceeded", Message: "late"}}
	if got := status.Of(pod(corev1.RestartPolicyNever), f); got.Phase == corev1.PodFailed || got.Reason != "" {
		t.Errorf("while it ends: %s %s", got.Phase, got.Reason)
	}
	f.Final = true
	if got := status.Of(pod(corev1.RestartPolicyNever), f); got.Phase != corev1.PodFailed || got.Reason != "DeadlineExceeded" || got.Message != "late" {
		t.Errorf("at the end: %s %s %s", got.Phase, got.Reason, got.Message)
	}
}
